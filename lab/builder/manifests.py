"""Renders the operators' manifests from their Go modules. The results equal the released files."""

import shutil
from dataclasses import dataclass
from pathlib import Path

from eco2._base.cache import Cache, content_hash
from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT, Checkout
from eco2._base.processes import run
from lab.builder.tools import CLOUDNATIVE_PG, CLOUDNATIVE_PG_BEFORE, KEDA, METRICS_SERVER, OPTIONAL

GATEWAY_API = "gateway-api"
SOURCES = {
    "cluster-operator": ("github.com/rabbitmq/cluster-operator/v2", "config/installation"),
    "messaging-topology-operator": ("github.com/rabbitmq/messaging-topology-operator", "config/installation"),
    TOPOLOGY_OPERATOR_NEXT: ("github.com/rabbitmq/messaging-topology-operator", "config/installation"),
    "prometheus-operator": ("github.com/prometheus-operator/prometheus-operator", "bundle.yaml"),
    CLOUDNATIVE_PG: ("github.com/cloudnative-pg/cloudnative-pg", "releases/cnpg-{version}.yaml"),
    CLOUDNATIVE_PG_BEFORE: ("github.com/cloudnative-pg/cloudnative-pg", "releases/cnpg-{version}.yaml"),
    KEDA: ("github.com/kedacore/keda/v2", "config/default"),
    METRICS_SERVER: ("sigs.k8s.io/metrics-server", "manifests/base"),
    GATEWAY_API: ("sigs.k8s.io/gateway-api", "config/crd"),
}
"""Each operator's Go module, and the path of its manifest file or kustomization folder."""


@dataclass(frozen=True)
class Manifests:
    """Renders manifests with kubectl and caches them."""

    cache: Cache
    checkout: Checkout
    kubectl: Path

    def rendered(self, operator: str) -> Path:
        """Return the file with an operator's objects."""
        name, path = SOURCES[operator]
        folder = (
            self.checkout.optional_tools / operator if operator in (*OPTIONAL, GATEWAY_API) else self.checkout.tools
        )
        key = content_hash(folder / "go.mod", folder / "go.sum", Path(__file__), path)

        def build(directory: Path) -> None:
            module, version = _module(folder, name)
            found = module / path.format(version=version.removeprefix("v"))
            manifest = directory / "manifest.yml"
            if found.is_dir():
                manifest.write_text(released(run([self.kubectl, "kustomize", found]), version))
            else:
                shutil.copyfile(found, manifest)

        return self.cache.ensure("manifests", f"{operator}-{key[:24]}", build) / "manifest.yml"


def released(kustomized: str, version: str) -> str:
    """Replace the tag ``latest`` with the version (such as ``v2.16.0``), as the operator's release does."""
    return kustomized.replace(":latest", f":{version.removeprefix('v')}")


def _module(folder: Path, module: str) -> tuple[Path, str]:
    """Return a module's source folder and version."""
    run(["go", "mod", "download", module], cwd=folder)
    directory, version = run(["go", "list", "-m", "-f", "{{.Dir}} {{.Version}}", module], cwd=folder).split()
    return Path(directory), version
