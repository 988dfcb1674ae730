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
    """The container images of brokers, stores and operators.

    Each image needs a tag other than ``latest``, or a digest. See docs/reference/versions.md for the tested versions.
    """

    rabbitmq: pulumi.Input[str] = ""
    """The RabbitMQ image. If empty, a new broker gets the newest release, and a deployed one keeps its series. Read
    docs/how-to/upgrade.md before you change it. Setting: ``eco2:rabbitmqImage``.
    """
    redis: pulumi.Input[str] = "redis:8.2.13"
    """The Redis image. Setting: ``eco2:redisImage``."""
    redis_exporter: pulumi.Input[str] = "oliver006/redis_exporter:v1.99.0"
    """The image of the Redis metrics exporter. Setting: ``eco2:redisExporterImage``."""
    cluster_operator: pulumi.Input[str] = ""
    """Overrides the image in the manifest of RabbitMQ's cluster operator. Setting: ``eco2:clusterOperatorImage``."""
    topology_operator: pulumi.Input[str] = ""
    """Overrides the image in the manifest of RabbitMQ's topology operator. Setting: ``eco2:topologyOperatorImage``."""
    prometheus: pulumi.Input[str] = "quay.io/prometheus/prometheus:v3.13.7"
    """The Prometheus image. Setting: ``eco2:prometheusImage``."""
    prometheus_operator: pulumi.Input[str] = ""
    """Overrides the image in the manifest of prometheus-operator. Setting: ``eco2:prometheusOperatorImage``."""
    config_reloader: pulumi.Input[str] = ""
    """Overrides the image of Prometheus' configuration reloader. Setting: ``eco2:prometheusConfigReloaderImage``."""
    alertmanager: pulumi.Input[str] = "quay.io/prometheus/alertmanager:v0.34.2"
    """The Alertmanager image. Setting: ``eco2:alertmanagerImage``."""
    postgres_cluster: pulumi.Input[str] = "ghcr.io/cloudnative-pg/postgresql:17.12-system-trixie"
    """A PostgreSQL image for CloudNativePG that includes Barman Cloud for backups. If the tag does not begin with a
    version, version 17 is assumed. Setting: ``eco2:postgresClusterImage``.
    """
    postgres_operator: pulumi.Input[str] = ""
    """Overrides the image in the manifest of CloudNativePG. Setting: ``eco2:postgresOperatorImage``."""
    nginx: pulumi.Input[str] = "nginx:1.30.9-alpine"
    """The nginx image that serves the ``static`` files of a ``Web``. Setting: ``eco2:nginxImage``."""
    pull_policy: pulumi.Input[str] = "Always"
    """The pull policy of every container: ``Always``, ``IfNotPresent`` or ``Never``. Setting: ``eco2:imagePullPolicy``.
    """

    def __post_init__(self) -> None:
        for image_field in fields(Images):
            check = one_of("Always", "IfNotPresent", "Never") if image_field.name == "pull_policy" else check_image
            check(f"images.{image_field.name}", getattr(self, image_field.name))


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Operators:
    """The manifests from which the RabbitMQ operators and CloudNativePG are installed.

    A manifest is a URL or a file, and is used only if it matches its SHA-256 checksum. A relative path starts at the
    project's root. With a default manifest, the checksum of an earlier default selects that earlier release.
    """

    cluster_manifest: str = DEFAULT_MANIFESTS["clusterOperatorManifest"].url
    """The manifest of RabbitMQ's cluster operator. Setting: ``eco2:clusterOperatorManifest``."""
    cluster_sha256: str = ""
    """The checksum of ``cluster_manifest``. Setting: ``eco2:clusterOperatorManifestSha256``."""
    topology_manifest: str = DEFAULT_MANIFESTS["topologyOperatorManifest"].url
    """The manifest of RabbitMQ's topology operator. Setting: ``eco2:topologyOperatorManifest``."""
    topology_sha256: str = ""
    """The checksum of ``topology_manifest``. Setting: ``eco2:topologyOperatorManifestSha256``."""
    topology_webhooks: bool = False
    """Installs the admission webhooks and certificates of both RabbitMQ operators. This requires cert-manager. Setting:
    ``eco2:topologyWebhooks``.
    """
    topology_version: str = ""
    """The version of a topology operator that is already installed, such as ``1.20.1``. If empty, a version before 1.20
    is assumed. From 1.20 on, Pulumi must generate the users' passwords. Setting: ``eco2:topologyOperatorVersion``.
    """
    postgres_manifest: str = DEFAULT_MANIFESTS["postgresOperatorManifest"].url
    """The manifest of CloudNativePG's operator. Setting: ``eco2:postgresOperatorManifest``."""
    postgres_sha256: str = ""
    """The checksum of ``postgres_manifest``. Setting: ``eco2:postgresOperatorManifestSha256``."""

    def __post_init__(self) -> None:
        check_version("operators.topology_version", self.topology_version)


def check_version(name: str, version: str) -> None:
    if version and not re.fullmatch(r"\d+\.\d+\.\d+", version):
        raise SettingsError(f"{name} must be a version such as 1.20.1, or empty (got {version!r}).")


