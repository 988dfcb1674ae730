"""Small stacks beside the lab's stack. Each runs a plain ``pulumi up``, with its preview, and finds no kubectl."""

import json
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from lab.clients.shell import Shell
from tests.cluster.app_stacks import ADOPT
from tests.cluster.clients import Stack
from tests.cluster.second_cluster import second_cluster
from tests.common.clients import ROOT

HEADER = """
import os
import pulumi
import pulumi_kubernetes as k8s
from eco2 import CeleryApp, RabbitMQ, Resources, cluster_from_config
from infra.library.kubernetes.namespaces import Namespaces, NamespacesArgs
from infra.library.kubernetes.probes import Port
from infra.library.kubernetes.workload import Exposure, Workload, WorkloadArgs, PortProbes

os.environ["PATH"] = ""
cluster_from_config()

def namespace(name, resource="namespaces", **options):
    return Namespaces(resource, NamespacesArgs(names=[name]), pulumi.ResourceOptions(**options))

def server(after=None, port=8000, path="", command=None, **more):
    http = Port(name="http", number=port)
    args = WorkloadArgs(
        namespace="guest",
        application="guest",
        image=IMAGE,
        pull_policy="Never",
        command=command or ["python", "-m", "http.server", "--directory=/tmp", str(port)],
        resources=Resources(cpu_request="50m", cpu_limit="1", memory_request="64Mi", memory_limit="64Mi"),
        port=http,
        probes=PortProbes(startup_seconds=120, path=path),
        exposure=Exposure(port=80, target=http, settle_seconds=1),
        grace_seconds=2,
        reports_log=True,
        **more,
    )
    Workload("server", args, pulumi.ResourceOptions(depends_on=after))
"""


@dataclass
class Project:
    shell: Shell
    folder: Path
    image: str

    def pulumi(self, stack: str, *words: str, variables: tuple[str, ...] = ()) -> subprocess.CompletedProcess[str]:
        command = ("env", f"PYTHONPATH={ROOT}", *variables, "pulumi", *words, f"--stack={stack}", "--non-interactive")
        return self.shell(*command, cwd=self.folder, check=False)

    def up(self, stack: str, program: str, *variables: str, fails: bool = False) -> str:
        (self.folder / "__main__.py").write_text(f"IMAGE = {self.image!r}\n{HEADER}\n{program}\n")
        done = self.pulumi(stack, "up", "--yes", variables=variables)
        assert bool(done.returncode) == fails, done.stdout + done.stderr
        return done.stdout + done.stderr


