"""Tests the dead-letters command with a fake kubectl script. tests/cluster runs the command in the lab."""

import json
import shlex
from dataclasses import dataclass
from pathlib import Path

import pytest

from app.deadletters.__main__ import parse_arguments
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.dead_letters import command
from eco2._cli.main import parser
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient

LAUNCHER = ["python", "/etc/eco2-celery"]
EXIT_MESSAGE = "command terminated with exit code 1\n"
NO_STACKS = "case $2 in --show-name) echo 'error: no stack selected';; *) echo 'error: no stack named dev found';; esac"


def deployment(namespace, name, app, command, ready=1):
    return {
        "metadata": {
            "namespace": namespace,
            "name": name,
            "labels": {"app.kubernetes.io/name": app},
            "annotations": {"eco2.dev/consumes": "queue"},
        },
        "spec": {"template": {"spec": {"containers": [{"name": "main", "command": command}]}}},
        "status": {"replicas": ready, "readyReplicas": ready} if ready else {},
    }


def vhost(name, broker="mq"):
    spec = {"vhost": name, "rabbitmqClusterReference": {"namespace": "mq", "name": broker}}
    routes = {"to.invoices": "invoices", "dlq.invoices": "dlq.invoices", "to.log": "log"}
    return [
        {
            "metadata": {"namespace": "mq", "name": f"{name}.{queue}"},
            "spec": {"source": source, "destination": queue, **spec},
        }
        for source, queue in routes.items()
    ]


ECO2 = [
    deployment("scan", name, "scan", ["celery", "-A", "app", "worker"]) for name in ("scan-worker", "reward-worker")
]
IDLE = deployment("shop", "shop-worker-idle", "shop", [*LAUNCHER, "worker"], ready=0)
SHOP = deployment("shop", "shop-worker-default", "shop", ["/entrypoint", *LAUNCHER, "worker", "--queues=celery"])
STAGING = deployment("staging", "shop-worker-default", "shop", [*LAUNCHER, "worker"])


@dataclass
class Terminal:
    folder: Path

    def __call__(self, typed, *objects, errors="", code=0):
        """Runs the command and returns its exit code."""
        bindings = [obj for obj in objects if "vhost" in obj["spec"]]
        deployments = [obj for obj in objects if obj not in bindings]
        lines = [
            f'echo "$KUBECONFIG" "$@" > {self.folder}/called',
            f"[ $2 = bindings.rabbitmq.com ] && echo {shlex.quote(json.dumps({'items': bindings}))} && exit",
            f"[ $1 = get ] && echo {shlex.quote(json.dumps({'items': deployments}))} && exit",
            "[ $1 = config ] && echo staging && exit",
            f"printf %s {shlex.quote(errors)} >&2; exit {code}",
        ]
        script = self.folder / "kubectl"
        script.write_text("\n".join(["#!/bin/sh", *lines]))
        script.chmod(0o755)
        arguments = parser().parse_args(["dead-letters", *typed.split()])
        return arguments.run(self.checkout, arguments)

    @property
    def checkout(self):
        return Checkout(self.folder)

    @property
    def called(self):
        return (self.folder / "called").read_text().strip()


