"""What the components have to know about the Kubernetes cluster that they are deployed to."""

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, fields
from ipaddress import ip_network
from typing import Any

import pulumi

from .checks import SettingsError, check_image, check_name, one_of
from .kubernetes.flows import ANYWHERE, KUBE_DNS, DnsServers

_RELEASES = "https://github.com/rabbitmq/{}/releases/download/{}"


@dataclass(frozen=True, kw_only=True)
class Images:
    """Each needs a tag other than ``latest``, or a digest."""

    rabbitmq: str = "rabbitmq:4.2.9-management"
    """Of the brokers. docs/how-to/upgrade.md says which versions brokers with data can move to."""
    redis: str = "redis:8.2.10"
    """Of Redis."""
    redis_exporter: str = "oliver006/redis_exporter:v1.69.0"
    """Of the exporter of Redis' metrics."""
    cluster_operator: str = ""
    """Of RabbitMQ's cluster operator. Empty: the one in its manifest."""
    topology_operator: str = ""
    """Of RabbitMQ's topology operator. Empty: the one in its manifest."""
    prometheus: str = "quay.io/prometheus/prometheus:v3.13.4"
    """Of Prometheus."""
    prometheus_operator: str = ""
    """Of prometheus-operator. Empty: the one in its manifest."""
    config_reloader: str = ""
    """Of what reloads Prometheus' configuration. Empty: the one in the operator's manifest."""
    alertmanager: str = "quay.io/prometheus/alertmanager:v0.28.1"
    """Of Alertmanager."""
    postgres_cluster: str = "ghcr.io/cloudnative-pg/postgresql:17.12-system-trixie"
    """Of PostgreSQL for CloudNativePG, with Barman Cloud for backups. A tag that begins with no version means 17."""
    postgres_operator: str = ""
    """Of CloudNativePG's operator. Empty: the one in its manifest."""
    pull_policy: str = "Always"
    """``Always``, ``IfNotPresent`` or ``Never``, for every container."""

    def __post_init__(self) -> None:
        for one in fields(Images):
            check = one_of("Always", "IfNotPresent", "Never") if one.name == "pull_policy" else check_image
            check(f"images.{one.name}", getattr(self, one.name))


@dataclass(frozen=True, kw_only=True)
class Operators:
    """The manifests of RabbitMQ's two operators, and of CloudNativePG's. Each is used only if it has its checksum."""

    cluster_manifest: str = _RELEASES.format("cluster-operator", "v2.16.0/cluster-operator.yml")
    """URL or file of the cluster operator's manifest. A relative file starts at the project's root."""
    cluster_sha256: str = ""
    """Checksum of that manifest."""
    topology_manifest: str = _RELEASES.format("messaging-topology-operator", "v1.16.0/messaging-topology-operator.yaml")
    """URL or file of the topology operator's manifest."""
    topology_sha256: str = ""
    """Checksum of that manifest."""
    topology_webhooks: bool = False
    """Keeps the admission webhooks and certificates in the manifests of RabbitMQ's operators. Needs cert-manager."""
    topology_version: str = ""
    """Version of a topology operator that the broker does not install, such as ``1.20.1``. Empty: older than 1.20."""
    postgres_manifest: str = (
        "https://github.com/cloudnative-pg/cloudnative-pg/releases/download/v1.30.2/cnpg-1.30.2.yaml"
    )
    """URL or file of the manifest of CloudNativePG's operator."""
    postgres_sha256: str = ""
    """Checksum of that manifest."""

    def __post_init__(self) -> None:
        _check_version("operators.topology_version", self.topology_version)


def _check_version(name: str, version: str) -> None:
    if version and not re.fullmatch(r"\d+\.\d+\.\d+", version):
        raise SettingsError(f"{name} must be a version such as 1.20.1, or empty (got {version!r}).")


@dataclass(frozen=True, kw_only=True)
class Storage:
    """Where data are kept."""

    storage_class: str = ""
    """StorageClass of all volumes. Empty: the cluster's default. A volume's class cannot be changed later."""
    protect_data: bool = False
    """Pulumi refuses to delete namespaces, brokers, vhosts, queues and stores."""
    priority_class: str = ""
    """An existing PriorityClass for brokers, stores and monitoring. Empty: a component that creates its namespace also
    creates a class."""


@dataclass(frozen=True, kw_only=True)
class Cluster(Storage):
    """The defaults fit a cluster with a default StorageClass, kube-dns, and no Prometheus."""

    images: Images = field(default_factory=Images)
    """The images of brokers, stores and operators, and the pull policy of every container."""
    operators: Operators = field(default_factory=Operators)
    """The manifests from which RabbitMQ's operators are installed."""
    node_domain: str = ""
    """Brokers run on the nodes that are labelled and tainted ``domain=<this>``, and everything else on the others.
    Empty: every pod may run on any node."""
    dns: DnsServers = KUBE_DNS
    """The DNS servers, which every pod may ask."""
    api_cidrs: tuple[str, ...] = (ANYWHERE,)
    """Address ranges of the Kubernetes API servers and of their Service, which operators and brokers call."""
    api_ports: tuple[int, ...] = (443, 6443)
    """Ports of the Kubernetes API's Service and of its servers."""
    webhook_namespace: str = ""
    """Namespace of the pods through which the Kubernetes API calls webhooks. Empty: it calls them itself."""
    keda_namespace: str = "keda"
    """Namespace of KEDA, which scales workers by the length of their queues."""
    prometheus_namespace: str = ""
    """Namespace of a Prometheus of prometheus-operator. Empty: there is none, and no monitors, alerts or dashboards are
    declared."""
    prometheus_release: str = "prometheus"
    """Value of the label ``release``, by which that Prometheus selects monitors and alerts."""
    runbooks: str = "docs/runbooks.md"
    """URL of the runbooks, to which each alert adds its name as an anchor."""
    prometheus_manifest: str = (
        "https://github.com/prometheus-operator/prometheus-operator/releases/download/v0.85.0/bundle.yaml"
    )
    """URL or file of prometheus-operator's manifest, for a program that installs it."""
    prometheus_sha256: str = ""
    """Checksum of that manifest."""
    prometheus_version: str = "3.13.4"
    """Version of Prometheus in ``images.prometheus``, by which the operator chooses its flags."""
    alertmanager_version: str = "0.28.1"
    """Version of Alertmanager in ``images.alertmanager``."""
    prometheus_operator: pulumi.Resource | None = None
    """What monitors and alerts have to wait for, if the same program installs prometheus-operator."""

    def __post_init__(self) -> None:
        for argument in ("webhook_namespace", "keda_namespace", "prometheus_namespace"):
            if getattr(self, argument):
                check_name(argument, getattr(self, argument))
        if not _are(ip_network, self.api_cidrs):
            raise SettingsError(f"api_cidrs must be a list of ranges such as 10.0.0.0/8 (got {self.api_cidrs!r}).")
        if not _are(range(1, 65536).index, self.api_ports):
            raise SettingsError(f"api_ports must be a list of numbers from 1 to 65535 (got {self.api_ports!r}).")
        for argument in ("prometheus_version", "alertmanager_version"):
            if not re.fullmatch(r"\d+\.\d+\.\d+", getattr(self, argument)):
                raise SettingsError(f"{argument} must be like 3.5.0 (got {getattr(self, argument)!r}).")


def _are(parse: Callable[[Any], object], values: Iterable[object]) -> bool:
    """Whether there are values, and ``parse`` takes each. A NetworkPolicy would read an empty list as all."""
    try:
        return bool([parse(value) for value in values])
    except (TypeError, ValueError):
        return False