@pytest.fixture(scope="module")
def project(stack: Stack, shell: Shell, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    """Its stack ``first`` runs a server in a namespace that was prepared with a pull Secret. ``second`` is empty."""
    image = yaml.safe_load(stack.config_file.read_text())["config"]["eco2:appImage"]
    project = Project(shell, tmp_path_factory.mktemp("guest"), image)
    settings = yaml.safe_load((ROOT / "Pulumi.yaml").read_text())["config"]
    provider = {key: value for key, value in settings.items() if key.startswith("kubernetes:")}
    (project.folder / "Pulumi.yaml").write_text(json.dumps({"name": "guest", "runtime": "python", "config": provider}))
    shell.kubectl("create", "namespace", "guest")
    login = ("--docker-server=registry.example", "--docker-username=guest", "--docker-password=unused")
    shell.kubectl("create", "secret", "docker-registry", "pull", "--namespace=guest", *login)
    for name in ("first", "second"):
        project.pulumi(name, "stack", "init", "--no-select").check_returncode()
    try:
        project.up("first", "server(namespace('guest'))")
        yield project
    finally:
        for name in ("second", "first"):
            project.pulumi(name, "state", "unprotect", "--all", "--yes")
            project.pulumi(name, "destroy", "--yes", "--skip-preview", "--remove").check_returncode()


def test_namespace_with_only_a_pull_secret_is_adopted(project: Project, shell: Shell) -> None:
    assert shell.get("namespaces", "guest")["metadata"]["annotations"]["eco2.dev/owner"] == "guest/first"
    assert shell.read_secret("guest", "pull")


@pytest.mark.parametrize(
    ("program", "variables", "message"),
    [
        ("namespace('guest')", [ADOPT], "Namespace guest belongs to the stack guest/first"),
        ("namespace('scan', providers=[k8s.Provider('own')])", [], "Namespace scan belongs to the stack eco2/dev"),
        ("k8s.core.v1.Namespace('n', metadata={'name': 'model'})", [], "Namespace model belongs to someone else"),
        ("server()", [], "ServiceAccount guest/server belongs to the stack guest/first"),
    ],
    ids=["while-adopting", "own-provider", "plain-resource", "in-existing-namespace"],
)
def test_object_of_another_owner_is_refused(project: Project, program: str, variables: list[str], message: str) -> None:
    assert message in project.up("second", program, *variables, fails=True)
    state = json.loads(project.pulumi("second", "stack", "export").stdout)["deployment"].get("resources") or []
    assert not [resource["urn"] for resource in state if resource["type"].startswith("kubernetes:")]


@pytest.mark.long
def test_checks_finish_when_registrations_use_all_threads(project: Project) -> None:
    """The SDK has four threads for each parallel operation."""
    program = (
        "own = pulumi.ResourceOptions(provider=k8s.Provider('own'))\n"
        "for number in range(12): k8s.core.v1.ConfigMap(f'map-{number}', opts=own)"
    )
    assert "map-11 created" in project.up("second", program, "PULUMI_PARALLEL=1")


def test_rename_without_alias_is_refused(project: Project) -> None:
    assert "give it an alias" in project.up("first", "server(namespace('guest', 'renamed'))", fails=True)


@pytest.mark.long
def test_first_change_of_port_and_probe_passes_the_preview(project: Project, shell: Shell) -> None:
    project.up("first", "server(namespace('guest'), port=8001, path='/')")
    [pod] = shell.ready_pods("guest", "server")
    assert [port["containerPort"] for port in pod["spec"]["containers"][0]["ports"]] == [8001]


@pytest.mark.long
def test_failed_rollout_is_reported_when_the_provider_misses_it(project: Project) -> None:
    """The condition is always true, so the provider returns early, as it does after reading a stale status."""
    annotations = {"pulumi.com/waitFor": "jsonpath={.metadata.name}", "pulumi.com/timeoutSeconds": "30"}
    crash = ["python", "-c", "import missing_module"]
    output = project.up("first", f"server(namespace('guest'), command={crash}, annotations={annotations})", fails=True)
    assert "The rollout of Deployment guest/server has failed" in output
    assert "No module named 'missing_module'" in output


@pytest.mark.long
def test_secret_kubeconfig_mapping_with_a_credential_plugin_is_read(
    project: Project, shell: Shell, tmp_path: Path
) -> None:
    """pulumi-eks returns such a mapping."""
    kubeconfig = json.loads(shell.kubectl("config", "view", "--minify", "--flatten", "--output=json"))
    shell.kubectl("create", "clusterrolebinding", "guest", "--clusterrole=view", "--serviceaccount=guest:default")
    status = {"token": shell.kubectl("create", "token", "default", "--namespace=guest").strip()}
    version = {"apiVersion": "client.authentication.k8s.io/v1beta1"}
    (tmp_path / "credential").write_text(json.dumps({**version, "kind": "ExecCredential", "status": status}))
    plugin = {"command": shutil.which("cat"), "args": [str(tmp_path / "credential")], "provideClusterInfo": True}
    kubeconfig["users"][0]["user"] = {"exec": version | plugin}
    program = f"namespace('scan', providers=[k8s.Provider('eks', kubeconfig=pulumi.Output.secret({kubeconfig!r}))])"
    try:
        output = project.up("second", program, "KUBECONFIG=/dev/null", fails=True)
    finally:
        shell.kubectl("delete", "clusterrolebinding", "guest")
    assert "Namespace scan belongs to the stack eco2/dev" in output
    assert status["token"] not in output


@pytest.mark.long
def test_own_resource_overwrites_an_object_only_on_request(project: Project, shell: Shell) -> None:
    shell.kubectl("create", "configmap", "prepared", "--namespace=guest")
    program = "k8s.core.v1.ConfigMap('map', metadata={'name': 'prepared', 'namespace': 'guest'})"
    assert "ConfigMap guest/prepared belongs to someone else" in project.up("second", program, fails=True)
    project.up("second", program, ADOPT)


@pytest.mark.long
def test_app_on_another_cluster_than_its_broker_is_refused(project: Project, tmp_path: Path) -> None:
    program = f"""
other = k8s.Provider("other", kubeconfig={str(tmp_path / "kubeconfig")!r})
options = pulumi.ResourceOptions(provider=other)
broker = RabbitMQ.existing("mq", namespace="mq", opts=pulumi.ResourceOptions(provider=k8s.Provider("lab")))
CeleryApp("blog", broker=broker, image="r.example/blog:1", app="blog:app", opts=options)
"""
    with second_cluster(tmp_path, "other"):
        assert "give both the same provider" in project.up("second", program, fails=True)


@pytest.mark.long
def test_second_eco2_stack_is_refused(stack: Stack, shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "Pulumi.yaml").write_text("name: eco2\nruntime: python\n")
    settings = Path(shutil.copy(stack.config_file, tmp_path / "Pulumi.again.yaml"))
    shell("pulumi", "stack", "init", "again", "--no-select", cwd=tmp_path)
    done = Stack(shell, "again", settings).pulumi("preview", check=False)
    shell("pulumi", "stack", "rm", "again", "--yes", cwd=tmp_path)
    assert done.returncode != 0
    assert "belongs to the stack eco2/dev, so the stack eco2/again cannot create it" in done.stdout + done.stderr
