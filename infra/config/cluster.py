"""Settings of the Kubernetes cluster and RabbitMQ, and the function that builds a ``Cluster`` from them."""

from dataclasses import dataclass, fields
from typing import Annotated, Any, cast

import pulumi

from ..library.engine.checks import check_certificates, check_image, check_name, one_of
from ..library.engine.errors import SettingsError
from ..library.kubernetes import cluster
from ..library.kubernetes.flows import KUBE_DNS, Addresses, DnsServers, Pods
from ..library.kubernetes.live_checks import check_whole_stack
from ..library.protection.lifting import allow_unprotecting_whole_stack
from ..library.rabbitmq.cluster import BrokerSettings
from ..library.rabbitmq.flows import OPERATORS_NAMESPACE
from .alerting import AlertingSettings
from .availability import AvailabilitySettings
from .keys import Group, Key, value
from .monitoring import AlertThresholdSettings, MonitoringSettings
from .network import NetworkSettings, cidrs, labelled_pods, port_numbers
from .resources import Component
from .unread_settings import refuse_unread_settings

CONFIG_NAMESPACE = "eco2"
REQUIRED = "required"
_OWN = "own"
_SHARED = "shared"
_EXISTING = "existing"


@dataclass(frozen=True, kw_only=True)
class ImageSettings(Group, cluster.Images):
    app: Annotated[str, Key("appImage", check_image)]
    rabbitmq: Annotated[str, Key("rabbitmqImage", check_image)]
    redis: Annotated[str, Key("redisImage", check_image)]
    postgres: Annotated[str, Key("postgresImage", check_image)]
    digests: Annotated[str, Key("imageDigests", one_of(REQUIRED, "optional"))]
    pull_policy: Annotated[str, Key("imagePullPolicy", one_of("Always", "IfNotPresent", "Never"))]
    cluster_operator: Annotated[str, Key("clusterOperatorImage", check_image)]
    topology_operator: Annotated[str, Key("topologyOperatorImage", check_image)]
    prometheus: Annotated[str, Key("prometheusImage", check_image)]
    prometheus_operator: Annotated[str, Key("prometheusOperatorImage", check_image)]
    config_reloader: Annotated[str, Key("prometheusConfigReloaderImage", check_image)]
    redis_exporter: Annotated[str, Key("redisExporterImage", check_image)]
    postgres_exporter: Annotated[str, Key("postgresExporterImage", check_image)]
    alertmanager: Annotated[str, Key("alertmanagerImage", check_image)] = cast(str, cluster.Images.alertmanager)
    postgres_cluster: Annotated[str, Key("postgresClusterImage", check_image)] = cast(
        str, cluster.Images.postgres_cluster
    )
    postgres_operator: Annotated[str, Key("postgresOperatorImage", check_image)] = ""
    nginx: Annotated[str, Key("nginxImage", check_image)] = cast(str, cluster.Images.nginx)
    gateway: Annotated[str, Key("gatewayImage", check_image)] = ""
    kafka_connect: Annotated[str, Key("kafkaConnectImage", check_image)] = ""
    model: Annotated[str, Key("modelImage", check_image)] = ""

    def by_key(self) -> dict[str, str]:
        images = {key.name: getattr(self, name) for name, (_, key) in self.keys().items()}
        return {name: image for name, image in sorted(images.items()) if name.endswith("Image")}


@dataclass(frozen=True, kw_only=True)
class OperatorSettings(Group, cluster.Operators):
    cluster_manifest: Annotated[str, Key("clusterOperatorManifest")]
    cluster_sha256: Annotated[str, Key("clusterOperatorManifestSha256")]
    topology_manifest: Annotated[str, Key("topologyOperatorManifest")]
    topology_sha256: Annotated[str, Key("topologyOperatorManifestSha256")]
    topology_webhooks: Annotated[bool, Key("topologyWebhooks")]
    topology_version: Annotated[str, Key("topologyOperatorVersion", cluster.check_version)] = ""
    postgres_manifest: Annotated[str, Key("postgresOperatorManifest")] = cluster.Operators.postgres_manifest
    postgres_sha256: Annotated[str, Key("postgresOperatorManifestSha256")] = ""


@dataclass(frozen=True, kw_only=True)
class StorageSettings(Group, cluster.Storage):
    storage_class: Annotated[str, Key("storageClass")]
    protect_data: Annotated[bool, Key("protectData")]
    priority_class: Annotated[str, Key("storePriorityClass")] = ""
    unprotect: Annotated[str, Key("unprotect")] = ""
    """The library reads this setting itself, because it applies to components with any ``cluster``."""


