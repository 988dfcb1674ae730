"""The network connections that brokers and their operators need, independent of any client."""

from collections.abc import Iterator

import pulumi

from ..kubernetes.cluster import Cluster
from ..kubernetes.flows import EVERY_NAMESPACE, Addresses, Flow, Namespace, Peer, Pods
from ..kubernetes.shared import RABBITMQ_NAMESPACE
from .cluster import COMPONENT, MANAGEMENT_PORT
from .operators import OperatorReleases

OPERATORS_NAMESPACE = RABBITMQ_NAMESPACE
"""The operators' manifests put their objects there."""

EPMD_PORT = 4369
ERLANG_PORT = 25672
"""The ports for peer discovery and for traffic between brokers. https://www.rabbitmq.com/docs/networking#ports"""
RABBITMQCTL_PORTS = tuple(range(35672, 35683))
"""The ports on which ``rabbitmqctl`` receives replies from other brokers. They are listed one by one, because some
network plugins do not support ranges.
"""
_STREAM_REPLICATION_PORTS = (6000, 6500)
"""Each replica of a stream listens on a port in this range, which has too many ports to list.

If the network plugin ignores ``endPort``, streams cannot replicate, and confirm no messages.
"""

_NAME = "app.kubernetes.io/name"
"""The one label by which the manifests select the operators' pods, and the cluster operator the brokers."""


def _operator_pods(name: str) -> Pods:
    return Pods(OPERATORS_NAMESPACE, name, ((_NAME, name),))


CLUSTER_OPERATOR = _operator_pods("rabbitmq-cluster-operator")
TOPOLOGY_OPERATOR = _operator_pods("messaging-topology-operator")
TO_OTHER_BROKERS = Flow(TOPOLOGY_OPERATOR, EVERY_NAMESPACE, (MANAGEMENT_PORT,))
"""Lets the operator reach brokers that other stacks add later, if their own policies allow it."""


def pods_of_brokers(name: pulumi.Input[str], namespace: pulumi.Input[str]) -> Pods:
    return Pods(namespace, COMPONENT, ((_NAME, name),))


def of_brokers(cluster: Cluster, brokers: Pods, topology_operator: Peer) -> Iterator[Flow]:
    """Yields the brokers' flows. They discover each other through their Endpoints in the Kubernetes API."""
    yield Flow(brokers, brokers, (EPMD_PORT, ERLANG_PORT, *RABBITMQCTL_PORTS), port_ranges=(_STREAM_REPLICATION_PORTS,))
    yield Flow(topology_operator, brokers, (MANAGEMENT_PORT,))
    yield Flow(brokers, Addresses(cluster.api_cidrs), cluster.api_ports)


def of_operators(cluster: Cluster, releases: OperatorReleases) -> Iterator[Flow]:
    """Yields the operators' flows. With webhooks, the API server also connects to the operators."""
    api = Addresses(cluster.api_cidrs)
    for operator, release in ((CLUSTER_OPERATOR, releases.cluster), (TOPOLOGY_OPERATOR, releases.topology)):
        yield Flow(operator, api, cluster.api_ports)
        if cluster.operators.topology_webhooks and release.webhook_port:
            yield Flow(api, operator, (release.webhook_port,))
            if cluster.webhook_namespace:
                yield Flow(Namespace(cluster.webhook_namespace), operator, (release.webhook_port,))


def from_cluster_operator(releases: OperatorReleases, brokers: Peer) -> Iterator[Flow]:
    if releases.cluster_operator_calls_brokers:
        yield Flow(CLUSTER_OPERATOR, brokers, (MANAGEMENT_PORT,))
