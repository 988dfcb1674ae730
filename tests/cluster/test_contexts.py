"""Plain Pulumi commands for a stack on the lab, while kubectl points at a second cluster with the same objects."""

import json
import os
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from eco2._base.paths import FOLDER
from lab.clients.shell import Shell
from tests.cluster.new_user import find_lab_image
from tests.cluster.second_cluster import second_cluster
from tests.common.clients import ROOT

pytestmark = pytest.mark.long

CONTEXT = "eco2-lab"
RENAME = "kubectl config rename-context YOUR_CONTEXT NAME"
PROGRAM = """
import pulumi
from eco2 import Redis

Redis("twin", memory=pulumi.Config().get("memory", "64Mi"))
"""
OBJECTS = "statefulsets,persistentvolumeclaims,secrets,configmaps,services,networkpolicies"
IMAGES = {"eco2:redisImage": "redis", "eco2:redisExporterImage": "redis-exporter"}


@dataclass(frozen=True)
class User:
    lab: Shell
    twin: Shell
    folder: Path

    def run(self, command: str, *clusters: Shell, fails: bool = False) -> str:
        """Runs a command with the kubeconfigs of these clusters. The first one supplies the current context."""
        variables = {
            "KUBECONFIG": os.pathsep.join(cluster.environment["KUBECONFIG"] for cluster in clusters),
            "PULUMI_BACKEND_URL": f"file://{self.folder}",
            FOLDER: str(self.folder),
            "PYTHONPATH": str(ROOT),
        }
        words = [sys.executable, "-m"] * command.startswith("eco2") + command.split()
        done = Shell(self.lab.environment | variables)(*words, "--stack=dev", cwd=self.folder, check=False)
        assert bool(done.returncode) == fails, done.stdout + done.stderr
        return done.stdout + done.stderr

    def read_twin(self) -> str:
        return self.twin.kubectl("get", f"namespaces,{OBJECTS}", "--all-namespaces", "--output=json")

    def read_memory(self) -> str:
        [server] = json.loads(self.lab.kubectl("get", "statefulsets", "--namespace=twin", "--output=json"))["items"]
        return str(server["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["memory"])


@pytest.fixture(scope="module")
def user(shell: Shell, tmp_path_factory: pytest.TempPathFactory) -> Iterator[User]:
    """Has deployed a stack that never ran setup. The second cluster's context has the same name as the lab's."""
    folder = tmp_path_factory.mktemp("twin")
    (folder / "__main__.py").write_text(PROGRAM)
    declared = yaml.safe_load((ROOT / "Pulumi.yaml").read_text())["config"]
    provider = {key: value for key, value in declared.items() if key.startswith("kubernetes:")}
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump({"name": "twin", "runtime": "python", "config": provider}))
    config = {key: find_lab_image(name) for key, name in IMAGES.items()} | {"eco2:imagePullPolicy": "Never"}
    (folder / "Pulumi.dev.yaml").write_text(yaml.safe_dump({"config": config}))
    with second_cluster(tmp_path_factory.mktemp("cluster"), CONTEXT) as twin:
        user = User(shell, twin, folder)
        user.run("pulumi stack init --no-select", shell)
        try:
            user.run("pulumi up --yes --skip-preview", shell)
            for objects in ("namespace twin", "statefulsets,persistentvolumeclaims,secrets --namespace=twin"):
                copies = shell.kubectl("get", *objects.split(), "--output=json")
                twin.kubectl("create", "--validate=false", "-f-", stdin=copies)
            yield user
        finally:
            shell.kubectl("delete", "namespace", "twin", "--ignore-not-found", "--wait=false")
            shell.kubectl("delete", "priorityclass", "eco2-stores-twin", "--ignore-not-found")


def test_cluster_with_the_same_names_is_refused(user: User) -> None:
    before = user.read_twin()
    user.run("pulumi config set memory 80Mi", user.lab)
    for command in ("pulumi preview", "pulumi up --yes --skip-preview", "eco2 setup --yes --force"):
        assert "deployed to another cluster" in user.run(command, user.twin, fails=True), command
    assert user.read_twin() == before
    user.run("pulumi config rm memory", user.lab)


def test_setup_ties_the_deployed_stack_without_changing_an_object(user: User) -> None:
    assert f"kubernetes:context: {CONTEXT}" in user.run("eco2 setup --yes --force", user.lab)
    steps = json.loads(user.run("pulumi preview --json", user.lab))["steps"]
    assert not [step["urn"] for step in steps if step["op"] != "same" and "pulumi:providers:" not in step["urn"]]
    assert "deployed to another cluster" in user.run("pulumi up --yes --skip-preview", user.twin, fails=True)


def test_kubeconfig_without_the_context_gets_instructions(user: User) -> None:
    rename = RENAME.replace("YOUR_CONTEXT", CONTEXT).replace("NAME", "prod")
    user.twin(*rename.split())
    for command in ("pulumi preview", "pulumi up --yes --skip-preview", "eco2 setup --yes", "eco2 doctor"):
        assert f"rename-context YOUR_CONTEXT {CONTEXT}" in user.run(command, user.twin, fails=True), command


def test_up_and_destroy_leave_the_current_cluster_untouched(user: User) -> None:
    before = user.read_twin()
    user.run("pulumi config set memory 80Mi", user.lab)

    user.run("pulumi up --yes --skip-preview", user.twin, user.lab)
    assert user.read_memory() == "80Mi"
    user.run("pulumi state unprotect --all --yes", user.twin, user.lab)
    user.run("pulumi destroy --yes --skip-preview", user.twin, user.lab)

    assert not user.lab.kubectl("get", "statefulsets", "--namespace=twin", "--output=name")
    assert user.read_twin() == before
