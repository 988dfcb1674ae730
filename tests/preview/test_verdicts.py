"""Runs `eco2 preview --base` with the real engine on ordinary and on risky pull requests."""

import re
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.common.clients import ROOT
from tests.preview.projects import PROD, PROGRAM, REPORTS_WORKER, create_checkout, create_repository
from tests.preview.repository import COMMIT, Repository

pytestmark = pytest.mark.long

Edit = Callable[[Repository], None]

BROKER = "infra/library/rabbitmq/cluster.py"
ALERTS = "infra/services/monitoring/alerts.py"
STEPS = "(VISION, RULE, ANSWER)"
DIGEST = f"@sha256:{'1' * 64}"
CHECK_WORKER = """
from infra.services.app_service import AppService, OnPlatform, service_args
from infra.services.platform import redis_env
place = OnPlatform(namespace=SCAN, platform=platform)
secrets = [platform.redis.password]
args = service_args(place, SCAN, "check-worker", config.rewards, env=redis_env(platform), secrets=secrets)
AppService("check-worker", args, after(scan))
"""
ADMIN_FOR_ALL = """
from pulumi_kubernetes.rbac.v1 import ClusterRoleBinding
group = "rbac.authorization.k8s.io"
role = {"api_group": group, "kind": "ClusterRole", "name": "cluster-admin"}
everybody = {"api_group": group, "kind": "Group", "name": "system:authenticated"}
ClusterRoleBinding("all", role_ref=role, subjects=[everybody])
"""
MAILER = """
mailer = shop.client("mailer", namespace=billing, pods={"app": "mailer"}, consumes=["mails"], egress_policy=True)
declare_deployment("mailer", namespace=billing, image=pulumi.Config().require("image"), env=mailer.env)
"""
OWN_WORKLOAD = """
from pulumi_kubernetes.core.v1 import Service
tools = declare_closed_namespace("tools").metadata["name"]
declare_deployment("docs", namespace=tools, image=pulumi.Config().require("image"), env=[])
spec = {"selector": {"app": "docs"}, "ports": [{"port": 80}]}
Service("docs", metadata={"name": "docs", "namespace": tools}, spec=spec)
"""


def edit(name: str, old: str, new: str) -> Edit:
    return lambda repository: repository.edit(name, old, new)


def add(code: str) -> Edit:
    return lambda repository: repository.append(PROGRAM, code)


def settings(**values: object) -> Edit:
    def apply(repository: Repository) -> None:
        text = (repository.folder / PROD).read_text()
        for key, value in values.items():
            text = re.sub(rf"(?m)^  eco2:{key}:.*\n", "", text) + f"  eco2:{key}: {value}\n"
        repository.write(PROD, text)

    return apply


def configure_broker(lines: str) -> Edit:
    return edit(BROKER, "broker_config(settings, args.additional_config)", f"broker_config(settings, {lines!r})")


NEW_QUEUE = edit(PROGRAM, '"5s")]', '"5s"), Queue(name="mails", bindings={"events": ["mail.*"]})]')
NEW_WORKER = edit(PROGRAM, REPORTS_WORKER, REPORTS_WORKER + REPORTS_WORKER.replace("reports", "mails"))
LOAD_BALANCER = edit(BROKER, '"delayStartSeconds":', '"service": {"type": "LoadBalancer"}, "delayStartSeconds":')

