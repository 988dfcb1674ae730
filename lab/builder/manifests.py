"""The operators' manifests, from the sources of their own modules: equal to the released files, without a download."""

import shutil
from dataclasses import dataclass
from pathlib import Path

from lab.builder.cache import Cache, content_hash
from lab.builder.tools import CLOUDNATIVE_PG, KEDA, METRICS_SERVER, OPTIONAL
from lab.commands import run
from lab.layout import TOPOLOGY_OPERATOR_NEXT, Checkout

SOURCES = {
    "cluster-operator": ("github.com/rabbitmq/cluster-operator/v2", "config/installation"),
    "messaging-topology-operator": ("github.com/rabbitmq/messaging-topology-operator", "config/installation"),
    TOPOLOGY_OPERATOR_NEXT: ("github.com/rabbitmq/messaging-topology-operator", "config/installation"),
    "prometheus-operator": ("github.com/prometheus-operator/prometheus-operator", "bundle.yaml"),
    CLOUDNATIVE_PG: ("github.com/cloudnative-pg/cloudnative-pg", "releases/cnpg-{version}.yaml"),
    KEDA: ("github.com/kedacore/keda/v2", "config/default"),
    METRICS_SERVER: ("sigs.k8s.io/metrics-server", "manifests/base"),
}
"""By operator a Go module, and where in it the manifest is: a file, or the folder of a kustomization."""


@dataclass(frozen=True)
class Manifests:
    """Renders manifests with kubectl and keeps them by content."""

    cache: Cache
    checkout: Checkout
    kubectl: Path

    def rendered(self, operator: str) -> Path:
        """The file with an operator's objects."""
        name, path = SOURCES[operator]
        folder = self.checkout.optional_tools / operator if operator in OPTIONAL else self.checkout.tools
        key = content_hash(folder / "go.mod", folder / "go.sum", Path(__file__), path)

        def build(directory: Path) -> None:
            module, version = _module(folder, name)
            found, manifest = module / path.format(version=version.removeprefix("v")), directory / "manifest.yml"
            if found.is_dir():
                manifest.write_text(released(run([self.kubectl, "kustomize", found]), version))
            else:
                shutil.copyfile(found, manifest)

        return self.cache.ensure("manifests", f"{operator}-{key[:24]}", build) / "manifest.yml"


def released(kustomized: str, version: str) -> str:
    """A kustomization names the latest image; its release (``v2.16.0``) puts the release's own tag there."""
    return kustomized.replace(":latest", f":{version.removeprefix('v')}")


def _module(folder: Path, module: str) -> tuple[Path, str]:
    """Where a module's sources are, and its version."""
    run(["go", "mod", "download", module], cwd=folder)
    directory, version = run(["go", "list", "-m", "-f", "{{.Dir}} {{.Version}}", module], cwd=folder).split()
    return Path(directory), version
