"""Builds a ``Cluster`` from the stack's settings."""

from dataclasses import dataclass
from typing import Annotated, Any

import pulumi

from ..engine.checks import check_image, one_of
from ..kubernetes import cluster
from ..kubernetes.live_checks import check_whole_stack
from ..protection.lifting import allow_unprotecting_whole_stack
from .addresses import cidrs, parse_dns_servers, port_numbers
from .keys import CONFIG_NAMESPACE, Group, Key, value
from .unread_settings import refuse_unread_settings


@dataclass(frozen=True, kw_only=True)
class LibraryImageSettings(Group, cluster.Images):
    rabbitmq: Annotated[str, Key("rabbitmqImage", check_image)]
    redis: Annotated[str, Key("redisImage", check_image)]
    redis_exporter: Annotated[str, Key("redisExporterImage", check_image)]
    cluster_operator: Annotated[str, Key("clusterOperatorImage", check_image)]
    topology_operator: Annotated[str, Key("topologyOperatorImage", check_image)]
    prometheus: Annotated[str, Key("prometheusImage", check_image)]
    prometheus_operator: Annotated[str, Key("prometheusOperatorImage", check_image)]
    config_reloader: Annotated[str, Key("prometheusConfigReloaderImage", check_image)]
    alertmanager: Annotated[str, Key("alertmanagerImage", check_image)]
    postgres_cluster: Annotated[str, Key("postgresClusterImage", check_image)]
    postgres_operator: Annotated[str, Key("postgresOperatorImage", check_image)]
    nginx: Annotated[str, Key("nginxImage", check_image)]
    pull_policy: Annotated[str, Key("imagePullPolicy", one_of("Always", "IfNotPresent", "Never"))]


@dataclass(frozen=True, kw_only=True)
class OperatorSettings(Group, cluster.Operators):
    cluster_manifest: Annotated[str, Key("clusterOperatorManifest")]
    cluster_sha256: Annotated[str, Key("clusterOperatorManifestSha256")]
    topology_manifest: Annotated[str, Key("topologyOperatorManifest")]
    topology_sha256: Annotated[str, Key("topologyOperatorManifestSha256")]
    topology_webhooks: Annotated[bool, Key("topologyWebhooks")]
    topology_version: Annotated[str, Key("topologyOperatorVersion", cluster.check_version)]
    postgres_manifest: Annotated[str, Key("postgresOperatorManifest")]
    postgres_sha256: Annotated[str, Key("postgresOperatorManifestSha256")]


@dataclass(frozen=True, kw_only=True)
class StorageSettings(Group, cluster.Storage):
    storage_class: Annotated[str, Key("storageClass")]
    protect_data: Annotated[bool, Key("protectData")]
    priority_class: Annotated[str, Key("storePriorityClass")]
    unprotect: Annotated[str, Key("unprotect")]
    """The components read this setting themselves, because it applies with any ``cluster``."""


_Keys = dict[str, tuple[type, Key]]
"""Settings, by the name of the argument that gets their value."""

_DNS_KEYS: _Keys = {
    "dns_pods": (str, Key("dnsPods")),
    "dns_cidrs": (str, Key("dnsCidrs")),
    "dns_ports": (str, Key("dnsPorts")),
}
_CLUSTER_KEYS: _Keys = {
    **{argument: key for argument, key in StorageSettings.keys().items() if argument != "unprotect"},
    "node_domain": (str, Key("rabbitmqNodeDomain")),
    "production": (bool, Key("production")),
    "worker_surge": (bool, Key("workerSurge")),
    "api_cidrs": (str, Key("kubernetesApiCidrs")),
    "api_ports": (str, Key("kubernetesApiPorts")),
    "webhook_namespace": (str, Key("webhookNamespace")),
    "keda_namespace": (str, Key("kedaNamespace")),
    "prometheus_namespace": (str, Key("prometheusNamespace")),
    "prometheus_release": (str, Key("prometheusRelease")),
    "prometheus_manifest": (str, Key("prometheusOperatorManifest")),
    "prometheus_sha256": (str, Key("prometheusOperatorManifestSha256")),
    "prometheus_version": (str, Key("prometheusVersion")),
    "alertmanager_version": (str, Key("alertmanagerVersion", cluster.check_version)),
    "runbooks": (str, Key("alertRunbooks")),
}
_OTHER_SETTINGS = ("appImage", "imageDigests", "unprotect")
"""The `eco2` commands or the components themselves read these settings."""
LIBRARY_SETTINGS = frozenset(
    key.name
    for keys in (LibraryImageSettings.keys(), OperatorSettings.keys(), _DNS_KEYS, _CLUSTER_KEYS)
    for _, key in keys.values()
).union(_OTHER_SETTINGS)
"""The settings that have an effect in a program of the user's own."""


def cluster_from_config() -> cluster.Cluster:
    """Returns the ``Cluster`` that the stack's ``eco2:`` settings describe. Components without ``cluster`` call it.

    Raises ``SettingsError`` for an invalid or unknown setting, and for one that only Eco²'s own stack reads, unless
    your program reads it too, as in ``config.get("backupUrl")``.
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
        images=cluster.Images(**_read_values(LibraryImageSettings.keys())),
        operators=cluster.Operators(**_read_values(OperatorSettings.keys())),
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
