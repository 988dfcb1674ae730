"""Follows "Render and apply YAML files" in docs/how-to/ci-and-gitops.md, with Argo CD and with apply.sh.

Each tool starts with an empty lab. Each test continues from the state of the previous one.
"""

import re
import shlex
from base64 import b64decode
from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex

import httpx
import pytest

from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT, read_environment
from eco2._engine.settings import IMAGE_KEYS, MANIFEST_KEYS
from eco2._project.stack_file import TOPOLOGY
from infra.library.kubernetes.default_manifests import NEWEST_TOPOLOGY_OPERATOR
from lab.builder.images import NEXT_BROKER
from lab.chaos.clients import PHOTO
from lab.clients.database import run_query
from lab.clients.shell import Shell
from tests.cluster.argocd import Application, running_argocd
from tests.cluster.brokers import connect_broker
from tests.cluster.forwarding import forwarded_api
from tests.cluster.new_user import LAB_FLAGS, empty_lab, find_lab_image, push_image
from tests.cluster.operator_project import publish_manifests
from tests.common import manual
from tests.common.broker_series import require_next_broker
from tests.common.checkout import copy_checkout
from tests.common.clients import ROOT, Scans, wait_for

pytestmark = pytest.mark.long

OUT = "deploy/dev"
SPARE_QUEUE = 'Queue(name="spare", max_length_bytes=MIB), '


@dataclass(frozen=True)
class Reader:
    """A reader of the guide, with a checkout that has a Git remote."""

    shell: Shell
    folder: Path
    application: Application | None
    """None if the reader uses apply.sh."""

    def run(self, command: str, folder: str = ".") -> str:
        return self.shell("bash", "-ec", command, stdin="", cwd=self.folder / folder, timeout_seconds=1500).stdout

    def run_printed(self, command: str, **values: str) -> None:
        assert command in manual.commands_in((ROOT / "docs" / "how-to" / "ci-and-gitops.md").read_text())
        self.run(manual.fill_placeholders(command, values), OUT)

    def edit(self, file: str, pattern: str, replacement: str) -> None:
        text, count = re.subn(f"(?m){pattern}", replacement, (self.folder / file).read_text())
        assert count == 1, f"{file} has {count} matches of {pattern}"
        (self.folder / file).write_text(text)

    @property
    def commit(self) -> str:
        return self.run("git rev-parse HEAD").strip()

    def render_and_push(self) -> None:
        self.run(f"make render STACK=dev OUT={OUT}")
        self.run(f"git add {OUT}; git commit --message=Render; git push origin main")

    def deploy(self) -> None:
        if self.application:
            self.application.wait_until_healthy(self.commit)
        else:
            self.run_printed("sh apply.sh")

    def assert_scan_completes(self) -> None:
        """The scan also earns a reward, which needs PostgreSQL."""
        user = f"reader-{token_hex(4)}"
        with forwarded_api(self.shell) as http:
            scans = Scans(http)
            assert scans.settle(scans.submit(PHOTO, user), 300)["status"] == "completed"
        assert run_query(self.shell, f"SELECT 1 FROM reward_decisions WHERE user_id = '{user}'")


def create_reader(base: Path, tool: str) -> Reader:
    publish_manifests(base, {name: key for key, name in MANIFEST_KEYS.items()} | {TOPOLOGY_OPERATOR_NEXT: TOPOLOGY})
    folder = copy_checkout(base / "checkout")
    (folder / ".venv").symlink_to(ROOT / ".venv")
    variables = {
        "PYTHONPATH": f"{folder}:{Path(__file__).with_name('github')}",
        "RELEASE_FILES": str(base / "github.com"),
        "GIT_CONFIG_GLOBAL": str(base / "gitconfig"),
        "MAKEFLAGS": "",
    }
    (base / "gitconfig").write_text("[user]\nname = Reader\nemail = reader@example.com\n[init]\ndefaultBranch = main\n")
    shell = Shell(read_environment() | variables)
    reader = Reader(shell, folder, Application(shell, "eco2-dev") if tool == "argocd" else None)
    reader.run(f"git init --bare ../origin.git; git init; git remote add origin {(base / 'origin.git').as_uri()}")
    reader.edit("app/topology.py", r"^QUEUES = \(", rf"\g<0>{SPARE_QUEUE}")
    return reader