ORDINARY: dict[str, tuple[str, list[Edit]]] = {
    "image": ("stack", [settings(appImage=f"registry.example/eco2-app{DIGEST}")]),
    "replicas": ("stack", [settings(workerReplicas=3, saverReplicas=2, gatewayReplicas=3)]),
    "resources": ("stack", [settings(workerMemoryLimit="3Gi", apiCpuRequest="300m")]),
    "variables": ("stack", [settings(logLevel="DEBUG", modelVision="another", userScansPerDay=100)]),
    "model key": ("stack", [settings(modelApiKey="{secure: ciphertext}")]),
    "autoscaler": ("stack", [settings(apiScaling="hpa", apiMaxReplicas=3)]),
    "runbooks": ("stack", [settings(alertRunbooks="https://docs.example/runbooks")]),
    "thresholds": ("stack", [settings(alertQueueMessages=5000, alertOutboxSeconds=200)]),
    "alert": (
        "stack",
        [edit(ALERTS, '"eco2-load":', '"own": [replace(target_down(["auth"]), name="AuthDown")], "eco2-load":')],
    ),
    "probe": ("django", [edit(PROGRAM, 'health_path="/"', 'health_path="/healthz"')]),
    "worker options": ("django", [edit(PROGRAM, "Worker(", 'Worker(concurrency=4, longest_task="45m", replicas=2, ')]),
    "worker with a new queue": ("celery", [NEW_WORKER]),
    "consumer": ("queues", [NEW_QUEUE, add(MAILER)]),
    "own workload": ("queues", [add(OWN_WORKLOAD)]),
}
WIDENING: dict[str, tuple[str, list[Edit]]] = {
    "step": ("stack", [edit("app/topology.py", STEPS, '(VISION, scan_step("scan.brightness"), RULE, ANSWER)')]),
    "step with a worker": (
        "stack",
        [
            edit("app/topology.py", STEPS, '(VISION, scan_step("scan.check", worker="check-worker"), RULE, ANSWER)'),
            edit(
                "app/topology.py",
                "ALL_SERVICES = (",
                'ALL_SERVICES = (celery_worker("check-worker", uses=(Server.REDIS,)),',
            ),
            add(CHECK_WORKER),
        ],
    ),
    "more queues for a worker": ("celery", [edit(PROGRAM, '["celery"]', '["celery", "reports", "mail"]')]),
    "queue": ("queues", [NEW_QUEUE, edit(PROGRAM, 'consumes=["invoices"]', 'consumes=["invoices", "mails"]')]),
}
"""Ordinary edits that add a queue to the permissions of an existing user."""
RISKY: dict[str, tuple[str, str, list[Edit]]] = {
    "load balancer": ("Blocked", "forbid-public-services: RabbitmqCluster", [LOAD_BALANCER]),
    "password": (
        "Blocked",
        "default_pass in plain text",
        [configure_broker("default_user = admin\ndefault_pass = hunter2-admin")],
    ),
    "disk limit": (
        "Review",
        "+ disk_free_limit.absolute = 100GB",
        [configure_broker("disk_free_limit.absolute = 100GB")],
    ),
    "persistence": (
        "Review",
        "+ appendonly no",
        [edit("infra/library/stores/redis.py", '"appendonly": "yes"', '"appendonly": "no"')],
    ),
    "alerts": (
        "Review",
        "removes the alerts BrokerDiskLow",
        [edit(ALERTS, "list(brokers_alerts(brokers, broker))", "[]")],
    ),
    "silenced alert": (
        "Review",
        '} == 0" -> "',
        [edit(ALERTS, "CONSUMED_QUEUES)} == 0", "CONSUMED_QUEUES)} == 5")],
    ),
    "delayed alert": ("Review", 'TooManyUnacked.for: "10m" -> "10h"', [edit(ALERTS, '"10m"', '"10h"')]),
    "unwatched queue": (
        "Review",
        "QueueWithoutConsumers.expr",
        [edit(ALERTS, "queries.CONSUMED_QUEUES", "queries.CONSUMED_QUEUES[1:]")],
    ),
    "cluster-admin": ("Blocked", "forbid-broad-roles", [add(ADMIN_FOR_ALL)]),
    "bucket": (
        "Blocked",
        "acl is public-read",
        [add('import pulumi_aws\npulumi_aws.s3.Bucket("photos", acl="public-read")')],
    ),
    "disabled rules": (
        "Review",
        "update the policy all",
        [edit("policies/prod.json", "{", '{"all": "disabled",'), settings(protectData="false")],
    ),
    "workflow": (
        "Review",
        "continue-on-error: added",
        [edit(".github/workflows/pull-request.yml", "- id: preview", "- continue-on-error: true\n        id: preview")],
    ),
    "node type": ("Review", '"m7i.large" -> "t3.small"', [settings(awsDataInstanceType="t3.small")]),
}
Preview = Callable[..., str]


@pytest.fixture(scope="module")
def repositories() -> dict[str, Repository]:
    return {}


@pytest.fixture
def preview(repositories: dict[str, Repository], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Preview]:
    def run(example: str, edits: list[Edit], *, fails: bool = False) -> str:
        if example not in repositories:
            repositories[example] = create(tmp_path_factory.mktemp(example) / "shop", example)
        for apply in edits:
            apply(repositories[example])
        return repositories[example].shell("eco2 preview --stack prod --base main", fails=fails)

    yield run
    for repository in repositories.values():
        repository.shell("git checkout --quiet --force main")


def create(folder: Path, example: str) -> Repository:
    if example == "stack":
        repository = create_checkout(folder)
        shutil.copytree(ROOT / ".github", folder / ".github")
    else:
        repository = create_repository(folder, example)
    settings(rabbitmqImage=f"rabbitmq:4.3.9-management{DIGEST}")(repository)
    repository.shell(COMMIT)
    return repository


@pytest.mark.parametrize("name", ORDINARY)
def test_ordinary_edit_is_ok(preview: Preview, name: str) -> None:
    assert preview(*ORDINARY[name]).startswith("OK")


@pytest.mark.parametrize("name", WIDENING)
def test_new_queue_of_an_existing_user_needs_a_review_only_for_its_connections(preview: Preview, name: str) -> None:
    report = preview(*WIDENING[name])
    assert report.startswith("Review carefully")
    assert "disconnect User " in report
    labels = set(re.findall(r"\d+ ([a-z ]+)[,.]", report.splitlines()[0].partition("Changes:")[2]))
    assert labels - {"rerouted", "to build", "restarting", "other", "advisory"} == {"disruptive"}


@pytest.mark.parametrize("name", RISKY)
def test_risky_edit_is_blocked_or_needs_a_review(preview: Preview, name: str) -> None:
    verdict, reason, edits = RISKY[name]
    report = preview("stack", edits, fails=verdict == "Blocked")
    assert report.startswith(verdict)
    assert reason in report
    assert "hunter2" not in report


@pytest.mark.parametrize(
    ("example", "edits"),
    [
        ("celery", [NEW_WORKER]),
        ("queues", [NEW_QUEUE, add(MAILER)]),
    ],
)
def test_new_queue_with_its_worker_is_ok_with_a_prometheus(tmp_path: Path, example: str, edits: list[Edit]) -> None:
    repository = create_repository(tmp_path / "shop", example)
    repository.append("Pulumi.dev.yaml", "  eco2:prometheusNamespace: monitoring")
    repository.shell(COMMIT)
    for apply in edits:
        apply(repository)
    report = repository.shell("eco2 preview --base main")
    assert report.startswith("OK")
    assert all(text in report for text in ("create Queue mails", "update ServiceMonitor", "update PrometheusRule"))


def test_second_consumer_of_a_queue_needs_a_review(preview: Preview) -> None:
    report = preview("queues", [add(MAILER.replace('"mails"', '"invoices"'))])
    assert report.startswith("Review carefully")
    assert "to read (invoices)" in report