@pytest.fixture
def eco2(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", "own")
    return Terminal(tmp_path)


def test_retry_runs_in_reward_worker(eco2) -> None:
    assert eco2("retry --error model_unavailable --yes", *ECO2) == 0
    assert eco2.called == (
        "own exec --namespace=scan deployment/reward-worker --container=main -- "
        "python -m app.deadletters retry --error=model_unavailable --yes"
    )


@pytest.mark.parametrize(
    "typed",
    [
        "list --archived",
        "show --queue=scan.vision --archived",
        "retry --newer-than=1h --limit=5",
        "discard --archived --all --yes --selection=1-0123456789ab",
        "archive --queue=scan.webhook --yes",
        "restore --task-id=1234abcd",
    ],
)
def test_reward_worker_gets_and_accepts_the_words_that_the_user_typed(eco2, typed) -> None:
    assert eco2(typed, *ECO2) == 0
    assert eco2.called.endswith(f"app.deadletters {typed}")
    assert parse_arguments(typed.split()).command == typed.split()[0]


def test_action_that_the_pod_lacks_is_explained(eco2) -> None:
    errors = (
        "python -m app.deadletters: argument COMMAND: invalid choice: 'retry'\ncommand terminated with exit code 64\n"
    )
    with pytest.raises(CliError, match=r"another release.*Nothing was changed.* -- python -m app.deadletters --help$"):
        eco2("retry --all --yes", *ECO2, errors=errors, code=64)


def test_celery_app_command_runs_in_running_worker(eco2) -> None:
    eco2("list --app shop --task shop.add --limit 5", *ECO2, IDLE, SHOP, STAGING)
    assert eco2.called == (
        "own exec --namespace=shop deployment/shop-worker-default --container=main -- "
        "/entrypoint python /etc/eco2-celery letters list --task=shop.add --limit=5"
    )


@pytest.mark.parametrize(("app", "warning"), [(ECO2, "warning: unknown --reason 'rejectd'.\n"), ([SHOP], "")])
def test_list_with_an_unknown_reason_warns_once_and_succeeds(eco2, capsys, app, warning) -> None:
    assert eco2("list --reason rejectd", *app, errors=f"{warning}command terminated with exit code 1\n", code=1) == 0
    assert capsys.readouterr().err.count("unknown --reason") == 1


def test_local_lab_overrides_current_context(eco2) -> None:
    eco2.checkout.environment.parent.mkdir()
    eco2.checkout.environment.write_text("export KUBECONFIG=lab\n")
    eco2("list --app shop", STAGING)
    assert eco2.called.startswith("lab exec --namespace=staging ")


def test_unfinished_program_does_not_block_the_command(eco2) -> None:
    (eco2.folder / "Pulumi.yaml").write_text("name: shop")
    (eco2.folder / "__main__.py").write_text("Worker(")
    assert eco2("list", SHOP) == 0


@pytest.mark.parametrize("is_tied", [True, False])
def test_tied_dev_stack_overrides_current_context(eco2, is_tied) -> None:
    settings = {"kubernetes:context": "dev-cluster"} if is_tied else {}
    (eco2.folder / "Pulumi.yaml").write_text("name: shop")
    (eco2.folder / "Pulumi.dev.yaml").write_text(json.dumps({"config": settings}))
    (eco2.folder / "pulumi").write_text(f"#!/bin/sh\n{NO_STACKS} >&2; exit 1")
    (eco2.folder / "pulumi").chmod(0o755)
    if is_tied:
        with pytest.raises(CliError, match="There is no stack dev"):
            eco2("discard --all --yes", SHOP)
        assert not (eco2.folder / "called").exists()
    else:
        assert eco2("discard --all --yes", SHOP) == 0
        assert eco2.called.startswith("own exec --namespace=shop ")


@pytest.mark.parametrize(
    ("typed", "deployments", "message"),
    [
        ("list", [], "nor a Vhost with dead-letter queues in the context staging"),
        ("show", [*ECO2, SHOP, STAGING], "several apps. Choose one with --app: eco2, shop, staging.shop"),
        ("list --app shpo", [SHOP], "no app shpo. Choose one with --app: shop"),
        ("list", [IDLE], "shop has no worker pod"),
        ("retry --yes", [SHOP], "with a filter"),
        ("retry --all --to celery", ECO2, "eco2 does not support --to"),
        ("archive --yes", ECO2, "to archive with a filter"),
        ("archive --all --yes", vhost("a"), "vhost a has no archive"),
        ("restore --all --yes", [SHOP], "app shop has no archive"),
        ("discard --archived --all --yes", vhost("a"), "vhost a does not support --archived"),
        ("list --error x", [SHOP], "shop does not support --error"),
        ("show --message-id x", [SHOP, *vhost("a")], "app shop does not support --message-id"),
        ("list --vhost a --task x", [SHOP, *vhost("a")], "vhost a does not support --task"),
        ("list --vhost a --app shop", [], "cannot be combined"),
        ("list --vhost a", [SHOP], "Found no Vhost"),
        ("list --vhost b", vhost("a"), "No such vhost .*: --vhost a"),
        ("list --error x", [SHOP, *vhost("a")], "No app or vhost supports"),
        ("show", [*vhost("a"), *vhost("b")], "Several vhosts .*: --vhost a, --vhost b"),
        ("list --vhost a", [*vhost("a"), *vhost("a", "new")], "--vhost a --broker mq/mq, --vhost a --broker mq/new"),
        ("list --broker mq/new", [*vhost("a"), *vhost("a", "new")], "mq/new has no ready pod"),
        ("discard --yes", [SHOP], "to discard with a filter"),
        ("discard --all --selection 3 --yes", vhost("a"), "the value that a dry run has printed"),
        ("list --limit 0", vhost("a"), "at least 1"),
        ("list --newer-than soon", vhost("a"), "must be an age"),
    ],
)
def test_invalid_usage_is_rejected_before_exec(eco2, typed, deployments, message) -> None:
    with pytest.raises(CliError, match=message):
        eco2(typed, *deployments)
    assert not (eco2.folder / "called").exists() or " exec " not in eco2.called


@pytest.mark.parametrize(
    ("typed", "errors", "code", "message"),
    [
        ("list", EXIT_MESSAGE, 0, "The app shop has no dead letters that match.\n"),
        ("retry --all", EXIT_MESSAGE, 1, "The app shop has no dead letters that match.\n"),
        ("list", f"Error: dlq.celery cannot be read\n{EXIT_MESSAGE}", 1, "Error: dlq.celery cannot be read\n"),
        ("list", "Error from server (Forbidden): pods/exec\n", 1, "Error from server (Forbidden): pods/exec\n"),
    ],
)
def test_empty_list_is_distinguished_from_failure(eco2, capsys, typed, errors, code, message) -> None:
    assert eco2(typed, SHOP, errors=errors, code=1) == code
    assert capsys.readouterr().err == f"No stack is selected. Using the context staging.\n{message}"


def test_stack_selects_only_its_own_vhosts(eco2, monkeypatch) -> None:
    own = [
        {"type": "kubernetes:rabbitmq.com/v1beta1:Binding", "id": f"mq/{obj['metadata']['name']}"} for obj in vhost("a")
    ]
    stack = Stack(name="dev", folder=Path(), file=Path(), resources=tuple(own))
    monkeypatch.setattr(command, "_open_cluster", lambda *_: (ClusterClient(), stack))
    with pytest.raises(CliError, match=r"Choose one: --vhost a\.$"):
        eco2("list --stack dev --vhost b", *vhost("a"), *vhost("b"))


def test_list_covers_every_app_and_names_a_vhost_that_cannot_be_read(eco2, capsys) -> None:
    assert eco2("list", SHOP, STAGING, *vhost("a")) == 2
    output, errors = capsys.readouterr()
    assert output.splitlines() == [
        f"Dead letters of {name}:" for name in ("--app shop", "--app staging.shop", "--vhost a")
    ]
    assert "skipped --vhost a. The broker mq/mq has no ready pod" in errors


def test_list_names_the_vhost_that_lacks_a_filter(eco2, capsys) -> None:
    assert eco2("list --task shop.add", SHOP, *vhost("a")) == 0
    assert eco2.called.endswith("letters list --task=shop.add")
    assert "Skipped --vhost a. The vhost a does not support --task." in capsys.readouterr().err


def test_retry_in_an_app_names_the_vhost_that_it_skips(eco2, capsys) -> None:
    assert eco2("retry --all --yes", SHOP, *vhost("a")) == 0
    assert "add: --vhost a" in capsys.readouterr().err
