"""The stack is destroyed, and then redeployed with kubectl only.

These tests run late, because every Service gets a new address. Each test continues from the state of the previous one.
"""

import re
import subprocess
import sys
from pathlib import Path

import httpx
import pytest

from infra.services import namespaces
from lab.clients.database import run_query
from lab.clients.shell import Shell
from tests.cluster.clients import Stack
from tests.cluster.docs_reader import DocsReader, create_docs_reader
from tests.common.clients import ROOT, Scans, wait_for
from tests.common.rewards import CAN
from tests.common.sources import TEMPLATE

pytestmark = pytest.mark.long

ECO2 = [sys.executable, "-m", "eco2"]
START_SECONDS = 240
OWNER = "has-a-backup"


@pytest.fixture(scope="module")
def passwords(shell: Shell) -> dict[str, str]:
    """Returns the stack's passwords, keyed by their variable names in secrets.env."""
    found = {"REDIS_PASSWORD": ("redis", "redis", "password"), "MODEL_API_KEY": ("scan", "model", "apiKey")}
    found["POSTGRES_PASSWORD"] = ("postgres", "postgres", "password")
    return {variable: shell.read_secret(namespace, name)[key] for variable, (namespace, name, key) in found.items()}


def rendered(stack: str, config: Path, out: Path, *settings: str) -> Path:
    options = [
        f"--stack={stack}",
        f"--config-file={config}",
        f"--out={out}",
        *(f"--set={setting}" for setting in settings),
    ]
    subprocess.run([*ECO2, "render", *options], cwd=ROOT, check=True)
    return out


@pytest.fixture(scope="module")
def backup(stack: Stack, shell: Shell, scans: Scans, tmp_path_factory: pytest.TempPathFactory) -> DocsReader:
    """Provides a reader who has backed up the database, in which ``OWNER`` has earned a character."""
    scans.settle(scans.submit_url(CAN, user=OWNER))
    assert owners(shell) == [(OWNER,)]
    reader = create_docs_reader(stack, tmp_path_factory.mktemp("backup"))
    reader("kubectl -n postgres exec postgres-0 -- pg_dump --format=custom character > character.dump")
    return reader


def owners(shell: Shell) -> list[tuple[str]]:
    return run_query(shell, f"SELECT user_id FROM reward_decisions WHERE user_id = '{OWNER}'")


@pytest.fixture(scope="module")
def tree(stack: Stack, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Renders the manifests of the deployed stack."""
    return rendered(stack.name, stack.config_file, tmp_path_factory.mktemp("rendered") / stack.name)


def test_destroy_does_not_hang_on_finalizers(
    passwords: dict[str, str], backup: DocsReader, docs_reader: DocsReader, shell: Shell
) -> None:
    # Saving the state after each step would double the time.
    docs_reader.shell.environment.update(PULUMI_EXPERIMENTAL="true", PULUMI_SKIP_CHECKPOINTS="true")
    docs_reader("pulumi state unprotect --all")
    docs_reader("pulumi destroy")
    left = shell.kubectl("get", "namespaces", "--output=name").split()
    assert {name for name in namespaces.ALL if f"namespace/{name}" in left} == {namespaces.OPERATORS}


def test_api_server_accepts_rendered_manifests(tree: Path, shell: Shell, tmp_path: Path) -> None:
    """Submits the objects of both stacks to a cluster that has only their namespaces, CRDs and shared operators."""
    # The AWS StorageClass has the same name as one in the lab, and StorageClasses are immutable.
    trees = [tree, rendered("prod", TEMPLATE / "Pulumi.prod.yaml", tmp_path / "prod", "awsClusterName=")]
    apply = ("kubectl", "apply", "--server-side", "--recursive", "--filename")
    shell(*apply, str(trees[0] / "wave-00"))
    shell("kubectl", "wait", "--for=condition=Established", "customresourcedefinitions", "--all", "--timeout=60s")
    for directory in trees:
        # Prod's operators have other images than the installed ones.
        result = shell(*apply, str(directory), "--dry-run=server", f"--force-conflicts={directory != tree}")
        assert len(result.stdout.splitlines()) == len(list(directory.rglob("*.yaml")))


def test_rendered_stack_applied_with_kubectl_completes_scan(
    passwords: dict[str, str], tree: Path, shell: Shell, photo: Path
) -> None:
    """Uses exactly the commands that are rendered with the manifests."""
    (tree / "secrets.env").write_text("".join(f"{name}={value}\n" for name, value in passwords.items()))
    fill_in, *commands = re.findall(r"(?m)^\$ (.*?)(?: +#.*)?$", (tree / "README.md").read_text())
    assert "secrets.env.example" in fill_in
    assert commands == ["sh create-secrets.sh secrets.env", "sh apply.sh"], (
        "the commands differ from docs/how-to/ci-and-gitops.md"
    )
    for command in commands:
        shell("bash", "-c", command, cwd=tree)

    wait_for("the API", lambda: shell.ready_pods("scan", "scan-api"), START_SECONDS)
    with httpx.Client(base_url=f"http://{shell.get_cluster_ip('scan', 'scan-api')}", timeout=30) as http:
        scans = Scans(http)
        assert scans.finish(scans.submit(photo), timeout_seconds=120)["status"] == "completed"


def test_new_stack_adopts_old_database(backup: DocsReader, shell: Shell) -> None:
    assert not owners(shell)
    backup(
        "kubectl -n postgres exec -i postgres-0 -- pg_restore --dbname=character"
        " --clean --if-exists --single-transaction < character.dump"
    )
    assert owners(shell) == [(OWNER,)]
    backup("kubectl -n character exec deploy/character -- python -m app.character.catalogue reload")
