"""A small project that a user deploys by hand, with the operators' manifests at their real URLs."""

import shutil
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import yaml

from eco2._base.paths import FOLDER, TOPOLOGY_OPERATOR_NEXT, Checkout, read_environment
from eco2._project.project import create_project
from eco2._project.stack_file import CLUSTER, POSTGRES, TOPOLOGY
from infra.library.kubernetes.default_manifests import DEFAULT_MANIFESTS
from infra.library.kubernetes.manifests import Manifest, digest
from infra.library.kubernetes.releases import read_manifest_version
from lab.builder.substitutes import Substitutes
from lab.builder.tools import CLOUDNATIVE_PG, CLOUDNATIVE_PG_BEFORE
from lab.clients.shell import Shell
from lab.kubernetes.nodes import API_SERVICE_ADDRESS, NODE_RANGE
from tests.cluster.new_user import find_lab_image, run_lab
from tests.common.clients import ROOT

_PUBLISHED = {
    "cluster-operator": CLUSTER,
    "messaging-topology-operator": TOPOLOGY,
    TOPOLOGY_OPERATOR_NEXT: TOPOLOGY,
    CLOUDNATIVE_PG: POSTGRES,
    CLOUDNATIVE_PG_BEFORE: POSTGRES,
}
_SETTINGS = {
    "imagePullPolicy": "Never",
    "storageClass": "gp3",
    "rabbitmqNodeDomain": "data",
    "monitoringOperator": "false",
    "kubernetesApiCidrs": f"{NODE_RANGE},{API_SERVICE_ADDRESS}/32",
}


@dataclass(frozen=True)
class Project:
    shell: Shell
    base: Path

    @property
    def folder(self) -> Path:
        return self.base / "shop"

    def create(self, program: str, images: dict[str, str]) -> None:
        """Writes the project and creates its stack. ``images`` has the names of the lab's images, by setting."""
        create_project(Checkout(ROOT), self.folder, "queues")
        self._remove_app()
        (self.folder / "stacks" / "__main__.py").write_text(program)
        settings = _SETTINGS | {key: find_lab_image(name) for key, name in images.items()}
        config = {f"eco2:{key}": value for key, value in settings.items()}
        (self.folder / "Pulumi.dev.yaml").write_text(yaml.safe_dump({"config": config}))
        publish_manifests(self.base, _PUBLISHED)
        self.run("pulumi stack init dev")

    def run(self, command: str, release: Path = ROOT) -> str:
        """Runs a command with a release's code. As on a new CI runner, no manifest is cached."""
        shutil.rmtree(self.base / ".cache", ignore_errors=True)
        variables = {
            "HOME": str(self.base),
            "PYTHONPATH": f"{release}:{Path(__file__).with_name('github')}",
            "RELEASE_FILES": str(self.base / "github.com"),
            FOLDER: str(self.folder),
        }
        script = f'eco2() {{ {sys.executable} -m eco2 "$@"; }}; {command} 2>&1'
        shell = Shell({"PULUMI_HOME": str(Path.home() / ".pulumi"), **self.shell.environment, **variables})
        return shell("bash", "-c", script, stdin="", timeout_seconds=900, cwd=self.folder).stdout

    def _remove_app(self) -> None:
        """These programs run no app, so setup must not ask for the example's image."""
        (self.folder / "Dockerfile").unlink()
        shutil.rmtree(self.folder / "app")
        file = self.folder / "Pulumi.yaml"
        project = yaml.safe_load(file.read_text())
        del project["config"]["image"]
        file.write_text(yaml.safe_dump(project))


def publish_manifests(base: Path, keys: Mapping[str, str]) -> None:
    """Writes the manifests to their released paths below ``base``. ``keys`` has each one's setting, by its name."""
    for name, key in keys.items():
        source = Substitutes(Checkout(ROOT)).build_manifest(name)
        version = read_manifest_version(Manifest(key, str(source), digest(source.read_bytes())))
        file = base / DEFAULT_MANIFESTS[key].url_of(version).removeprefix("https://")
        file.parent.mkdir(parents=True)
        shutil.copyfile(source, file)


@contextmanager
def project_in_new_lab(base: Path, *options: str) -> Iterator[Project]:
    """Replaces the lab of the other tests with one that has no stack."""
    run_lab("down")
    try:
        run_lab("up", "--no-deploy", *options)
        yield Project(Shell(read_environment()), base)
    finally:
        run_lab("down")
