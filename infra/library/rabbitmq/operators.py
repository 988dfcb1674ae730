"""Describes the releases of RabbitMQ's two operators for the components that depend on them."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import pulumi

from eco2._routing.versions import Version

from ..kubernetes import operators as manifests
from ..kubernetes.cluster import Operators
from ..kubernetes.releases import WEBHOOK_PORT, MetricsEndpoint, OperatorRelease

_CALLS_BROKERS_AFTER = (2, 16)
_NEEDS_PASSWORDS_FROM = (1, 20)
_DURABLE_BY_DEFAULT_FROM = (1, 20)


@dataclass(frozen=True, kw_only=True)
class OperatorReleases:
    """The operators that a stack installs."""

    cluster: OperatorRelease
    topology: OperatorRelease

    @property
    def cluster_operator_calls_brokers(self) -> bool:
        """Newer cluster operators ask the management API for versions, quorum status and deprecated features."""
        return not () < self.cluster.version <= _CALLS_BROKERS_AFTER


DEFAULT_RELEASES = OperatorReleases(
    cluster=OperatorRelease(version=(2, 16), metrics=MetricsEndpoint(port=manifests.CLUSTER_OPERATOR_PORT)),
    topology=OperatorRelease(
        version=(1, 16), metrics=MetricsEndpoint(port=manifests.TOPOLOGY_OPERATOR_PORT), webhook_port=WEBHOOK_PORT
    ),
)
"""Describes the default manifests, for callers that pass no releases."""


def load_releases(operators: Operators) -> OperatorReleases:
    """Reads both manifests. Raises ``ManifestError``."""
    return OperatorReleases(
        cluster=manifests.load_release(manifests.cluster_manifest(operators), operators.topology_webhooks),
        topology=manifests.load_release(manifests.topology_manifest(operators), operators.topology_webhooks),
    )


def needs_passwords(topology_version: Version) -> bool:
    """From 1.20 on, the operator neither generates a password for an imported username nor copies the Secret."""
    return topology_version >= _NEEDS_PASSWORDS_FROM


def list_explicit_defaults(kind: str, spec: Mapping[str, Any], topology_version: Version) -> dict[str, Any]:
    """Returns the empty fields that the topology operator treats differently from omitted ones."""
    if kind == "Queue" and "durable" not in spec and topology_version >= _DURABLE_BY_DEFAULT_FROM:
        return {"durable": False}
    if kind == "Binding" and "arguments" not in spec and {"+", "%"} & set(spec.get("routingKey", "")):
        # With arguments, the operator looks a binding up to delete it. Otherwise it fails to escape these characters.
        return {"arguments": {}}
    return {}


class ClusterReference(dict[str, pulumi.Input[str]]):
    """A ``rabbitmqClusterReference`` that also tells ``User`` which topology operator serves the broker."""

    def __init__(self, name: pulumi.Input[str], namespace: pulumi.Input[str], topology_version: Version) -> None:
        super().__init__(name=name, namespace=namespace)
        self.topology_version = topology_version


def topology_version_of(reference: Mapping[str, Any]) -> Version:
    """Returns the topology operator's version, or ``()`` for a plain mapping, whose version is unknown."""
    return reference.topology_version if isinstance(reference, ClusterReference) else ()
