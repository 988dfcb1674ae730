"""Lists the operator releases that are or were the default, and where their manifests are published."""

from dataclasses import dataclass


@dataclass(frozen=True, kw_only=True)
class DefaultManifest:
    repository: str
    file: str
    version: str
    former_versions: tuple[str, ...] = ()
    """The defaults of earlier Eco² releases. Never remove one: stacks identify it only by its checksum."""

    @property
    def url(self) -> str:
        return self.url_of(self.version)

    def url_of(self, version: str) -> str:
        return f"https://github.com/{self.repository}/releases/download/v{version}/{self.file.format(version)}"


DEFAULT_MANIFESTS = {
    "clusterOperatorManifest": DefaultManifest(
        repository="rabbitmq/cluster-operator",
        file="cluster-operator.yml",
        version="2.16.0",
    ),
    "topologyOperatorManifest": DefaultManifest(
        repository="rabbitmq/messaging-topology-operator",
        file="messaging-topology-operator.yaml",
        version="1.16.0",
    ),
    "postgresOperatorManifest": DefaultManifest(
        repository="cloudnative-pg/cloudnative-pg",
        file="cnpg-{}.yaml",
        version="1.31.0",
        former_versions=("1.30.2",),
    ),
    "prometheusOperatorManifest": DefaultManifest(
        repository="prometheus-operator/prometheus-operator",
        file="bundle.yaml",
        version="0.94.2",
        former_versions=("0.85.0",),
    ),
}


def list_former_urls(location: str) -> list[str]:
    """Returns the earlier defaults of a default manifest. Any other location has none."""
    defaults = (default for default in DEFAULT_MANIFESTS.values() if default.url == location)
    return [default.url_of(version) for default in defaults for version in default.former_versions]


NEWEST_TOPOLOGY_OPERATOR = "1.20.1"
"""It cannot be the default: programs that call ``topology_operator_args`` do not pass its version to their users."""
