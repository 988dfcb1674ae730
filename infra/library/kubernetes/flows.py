"""The terms in which a program says who may open a connection to whom. NetworkPolicies follow from them."""

import re
from dataclasses import dataclass

from .labels import selector

ANYWHERE = "0.0.0.0/0"
NAMESPACE_NAME = "kubernetes.io/metadata.name"
"""The label by which Kubernetes itself names each namespace."""
DNS_PORT = 53
_SERVICE_HOST = re.compile(r"[^.]+\.(?P<namespace>[^.]+)\.svc(\.cluster\.local\.?)?")


@dataclass(frozen=True)
class Pods:
    """Pods of one kind, by namespace and labels. ``name`` is their policies'.

    The labels are the selector of the Service by which clients call them. Some network plugins, such as that of EKS,
    judge a client before the Service's address is translated to a pod's, and let it through if the Service's selector
    has all labels of the policy's peer. With one label more than the selector, nobody would reach the Service.
    """

    namespace: str
    name: str
    labels: tuple[tuple[str, str], ...]


@dataclass(frozen=True)
class Namespace:
    """Every pod of a namespace."""

    name: str


@dataclass(frozen=True)
class Addresses:
    """What is outside of the cluster, or runs on a node's own address."""

    cidrs: tuple[str, ...]
    excluded: tuple[str, ...] = ()
    """Ranges within each of them that do not belong to it."""


Peer = Pods | Namespace | Addresses


@dataclass(frozen=True)
class DnsServers:
    """Whom every pod may ask for addresses, by UDP and TCP."""

    peers: tuple[Peer, ...]
    ports: tuple[int, ...]


@dataclass(frozen=True)
class Flow:
    """``client`` may connect to TCP ``ports`` of ``server``; they are the pods' own ports, not a Service's."""

    client: Peer
    server: Peer
    ports: tuple[int, ...]
    with_udp: bool = False
    """The same ports are open for UDP as well."""


def pods_of(namespace: str, application: str, component: str) -> Pods:
    """The pods of one ``Workload``, or of what is labelled like one."""
    return Pods(namespace, component, tuple(selector(application, component).items()))


DNS = Pods("kube-system", "kube-dns", (("k8s-app", "kube-dns"),))
KUBE_DNS = DnsServers((DNS,), (DNS_PORT,))
INTERNET = Addresses(
    (ANYWHERE,),
    excluded=("10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.168.0.0/16"),
)
"""Without private networks, and without what nodes and clouds tell about themselves."""
EVERY_NAMESPACE = Namespace("")
