"""Evaluates NetworkPolicies (networking.k8s.io/v1) for one pod, using pure functions over API objects."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from ipaddress import IPv4Address, IPv4Network, collapse_addresses, ip_network
from typing import Any

Object = Mapping[str, Any]
"""A Kubernetes API object, decoded from JSON."""
Labels = Mapping[str, str]
Networks = tuple[IPv4Network, ...]

ADDRESS = "eco2-lab/address"
"""The annotation that publishes a pod's address early. The pod's status reports it up to a second later."""

EGRESS = "eco2-lab/egress"
BEFORE_TRANSLATION = "before-translation"
"""If the ``kube-system`` namespace has this label and value, egress is evaluated before a Service's address is
translated to a pod's (DNAT), as on EKS. Otherwise, it is evaluated after the translation."""

_FINISHED = ("Succeeded", "Failed")


class Direction(StrEnum):
    """The direction of traffic that a policy restricts. Each value is the key of those rules in the policy's spec."""

    INGRESS = "ingress"
    EGRESS = "egress"


@dataclass(frozen=True, kw_only=True)
class Pod:
    """A pod that has an address of its own."""

    namespace: str
    name: str
    uid: str
    node: str
    address: IPv4Address
    labels: Labels
    ports: Mapping[tuple[str, str], int]
    """The number of each named port, keyed by protocol and name."""
    created: str
    """The creation timestamp in the API's format, which sorts chronologically as a string."""

    @classmethod
    def from_api_object(cls, pod: Object) -> "Pod | None":
        """Convert an API object. Return None if the pod has no address, uses the host network, or has finished."""
        metadata = pod["metadata"]
        spec = pod["spec"]
        status = pod.get("status", {})
        address = status.get("podIP") or (metadata.get("annotations") or {}).get(ADDRESS)
        if not address or spec.get("hostNetwork") or status.get("phase") in _FINISHED:
            return None
        return cls(
            namespace=metadata["namespace"],
            name=metadata["name"],
            uid=metadata["uid"],
            node=spec.get("nodeName", ""),
            address=IPv4Address(address),
            labels=metadata.get("labels") or {},
            ports=dict(_list_named_ports(spec)),
            created=metadata.get("creationTimestamp") or "",
        )

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


@dataclass(frozen=True, kw_only=True)
class ClusterState:
    """A snapshot of the policies and of the objects that they can refer to."""

    pods: tuple[Pod, ...]
    """One pod per address, sorted by address."""
    namespaces: Mapping[str, Labels]
    policies: tuple[Object, ...]
    services: tuple[Object, ...]
    """Only the Services that have a cluster IP."""

    @classmethod
    def from_api_objects(
        cls,
        pods: Iterable[Object],
        namespaces: Iterable[Object],
        policies: Iterable[Object],
        services: Iterable[Object] = (),
    ) -> "ClusterState":
        """Build a snapshot from API objects. If several pods have the same address, keep the newest."""
        known = sorted(filter(None, map(Pod.from_api_object, pods)), key=lambda pod: pod.created)
        by_address = {pod.address: pod for pod in known}
        return cls(
            pods=tuple(by_address[address] for address in sorted(by_address)),
            namespaces={
                namespace["metadata"]["name"]: namespace["metadata"].get("labels") or {} for namespace in namespaces
            },
            policies=tuple(policies),
            services=tuple(
                service for service in services if service["spec"].get("clusterIP") not in (None, "", "None")
            ),
        )

    @property
    def filters_before_dnat(self) -> bool:
        """Whether egress policies see the address of the Service that a client calls, instead of a pod's address."""
        return self.namespaces.get("kube-system", {}).get(EGRESS) == BEFORE_TRANSLATION


@dataclass(frozen=True)
class Allowance:
    """Connections that a policy allows to or from a pod."""

    peers: Networks | None
    """The peers' addresses, or None for any address."""
    protocol: str | None = None
    """``TCP``, ``UDP`` or ``SCTP``, or None for any protocol, including ICMP."""
    ports: tuple[int, int] | None = None
    """The first and last destination port, or None for any port."""


def compute_allowed_traffic(pod: Pod, direction: Direction, cluster: ClusterState) -> list[Allowance] | None:
    """Return the union of what the pod's policies allow, or None if no policy restricts it in this direction."""
    specs = [
        policy["spec"]
        for policy in cluster.policies
        if policy["metadata"]["namespace"] == pod.namespace
        and direction.capitalize() in policy_types(policy["spec"])
        and selector_matches(policy["spec"].get("podSelector") or {}, pod.labels)
    ]
    if not specs:
        return None
    allowed: list[Allowance] = []
    for rule in (rule for spec in specs for rule in spec.get(direction) or ()):
        others = rule.get("from" if direction is Direction.INGRESS else "to") or ()
        peers = _list_peer_networks(others, pod.namespace, cluster)
        for port in rule.get("ports") or [None]:
            allowed += _list_port_allowances(port, peers, pod, direction, cluster)
            if direction is Direction.EGRESS and cluster.filters_before_dnat:
                allowed += _list_service_allowances(port, others, pod.namespace, cluster)
    return list(dict.fromkeys(allowed))


def policy_types(spec: Object) -> Sequence[str]:
    """Return the policy's ``policyTypes``, or the API's default if it has none."""
    default = ["Ingress", "Egress"] if spec.get("egress") else ["Ingress"]
    return spec.get("policyTypes") or default


def selector_matches(selector: Object, labels: Labels) -> bool:
    """Whether a label selector matches. An empty selector matches everything."""
    wanted: Labels = selector.get("matchLabels") or {}
    return all(labels.get(key) == value for key, value in wanted.items()) and all(
        _expression_matches(expression, labels) for expression in selector.get("matchExpressions") or ()
    )


