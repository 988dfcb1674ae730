"""What the components have to know about the Kubernetes cluster that they are deployed to."""

import re
from dataclasses import dataclass, field, fields

import pulumi

from ..engine.checks import check_cidrs, check_image, check_name, check_ports, one_of
from ..engine.errors import SettingsError
from ..engine.inputs import InputList, accepts_inputs
from .default_manifests import DEFAULT_MANIFESTS
from .flows import ANYWHERE, KUBE_DNS, DnsServers


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Images:
    """The images of brokers, stores and operators. Each needs a digest, or a tag other than ``latest``.

    An empty image of an operator or the reloader means the one in its manifest. See docs/reference/versions.md.
    """

    rabbitmq: pulumi.Input[str] = ""
    """If empty, a new broker gets the newest release, and a deployed one keeps its series. See docs/how-to/upgrade.md.
    Setting: ``eco2:rabbitmqImage``.
    """
    redis: pulumi.Input[str] = "redis:8.2.13"
    """The Redis image. Setting: ``eco2:redisImage``."""
    redis_exporter: pulumi.Input[str] = "oliver006/redis_exporter:v1.99.0"
    """Redis' metrics exporter. Setting: ``eco2:redisExporterImage``."""
    cluster_operator: pulumi.Input[str] = ""
    """RabbitMQ's cluster operator. Setting: ``eco2:clusterOperatorImage``."""
    topology_operator: pulumi.Input[str] = ""
    """RabbitMQ's topology operator. Setting: ``eco2:topologyOperatorImage``."""
    prometheus: pulumi.Input[str] = "quay.io/prometheus/prometheus:v3.13.7"
    """The Prometheus image. Setting: ``eco2:prometheusImage``."""
    prometheus_operator: pulumi.Input[str] = ""
    """Prometheus' operator. Setting: ``eco2:prometheusOperatorImage``."""
    config_reloader: pulumi.Input[str] = ""
    """Prometheus' configuration reloader. Setting: ``eco2:prometheusConfigReloaderImage``."""
    alertmanager: pulumi.Input[str] = "quay.io/prometheus/alertmanager:v0.34.2"
    """The Alertmanager image. Setting: ``eco2:alertmanagerImage``."""
    postgres_cluster: pulumi.Input[str] = "ghcr.io/cloudnative-pg/postgresql:17.12-system-trixie"
    """An image for CloudNativePG, with Barman Cloud. Setting: ``eco2:postgresClusterImage``."""
    postgres_operator: pulumi.Input[str] = ""
    """CloudNativePG's operator. Setting: ``eco2:postgresOperatorImage``."""
    nginx: pulumi.Input[str] = "nginx:1.30.9-alpine"
    """Serves ``static`` files. Setting: ``eco2:nginxImage``."""
    pull_policy: pulumi.Input[str] = "Always"
    """Applies to every container. Setting: ``eco2:imagePullPolicy``."""

    def __post_init__(self) -> None:
        for image_field in fields(Images):
            check = one_of("Always", "IfNotPresent", "Never") if image_field.name == "pull_policy" else check_image
            check(f"images.{image_field.name}", getattr(self, image_field.name))


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Operators:
    """The manifests from which operators are installed, with their SHA-256 checksums.

    A manifest is a URL, or a path from the project's root. With a default manifest, the checksum of an earlier default
    selects that earlier release.
    """

    cluster_manifest: str = DEFAULT_MANIFESTS["clusterOperatorManifest"].url
    """RabbitMQ's cluster operator. Setting: ``eco2:clusterOperatorManifest``."""
    cluster_sha256: str = ""
    """Its checksum. Setting: ``eco2:clusterOperatorManifestSha256``."""
    topology_manifest: str = DEFAULT_MANIFESTS["topologyOperatorManifest"].url
    """RabbitMQ's topology operator. Setting: ``eco2:topologyOperatorManifest``."""
    topology_sha256: str = ""
    """Its checksum. Setting: ``eco2:topologyOperatorManifestSha256``."""
    topology_webhooks: bool = False
    """Installs the RabbitMQ operators' webhooks, which need cert-manager. Setting: ``eco2:topologyWebhooks``."""
    topology_version: str = ""
    """The version of an already installed operator. Empty means older than 1.20. Setting:
    ``eco2:topologyOperatorVersion``.
    """
    postgres_manifest: str = DEFAULT_MANIFESTS["postgresOperatorManifest"].url
    """CloudNativePG's operator. Setting: ``eco2:postgresOperatorManifest``."""
    postgres_sha256: str = ""
    """Its checksum. Setting: ``eco2:postgresOperatorManifestSha256``."""

    def __post_init__(self) -> None:
        check_version("operators.topology_version", self.topology_version)