@dataclass(frozen=True, kw_only=True)
class RabbitmqSettings(Component, BrokerSettings):
    component = "rabbitmq"
    node_domain: Annotated[str, Key("rabbitmqNodeDomain")]
    replicas: Annotated[int, Key("rabbitmqReplicas")]
    storage: Annotated[str, Key("rabbitmqStorage")]
    delay_start_seconds: Annotated[int, Key("rabbitmqDelayStartSeconds")]
    termination_grace_seconds: Annotated[int, Key("rabbitmqTerminationGraceSeconds")]
    tls_secret: Annotated[str, Key("rabbitmqTlsSecret")]
    tls_ca: Annotated[str, Key("rabbitmqTlsCa")]
    operators: Annotated[str, Key("rabbitmqOperators", one_of(_OWN, _SHARED, _EXISTING))] = _OWN
    operators_namespace: Annotated[str, Key("rabbitmqOperatorsNamespace", check_name)] = OPERATORS_NAMESPACE
    existing: Annotated[str, Key("rabbitmqExisting")] = ""
    existing_namespace: Annotated[str, Key("rabbitmqExistingNamespace")] = ""
    existing_has_policies: Annotated[bool, Key("rabbitmqExistingNetworkPolicies")] = False

    def __post_init__(self) -> None:
        super().__post_init__()
        BrokerSettings.__post_init__(self)
        if self.existing or self.existing_namespace:
            check_name("rabbitmqExisting", self.existing)
            check_name("rabbitmqExistingNamespace", self.existing_namespace)
        if self.own_operators and self.operators_namespace != OPERATORS_NAMESPACE:
            raise SettingsError(
                "rabbitmqOperatorsNamespace needs rabbitmqOperators existing: the manifests install the operators in "
                f"{OPERATORS_NAMESPACE}."
            )

    @property
    def own_operators(self) -> bool:
        """Whether the stack installs the operators. An existing broker already has them."""
        return self.operators != _EXISTING and not self.existing

    @property
    def shares_operators(self) -> bool:
        return self.own_operators and self.operators == _SHARED

    def _check_tls(self) -> None:
        """Validates the TLS settings. The owner of an existing broker manages its certificate."""
        if not self.existing:
            super()._check_tls()
        elif self.tls_secret:
            raise SettingsError("rabbitmqTlsSecret cannot be used with rabbitmqExisting: set only rabbitmqTlsCa.")
        elif self.tls_ca:
            check_certificates("rabbitmqTlsCa", self.tls_ca)

    def _display_name(self, field: str) -> str:
        return "rabbitmqResources.memoryLimit" if field == "memory_limit" else self.keys()[field][1].name


_Keys = dict[str, tuple[type, Key]]
"""Settings, by the name of the argument that gets their value."""


def _select_keys(group: type[Group], *same: str, **renamed: str) -> _Keys:
    keys = group.keys()
    return {argument: keys[field] for argument, field in ({name: name for name in same} | renamed).items()}


def _list_field_names(arguments: type) -> list[str]:
    return [field.name for field in fields(arguments)]


_IMAGE_KEYS = _select_keys(ImageSettings, *_list_field_names(cluster.Images))
_OPERATOR_KEYS = _select_keys(OperatorSettings, *_list_field_names(cluster.Operators))
_DNS_KEYS = _select_keys(NetworkSettings, "dns_pods", "dns_cidrs", "dns_ports")
_CLUSTER_KEYS = {
    **_select_keys(NetworkSettings, api_cidrs="kubernetes_api_cidrs", api_ports="kubernetes_api_ports"),
    **_select_keys(StorageSettings, *_list_field_names(cluster.Storage)),
    **_select_keys(RabbitmqSettings, "node_domain"),
    **_select_keys(AvailabilitySettings, "production", "worker_surge"),
    **_select_keys(NetworkSettings, "webhook_namespace", "keda_namespace", "prometheus_namespace"),
    **_select_keys(MonitoringSettings, prometheus_manifest="manifest", prometheus_sha256="sha256"),
    **_select_keys(MonitoringSettings, prometheus_release="release", prometheus_version="version"),
    **_select_keys(AlertThresholdSettings, "runbooks"),
    **_select_keys(AlertingSettings, alertmanager_version="version"),
}
_OTHER_SETTINGS = ("appImage", "imageDigests", "unprotect")
"""The `eco2` commands or the components themselves read these settings."""
LIBRARY_SETTINGS = frozenset(
    key.name for keys in (_IMAGE_KEYS, _OPERATOR_KEYS, _DNS_KEYS, _CLUSTER_KEYS) for _, key in keys.values()
).union(_OTHER_SETTINGS)
"""The settings that have an effect in a program of the user's own."""


def cluster_from_config() -> cluster.Cluster:
    """Returns the ``Cluster`` that the stack's ``eco2:`` settings describe. Components without ``cluster`` call it.

    It works in a project of any name. A setting that the project omits keeps the default of ``Cluster``. Raises
    ``SettingsError`` for an invalid or unknown setting, and for one that only Eco²'s own stack reads. Your program can
    read any ``eco2:`` setting itself, if its code has the name in quotes, as in ``config.get("backupUrl")``.
    """
    check_whole_stack()
    allow_unprotecting_whole_stack()
    refuse_unread_settings(LIBRARY_SETTINGS)
    values = _read_values(_CLUSTER_KEYS)
    if "api_cidrs" in values:
        values["api_cidrs"] = cidrs("kubernetesApiCidrs", values["api_cidrs"])
    if "api_ports" in values:
        values["api_ports"] = port_numbers("kubernetesApiPorts", values["api_ports"])
    return cluster.Cluster(
        images=cluster.Images(**_read_values(_IMAGE_KEYS)),
        operators=cluster.Operators(**_read_values(_OPERATOR_KEYS)),
        dns=parse_dns_servers(**_read_values(_DNS_KEYS)),
        **values,
    )


def _read_values(keys: _Keys) -> dict[str, Any]:
    """Returns the validated values of the settings that the project sets, keyed by argument name."""
    config = pulumi.Config(CONFIG_NAMESPACE)
    values = {}
    for argument, (type_, key) in keys.items():
        if config.get(key.name) is not None:
            values[argument] = value(config, type_, key)
            key.check(key.name, values[argument])
    return values


def parse_dns_servers(dns_pods: str = "", dns_cidrs: str = "", dns_ports: str = "") -> DnsServers:
    labelled = labelled_pods("dnsPods", dns_pods) if dns_pods else ()
    pods = [Pods(namespace, text, ((label, text),)) for namespace, label, text in labelled] or KUBE_DNS.peers
    outside = [Addresses(cidrs("dnsCidrs", dns_cidrs))] if dns_cidrs else []
    return DnsServers((*pods, *outside), port_numbers("dnsPorts", dns_ports) if dns_ports else KUBE_DNS.ports)