@dataclass(frozen=True, kw_only=True)
class Storage:
    """The settings of volumes and of the pods that use them."""

    storage_class: pulumi.Input[str] = ""
    """The StorageClass of all volumes. If empty, the cluster's default class is used. You cannot change a volume's
    class later. Setting: ``eco2:storageClass``.
    """
    protect_data: bool = True
    """Makes Pulumi refuse to delete brokers, queues, exchanges, stores, volumes, generated secrets and their
    namespaces. Turn it off only for a disposable stack. Setting: ``eco2:protectData``.
    """
    priority_class: pulumi.Input[str] = ""
    """An existing PriorityClass for brokers, stores and monitoring. If empty, each component that creates a namespace
    also creates the class ``eco2-stores-NAMESPACE``, so that its pods can preempt stateless pods in the zone of their
    volumes. Setting: ``eco2:storePriorityClass``.
    """


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Cluster(Storage):
    """Describes the Kubernetes cluster to the components.

    The defaults fit a cluster with a default StorageClass, kube-dns and no Prometheus. To install operators, the
    components also need the checksums of the manifests.

    A component without ``cluster`` calls ``cluster_from_config()``, which reads each argument from the stack setting
    that its description names. It refuses the settings that only Eco²'s own stack reads, such as
    ``eco2:rabbitmqReplicas``.

    ``eco2 setup`` writes the checksums and the cluster's properties into the stack's file. ``python -m
    eco2.infra.manifests pin --stack dev`` writes only the checksums, and needs no cluster. Both run the program offline
    to learn which manifests it reads.
    """

    images: Images = field(default_factory=Images)
    """The images of brokers, stores and operators, and the pull policy of every container."""
    operators: Operators = field(default_factory=Operators)
    """The manifests from which the operators are installed."""
    node_domain: pulumi.Input[str] = ""
    """Dedicates nodes to the brokers. Brokers run on the nodes with the label and taint ``domain=VALUE``, and all other
    pods avoid those nodes. If empty, every pod can run on any node. Setting: ``eco2:rabbitmqNodeDomain``.
    """
    production: bool = False
    """Whether the stack serves real users. The components then warn about missing backups and alerts. They keep their
    sizes: the programs of ``eco2 init`` read this attribute to choose them. Setting: ``eco2:production``.
    """
    worker_surge: bool = True
    """An update stops an old worker only after its replacement is ready. Turn it off if the cluster has no room for an
    extra pod; a bad release then stops one worker of each set. Setting: ``eco2:workerSurge``.
    """
    dns: DnsServers = KUBE_DNS
    """The DNS servers that every pod may query. Settings: ``eco2:dnsPods``, ``eco2:dnsCidrs`` and ``eco2:dnsPorts``."""
    api_cidrs: InputList[str] = (ANYWHERE,)
    """The address ranges of the Kubernetes API servers and their Service. Operators, brokers and Prometheus may connect
    to them. Setting: ``eco2:kubernetesApiCidrs``.
    """
    api_ports: InputList[int] = (443, 6443)
    """The ports of the Kubernetes API servers and their Service. Setting: ``eco2:kubernetesApiPorts``."""
    webhook_namespace: pulumi.Input[str] = ""
    """The namespace of the proxy pods through which the API server calls admission webhooks. Leave it empty if the API
    server calls them directly. Setting: ``eco2:webhookNamespace``.
    """
    keda_namespace: pulumi.Input[str] = "keda"
    """The namespace of KEDA, which scales workers. The components do not install KEDA. Setting: ``eco2:kedaNamespace``.
    """
    prometheus_namespace: pulumi.Input[str] = ""
    """The namespace of a Prometheus that prometheus-operator runs. If empty, the components create no monitors, alerts
    or dashboards. Setting: ``eco2:prometheusNamespace``.
    """
    prometheus_release: pulumi.Input[str] = "prometheus"
    """The value of the ``release`` label by which that Prometheus selects monitors and alerts. Setting:
    ``eco2:prometheusRelease``.
    """
    runbooks: pulumi.Input[str] = "docs/runbooks.md"
    """The URL of the runbooks. Each alert links to it, with the alert's name as the anchor. Setting:
    ``eco2:alertRunbooks``.
    """
    prometheus_manifest: str = DEFAULT_MANIFESTS["prometheusOperatorManifest"].url
    """The URL or file of the prometheus-operator manifest that ``Monitoring`` installs. Setting:
    ``eco2:prometheusOperatorManifest``.
    """
    prometheus_sha256: str = ""
    """The checksum of ``prometheus_manifest``. Setting: ``eco2:prometheusOperatorManifestSha256``."""
    prometheus_version: str = ""
    """The version in ``images.prometheus``, which defaults to the one in its tag. The operator uses it to choose
    flags. Setting: ``eco2:prometheusVersion``.
    """
    alertmanager_version: str = ""
    """The version in ``images.alertmanager``, which defaults to the one in its tag. Setting:
    ``eco2:alertmanagerVersion``.
    """
    prometheus_operator: pulumi.Resource | None = None
    """The resource that monitors and alerts must wait for. ``Monitoring`` sets it."""

    def __post_init__(self) -> None:
        for argument in ("webhook_namespace", "keda_namespace", "prometheus_namespace"):
            if getattr(self, argument):
                check_name(argument, getattr(self, argument))
        check_cidrs("api_cidrs", self.api_cidrs)
        check_ports("api_ports", self.api_ports)
        for argument in ("prometheus_version", "alertmanager_version"):
            if not re.fullmatch(r"(\d+\.\d+\.\d+)?", getattr(self, argument)):
                raise SettingsError(f"{argument} must be like 3.5.0 (got {getattr(self, argument)!r}).")