def check_version(name: str, version: str) -> None:
    if version and not re.fullmatch(r"\d+\.\d+\.\d+", version):
        raise SettingsError(f"{name} must be a version such as 1.20.1, or empty (got {version!r}).")


@dataclass(frozen=True, kw_only=True)
class Storage:
    """The settings of volumes and of the pods that use them."""

    storage_class: pulumi.Input[str] = ""
    """The StorageClass of all volumes. Defaults to the cluster's. Setting: ``eco2:storageClass``."""
    protect_data: bool = True
    """Makes Pulumi refuse to delete resources that hold data. Setting: ``eco2:protectData``."""
    priority_class: pulumi.Input[str] = ""
    """An existing PriorityClass for brokers, stores and monitoring. By default, the components create
    ``eco2-stores-NAMESPACE``. Setting: ``eco2:storePriorityClass``.
    """


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Cluster(Storage):
    """Describes the Kubernetes cluster to the components. See docs/reference/settings.md for details of each setting.

    To install operators, the components need the checksums of their manifests. ``eco2 setup`` writes these into the
    stack's file. So does ``python -m eco2.infra.manifests pin --stack dev``, which needs no cluster.
    """

    images: Images = field(default_factory=Images)
    """The container images."""
    operators: Operators = field(default_factory=Operators)
    """The operators' manifests."""
    node_domain: pulumi.Input[str] = ""
    """Dedicates the nodes with the label and taint ``domain=VALUE`` to the brokers. Setting:
    ``eco2:rabbitmqNodeDomain``.
    """
    production: bool = False
    """Makes the components warn about missing backups and alerts. It changes no size. Setting: ``eco2:production``."""
    worker_surge: bool = True
    """Stops an old worker only after its replacement is ready. Setting: ``eco2:workerSurge``."""
    dns: DnsServers = KUBE_DNS
    """The DNS servers that every pod may query. Settings: ``eco2:dnsPods``, ``eco2:dnsCidrs`` and ``eco2:dnsPorts``."""
    api_cidrs: InputList[str] = (ANYWHERE,)
    """The addresses of the Kubernetes API. Setting: ``eco2:kubernetesApiCidrs``."""
    api_ports: InputList[int] = (443, 6443)
    """The ports of the Kubernetes API. Setting: ``eco2:kubernetesApiPorts``."""
    webhook_namespace: pulumi.Input[str] = ""
    """The namespace of the API server's proxy for webhooks, if it has one. Setting: ``eco2:webhookNamespace``."""
    keda_namespace: pulumi.Input[str] = "keda"
    """Where you have installed KEDA. Setting: ``eco2:kedaNamespace``."""
    prometheus_namespace: pulumi.Input[str] = ""
    """Where Prometheus runs. If empty, nothing is monitored. Setting: ``eco2:prometheusNamespace``."""
    prometheus_release: pulumi.Input[str] = "prometheus"
    """The ``release`` label that Prometheus selects. Setting: ``eco2:prometheusRelease``."""
    runbooks: pulumi.Input[str] = "docs/runbooks.md"
    """The URL that alerts link to. Setting: ``eco2:alertRunbooks``."""
    prometheus_manifest: str = DEFAULT_MANIFESTS["prometheusOperatorManifest"].url
    """The manifest that ``Monitoring`` installs. Setting: ``eco2:prometheusOperatorManifest``."""
    prometheus_sha256: str = ""
    """Its checksum. Setting: ``eco2:prometheusOperatorManifestSha256``."""
    prometheus_version: str = ""
    """Defaults to the image's tag. Setting: ``eco2:prometheusVersion``."""
    alertmanager_version: str = ""
    """Defaults to the image's tag. Setting: ``eco2:alertmanagerVersion``."""
    prometheus_operator: pulumi.Resource | None = None
    """What monitors and alerts wait for. ``Monitoring`` sets it."""

    def __post_init__(self) -> None:
        for argument in ("webhook_namespace", "keda_namespace", "prometheus_namespace"):
            if getattr(self, argument):
                check_name(argument, getattr(self, argument))
        check_cidrs("api_cidrs", self.api_cidrs)
        check_ports("api_ports", self.api_ports)
        for argument in ("prometheus_version", "alertmanager_version"):
            if not re.fullmatch(r"(\d+\.\d+\.\d+)?", getattr(self, argument)):
                raise SettingsError(f"{argument} must be like 3.5.0 (got {getattr(self, argument)!r}).")
