"""The package works with the real engine at both ends of its dependency ranges."""

import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from eco2._base.paths import Checkout
from eco2._cli.preview.planning import ensure_pulumi_programs
from tests.common.clients import ROOT
from tests.common.package import Package, UvTool, build_wheel
from tests.preview.offline_stack import UP, OfflineStack, offline_stack
from tests.preview.projects import assert_passes_the_policies

pytestmark = pytest.mark.long

RANGES = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
LOWEST = [*(requirement.replace(">=", "==") for requirement in RANGES), "pulumi-aws==6.0.4"]
"""A user's program may have an AWS SDK that is too old for Eco²'s own stack."""
NEWEST = ["pulumi-aws>=7", "protobuf>=6"]
WITH_SECRETS = """
import asyncio, json, pulumi, pulumi_kubernetes as k8s
from eco2 import Bucket, Backups, PostgreSQL
from infra.library.engine import versions
from infra.library.kubernetes.live import LiveCluster

async def read_kubeconfig(provider):
    return json.loads((await LiveCluster.from_settings_of(provider)).kubeconfig)

versions.RECOMMENDED_PULUMI = (99, 0)
mapping = pulumi.Output.secret({{"kind": "Config"}})
pulumi.export("kubeconfig", asyncio.ensure_future(read_kubeconfig(k8s.Provider("eks", kubeconfig=mapping))))
files = pulumi.ResourceOptions(provider=k8s.Provider("files", kubeconfig="", render_yaml_to_directory="files"))
backups = Backups(bucket=Bucket(url=pulumi.Output.secret("s3://backups/shop")))
PostgreSQL("db", install_operator=False, backups=backups, storage={storage!r}, opts=files)
"""
WITH_EXISTING_BROKER = """
import asyncio, pulumi, pulumi_kubernetes as k8s
from eco2 import RabbitMQ

late = pulumi.Output.from_input(asyncio.sleep(2, {"slow": "yes"}))
chart = k8s.core.v1.ConfigMap("chart", data=late)
broker = RabbitMQ.existing("mq", namespace="mq", opts=pulumi.ResourceOptions(depends_on=[chart]))
k8s.core.v1.ConfigMap("client", opts=pulumi.ResourceOptions(depends_on=[broker]))
"""


@pytest.mark.parametrize(
    ("versions", "on_aws"),
    [(LOWEST, "awsClusterName needs pulumi-aws 7"), (NEWEST, "aws:eks:NodeGroup")],
    ids=["lowest", "newest"],
)
def test_stack_and_django_example_pass_policies(tmp_path: Path, versions: list[str], on_aws: str) -> None:
    """The command, the program and the policy pack all run with these versions."""
    requirements = tmp_path / "requirements.txt"
    requirements.write_text("\n".join([str(build_wheel(tmp_path)), *versions]))
    package = Package(tmp_path, f"--requirement={requirements}")
    assert "eco2@v1.0.0" in package.run_shell("eco2 preview").stdout
    assert on_aws in package.run_shell("eco2 preview --stack prod 2>&1", check=versions is NEWEST).stdout
    package.run_shell("eco2 init site --example django")
    assert_passes_the_policies(package.run_shell("eco2 preview", "site").stdout)


@pytest.fixture(scope="module", params=[LOWEST, NEWEST], ids=["lowest", "newest"])
def sdks(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Package:
    folder = tmp_path_factory.mktemp("sdks")
    (requirements := folder / "requirements.txt").write_text("\n".join([*RANGES, *request.param, "pytest-timeout"]))
    return Package(folder, f"--requirement={requirements}")


@pytest.fixture
def stack(sdks: Package, tmp_path: Path) -> Iterator[OfflineStack]:
    with offline_stack(tmp_path, PULUMI_PYTHON_CMD=str(sdks.environment / "bin/python")) as stack:
        # On PATH, the lab's plugin serves every version of the SDK.
        for program in ensure_pulumi_programs(Checkout(ROOT)).values():
            stack.environment["PATH"] += f":{program.parent}"
        (tmp_path / "change_cases.py").write_text("")
        yield stack


def test_hooks_read_secrets_and_log_in(sdks: Package, stack: OfflineStack) -> None:
    """One secret wraps the database's whole spec. The program also pretends that the CLI is too old."""
    logins = ROOT / "tests/slow/infra/library/test_live_cluster.py"
    sdks.run_shell(f"pytest --noconftest -p no:cacheprovider --basetemp=logins {logins}")
    assert "Before version 99.0" in str(stack.run(UP, WITH_SECRETS.format(storage="20Gi")).diagnostics)
    assert '"Config"' in stack.pulumi("stack", "output", "kubeconfig")
    stack.run("preview", WITH_SECRETS.format(storage="30Gi"))
    refused = stack.run("preview", WITH_SECRETS.format(storage="10Gi"), fails=True)
    assert "cannot change from 20Gi to 10Gi" in str(refused.diagnostics)


def test_client_of_existing_broker_follows_the_brokers_dependencies(stack: OfflineStack) -> None:
    def list_order(command: str) -> list[str]:
        names = (step["urn"].rpartition("::")[2] for step in stack.run(command, WITH_EXISTING_BROKER).steps)
        return [name for name in names if name in ("chart", "client")]

    assert list_order(UP) == ["chart", "client"]
    assert list_order("destroy --yes --skip-preview") == ["client", "chart"]


def test_updated_project_keeps_older_sdks_than_the_command(tmp_path: Path) -> None:
    package = UvTool(tmp_path, build_wheel(tmp_path))
    package.run_shell("eco2 init --example celery")
    own = "pulumi-aws>=6,<7\npulumi-kubernetes==4.25.0\nprotobuf>=6,<7\n"
    (package.folder / "stacks" / "requirements.txt").write_text(own)
    package.run_shell("eco2 init --update")
    assert_passes_the_policies(package.run_shell("eco2 preview").stdout)
    installed = package.run_shell("uv pip freeze --python=stacks/.venv").stdout
    assert all(pin in installed for pin in ("pulumi-aws==6.", "pulumi-kubernetes==4.25.0", "protobuf==6."))