def set_up_stack(reader: Reader) -> None:
    """Lets setup choose the operators' releases. The images are the lab's builds, because no public one is in reach."""
    names = IMAGE_KEYS | {"rabbitmqImage": NEXT_BROKER}
    images = [f"--image={key}={find_lab_image(name)}" for key, name in names.items() if key != "topologyOperatorImage"]
    flags = shlex.join([*images, "--set=imagePullPolicy=Never"])
    output = reader.run(f"echo model-key | .venv/bin/python -m eco2 setup --stack dev --yes {LAB_FLAGS} {flags}")
    assert f"/v{NEWEST_TOPOLOGY_OPERATOR}/" in output
    reader.run(f"pulumi config set eco2:topologyOperatorImage {find_lab_image(TOPOLOGY_OPERATOR_NEXT)}")
    reader.run("pulumi config set eco2:imagePullPolicy IfNotPresent")


def create_secrets(reader: Reader) -> None:
    example = (reader.folder / OUT / "secrets.env.example").read_text()
    (reader.folder / OUT / "secrets.env").write_text(re.sub(r"(?m)=$", lambda _: f"={token_hex(24)}", example))
    reader.run_printed("sh create-secrets.sh secrets.env")


@pytest.fixture(scope="module", params=["argocd", "script"])
def reader(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Reader]:
    require_next_broker()
    base = tmp_path_factory.mktemp(request.param)
    with empty_lab(base, f"--set=topologyOperatorImage={TOPOLOGY_OPERATOR_NEXT}", f"--set=rabbitmqImage={NEXT_BROKER}"):
        reader = create_reader(base, request.param)
        set_up_stack(reader)
        reader.render_and_push()
        create_secrets(reader)
        with running_argocd(reader.shell, base) if reader.application else nullcontext():
            if reader.application:
                reader.run_printed("kubectl apply -f argocd-application.yaml.example")
            reader.deploy()
            yield reader


def test_first_deployment_completes_a_scan(reader: Reader) -> None:
    reader.assert_scan_completes()


def test_prometheus_scrapes_the_operator_with_its_token(reader: Reader) -> None:
    url = f"http://{reader.shell.get_cluster_ip('monitoring', 'prometheus')}:9090/api/v1/query"
    query = {"query": 'up{job=~".*topology-operator.*"} == 1'}
    wait_for("a scrape", lambda: httpx.get(url, params=query).raise_for_status().json()["data"]["result"], 300, 2)


def test_new_image_replaces_the_pods_and_runs_the_jobs(reader: Reader) -> None:
    image = push_image("app")
    reader.run(f"pulumi config set eco2:appImage {image}")
    reader.render_and_push()
    reader.deploy()

    assert {pod["spec"]["containers"][0]["image"] for pod in reader.shell.list_pods("scan", "scan-api")} == {image}
    migrations = reader.shell.list_pods("character", "character-migration")
    assert (image, "Succeeded") in [
        (pod["spec"]["containers"][0]["image"], pod["status"]["phase"]) for pod in migrations
    ]
    assert not reader.run(f"git ls-files {OUT}/secrets.env")
    reader.assert_scan_completes()


def test_new_postgres_password_reaches_the_server_and_its_clients(reader: Reader) -> None:
    password = token_hex(24)
    assert "# Namespaces: character, postgres\nPOSTGRES_PASSWORD=" in reader.run("cat secrets.env.example", OUT)
    reader.edit(f"{OUT}/secrets.env", "^POSTGRES_PASSWORD=.*", f"POSTGRES_PASSWORD={password}")
    reader.run_printed("sh create-secrets.sh secrets.env")
    for namespace in ("postgres", "character"):
        reader.run_printed("kubectl -n NAMESPACE rollout restart statefulset,deployment", NAMESPACE=namespace)
        reader.run_printed("kubectl -n NAMESPACE rollout status statefulset,deployment", NAMESPACE=namespace)

    assert reader.shell.read_secret("postgres", "postgres")["password"] == password
    if reader.application:
        reader.application.wait_until_healthy(reader.commit)
    reader.assert_scan_completes()


def test_removed_protected_queue_keeps_its_messages(reader: Reader) -> None:
    with connect_broker(reader.shell) as broker:
        broker.publish("amq.default", "spare", "kept")
        reader.edit("app/topology.py", re.escape(SPARE_QUEUE), "")
        reader.render_and_push()
        if application := reader.application:
            application.wait_until_healthy(reader.commit, "OutOfSync")
            assert {name.partition("/")[0] for name in application.list_out_of_sync()} == {"Job", "Policy", "Queue"}
            application.start_pruning_sync(reader.commit)
            application.wait_until_healthy(reader.commit, "OutOfSync")
            wait_for("the pruning", lambda: application.list_out_of_sync() == ["Queue/spare"], 300, 5)
        else:
            reader.deploy()
        assert [b64decode(message["payload"]) for message in broker.messages("spare")] == [b"kept"]
    reader.assert_scan_completes()
