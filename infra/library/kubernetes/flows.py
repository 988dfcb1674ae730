"""Types that describe allowed network connections. NetworkPolicies are generated from them."""

import re
from dataclasses import dataclass

import pulumi

from ..engine.inputs import InputList
from .labels import selector

ANYWHERE = "0.0.0.0/0"
NAMESPACE_NAME = "kubernetes.io/metadata.name"
"""The label in which Kubernetes stores each namespace's name."""
DNS_PORT = 53
SERVICE_HOST = re.compile(r"[^.]+\.(?P<namespace>[^.]+)\.svc(\.cluster\.local\.?)?")


@dataclass(frozen=True)
class Pods:
    """Selects pods by namespace and labels. ``name`` is the name of their NetworkPolicy.

    The labels must be those of the Service's selector. Some network plugins, such as that of EKS, check a connection
    before the Service's address is translated to a pod's. They allow it only if the selector has all labels of the
    policy's peer, so one extra label would make the Service unreachable.
    """

    namespace: pulumi.Input[str]
    name: str
    labels: tuple[tuple[str, pulumi.Input[str]], ...]


@dataclass(frozen=True)
class Namespace:
    """Every pod of a namespace."""

    name: pulumi.Input[str]


@dataclass(frozen=True)
class Addresses:
    """Address ranges outside the cluster, or on the nodes' own network."""

    cidrs: InputList[str]
    excluded: tuple[str, ...] = ()
    """Ranges to exclude from each of the ``cidrs``."""


Peer = Pods | Namespace | Addresses


@dataclass(frozen=True)
class DnsServers:
    """The DNS servers that every pod may query, over UDP and TCP."""

    peers: tuple[Peer, ...]
    ports: tuple[int, ...]


@dataclass(frozen=True)
class Flow:
    """``client`` may connect to TCP ``ports`` of ``server``; they are the pods' own ports, not a Service's."""

    client: Peer
    server: pulumi.Input[Peer]
    ports: InputList[int]
    with_udp: bool = False
    """The same ports are open for UDP as well."""
    port_ranges: tuple[tuple[int, int], ...] = ()
    """Further ports, as the first and the last of each range. The network plugin must support ``endPort``."""


def pods_of(namespace: pulumi.Input[str], application: str, component: str) -> Pods:
    """Selects the pods of a ``Workload``, or of anything with the same labels."""
    return Pods(namespace, component, tuple(selector(application, component).items()))


DNS = Pods("kube-system", "kube-dns", (("k8s-app", "kube-dns"),))
KUBE_DNS = DnsServers((DNS,), (DNS_PORT,))
INTERNET = Addresses(
    (ANYWHERE,),
    excluded=("10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.168.0.0/16"),
)
"""All public addresses: excludes private networks and the metadata addresses of nodes and clouds."""
EVERY_NAMESPACE = Namespace("")