def _expression_matches(expression: Object, labels: Labels) -> bool:
    value = labels.get(expression["key"])
    values = expression.get("values") or ()
    return {
        "In": value in values,
        "NotIn": value not in values,
        "Exists": value is not None,
        "DoesNotExist": value is None,
    }[expression["operator"]]


def _list_peer_networks(peers: Sequence[Object], namespace: str, cluster: ClusterState) -> Networks | None:
    if not peers:
        return None
    networks: list[IPv4Network] = []
    for peer in peers:
        if "ipBlock" in peer:
            networks += exclude_networks(peer["ipBlock"]["cidr"], peer["ipBlock"].get("except") or ())
        else:
            pods = (pod for pod in cluster.pods if _is_peer(pod.namespace, pod.labels, peer, namespace, cluster))
            networks += [IPv4Network(pod.address) for pod in pods]
    return tuple(collapse_addresses(networks))


def _is_peer(peer_namespace: str, peer_labels: Labels, peer: Object, namespace: str, cluster: ClusterState) -> bool:
    """Whether a peer of a policy in ``namespace`` selects a pod or Service with the given namespace and labels."""
    if "namespaceSelector" in peer:
        # The watch can deliver a pod before its namespace.
        labels = cluster.namespaces.get(peer_namespace)
        namespace_matches = labels is not None and selector_matches(peer["namespaceSelector"], labels)
    else:
        namespace_matches = peer_namespace == namespace
    return namespace_matches and selector_matches(peer.get("podSelector") or {}, peer_labels)


def exclude_networks(cidr: str, holes: Sequence[str]) -> list[IPv4Network]:
    """Return the networks in ``cidr`` outside ``holes``. An IPv6 block gives none, because the lab is IPv4-only."""
    block = ip_network(cidr, strict=False)
    if not isinstance(block, IPv4Network):
        return []
    left = [block]
    for text in holes:
        hole = IPv4Network(text, strict=False)
        left = [part for network in left for part in _exclude_network(network, hole)]
    return left


def _exclude_network(network: IPv4Network, hole: IPv4Network) -> Iterable[IPv4Network]:
    if not network.overlaps(hole):
        return [network]
    return [] if network.subnet_of(hole) else network.address_exclude(hole)


def _list_port_allowances(
    port: Object | None, peers: Networks | None, pod: Pod, direction: Direction, cluster: ClusterState
) -> list[Allowance]:
    """Return what one port of a rule allows. ``port`` is None for a rule without ports."""
    if peers == ():
        return []
    if port is None:
        return [Allowance(peers)]
    protocol = port.get("protocol") or "TCP"
    number = port.get("port")
    if number is None:
        return [Allowance(peers, protocol)]
    if isinstance(number, int):
        return [Allowance(peers, protocol, (number, port.get("endPort") or number))]
    if direction is Direction.INGRESS:
        named = pod.ports.get((protocol, number))
        return [] if named is None else [Allowance(peers, protocol, (named, named))]
    # For egress, a named port can have a different number on each destination pod.
    servers = [peer for peer in cluster.pods if peers is None or any(peer.address in network for network in peers)]
    by_number: dict[int, list[IPv4Network]] = {}
    for server in servers:
        if (named := server.ports.get((protocol, number))) is not None:
            by_number.setdefault(named, []).append(IPv4Network(server.address))
    return [Allowance(tuple(collapse_addresses(found)), protocol, (named, named)) for named, found in by_number.items()]


def _list_service_allowances(
    port: Object | None, peers: Sequence[Object], namespace: str, cluster: ClusterState
) -> Iterable[Allowance]:
    """Yield the Service addresses and ports that forward to one port of an egress rule.

    The rule's peers are matched against the Service's selector, as if it were a pod's labels.
    """
    for service in cluster.services:
        home = service["metadata"]["namespace"]
        spec = service["spec"]
        selector = spec.get("selector") or {}
        if not any("ipBlock" not in peer and _is_peer(home, selector, peer, namespace, cluster) for peer in peers):
            continue
        address = (IPv4Network(spec["clusterIP"]),)
        if port is None:
            yield Allowance(address)
            continue
        backends = [pod for pod in cluster.pods if pod.namespace == home and selector.items() <= pod.labels.items()]
        for service_port in spec.get("ports") or ():
            if selector and any(_forwards_to(service_port, port, pod) for pod in backends):
                yield Allowance(
                    address, service_port.get("protocol") or "TCP", (service_port["port"], service_port["port"])
                )


def _forwards_to(service_port: Object, port: Object, pod: Pod) -> bool:
    """Whether the Service port ``service_port`` forwards to a port on this pod that matches the rule's ``port``."""
    protocol = port.get("protocol") or "TCP"
    if protocol != (service_port.get("protocol") or "TCP"):
        return False
    if port.get("port") is None:
        return True
    target, first = (
        value if isinstance(value, int) else pod.ports.get((protocol, value))
        for value in (service_port.get("targetPort") or service_port["port"], port["port"])
    )
    return target is not None and first is not None and first <= target <= (port.get("endPort") or first)


def _list_named_ports(spec: Object) -> Iterable[tuple[tuple[str, str], int]]:
    # A sidecar is an init container that is always restarted.
    sidecars = [
        container for container in spec.get("initContainers") or () if container.get("restartPolicy") == "Always"
    ]
    for container in (*sidecars, *spec["containers"]):
        for port in container.get("ports") or ():
            if "name" in port:
                yield (port.get("protocol") or "TCP", port["name"]), port["containerPort"]
