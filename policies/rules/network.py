"""Rules for networking: traffic is denied by default, and every exception for the internet is listed."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from ..addresses import PRIVATE, covers_internet, parse_networks
from ..celery_apps import ACME_SOLVER, celery_process
from ..envoy import listener_requires_tokens
from ..operators import LISTENERS, SERVICES, list_parts
from ..resources import (
    UNKNOWN,
    Part,
    Resource,
    Stack,
    as_mapping,
    as_sequence,
    get_value_at_path,
    has_unknown,
    known_or_none,
)
from ..rule import EnforcementLevel, Setting, Violations, is_named, rule
from ..workloads import Pods, find_service_pods, list_all_pods, selector_matches
from .data import SHARED

BOTH = {"Ingress", "Egress"}
PUBLIC = ("LoadBalancer", "NodePort")
WORLD = ("0.0.0.0/0", "::/0")
PEERS = {"ingress": "from", "egress": "to"}
ADDRESS = re.compile(r"(?P<name>[a-z0-9-]+)\.(?P<namespace>[a-z0-9-]+)\.svc(\.|$)")
"""The address of a Service within the cluster."""
SOURCE_RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges"
AWS = "service.beta.kubernetes.io/aws-load-balancer-"
AWS_CLASSES = ("service.k8s.aws/nlb", "eks.amazonaws.com/nlb")
INTERNAL = {
    "networking.gke.io/load-balancer-type": "Internal",
    "cloud.google.com/load-balancer-type": "Internal",
    "service.beta.kubernetes.io/azure-load-balancer-internal": "true",
}
"""The annotations that request an internal load balancer outside AWS."""
AMQPS_PORT = 5671
TLS_PORT = re.compile(r"(https|amqps|tls)(-.*)?")
"""Matches the name or application protocol of a port on which the pods terminate TLS."""


def get_policy_directions(policy: Resource) -> list[str]:
    """Returns the policy's types, or the default that Kubernetes gives them."""
    return as_sequence(policy.get("spec.policyTypes")) or [
        "Ingress",
        *(["Egress"] if policy.get("spec.egress") else []),
    ]


def denied_directions(policy: Resource) -> set[str]:
    """The directions in which a policy selects all pods of its namespace and lets nothing through."""
    selector = policy.get("spec.podSelector")
    if selector is None or as_mapping(selector).get("matchLabels") or as_mapping(selector).get("matchExpressions"):
        return set()
    return {
        direction for direction in get_policy_directions(policy) if not policy.get(f"spec.{str(direction).lower()}")
    }


@rule(remedy="Declare such a NetworkPolicy, or add the namespace to the names of a Network component")
def require_default_deny(stack: Stack) -> Violations:
    """Every namespace refuses all traffic, in and out, that no policy allows."""
    for namespace in stack.resources_of_kind("Namespace"):
        name = namespace.object_name
        policies = [policy for policy in stack.resources_of_kind("NetworkPolicy") if policy.namespace == name]
        if BOTH - {direction for policy in policies for direction in denied_directions(policy)}:
            wanted = "a NetworkPolicy that denies all ingress and egress for all pods"
            yield namespace.make_violation("metadata.name", wanted, f"{name} without a default-deny policy")


def find_network_policies(stack: Stack, pods: Pods) -> list[Resource]:
    return [
        policy
        for policy in stack.resources_of_kind("NetworkPolicy")
        if policy.namespace == pods.resource.namespace and pods.is_selected_by(policy.get("spec.podSelector"))
    ]


@rule(
    remedy="Use a default-deny namespace, or add the namespace to the setting closed in policies/<stack>.json",
    closed=Setting([], "namespaces whose NetworkPolicies are managed elsewhere"),
)
def cover_workloads(stack: Stack, closed: list[str]) -> Violations:
    """NetworkPolicies select every pod for both ingress and egress. A pod without a policy is unrestricted."""
    for pods in list_all_pods(stack):
        covered = {
            direction for policy in find_network_policies(stack, pods) for direction in get_policy_directions(policy)
        }
        if (missing := BOTH - covered) and not is_named(pods.resource.namespace, closed):
            found = f"{pods.resource.namespace} without a policy for these pods"
            yield pods.resource.make_violation(
                "metadata.namespace", f"policies for {' and '.join(sorted(missing))}", found
            )


def get_policy_rules(policy: Resource, direction: str) -> list[Part]:
    return policy.list_items(f"spec.{direction}")


def is_open(entry: Part, peers: str) -> bool:
    """Whether a policy's rule is for everybody: it has no peers at all, or every address."""
    return peers not in as_mapping(entry.value) or peers_include_internet(
        [as_mapping(peer.value) for peer in entry.list_items(peers)]
    )


def peers_include_internet(peers: list[Mapping[str, Any]]) -> bool:
    return not all(peers) or covers_internet(get_value_at_path(peer, "ipBlock.cidr") for peer in peers)


def is_egress_of_app(policy: Resource, entry: Part) -> bool:
    """Whether the rule is what ``Egress.internet`` makes for a Celery app: a way out to public addresses alone."""
    excluded = [set(as_sequence(peer.get("ipBlock.except"))) for peer in entry.list_items("to")]
    is_public = bool(excluded) and all(ranges.issuperset(PRIVATE) for ranges in excluded)
    return is_public and bool(celery_process(as_mapping(policy.get("spec.podSelector.matchLabels"))))


def is_for_hostname_of_app(policy: Resource) -> bool:
    """Returns whether the policy is for a Celery app's server or its ACME solver. Their proxy may have any address."""
    labels = as_mapping(policy.get("spec.podSelector.matchLabels"))
    return celery_process(labels) in ("web", "flower") or ACME_SOLVER in labels


def is_for_postgres(policy: Resource) -> bool:
    return "cnpg.io/cluster" in as_mapping(policy.get("spec.podSelector.matchLabels"))


@rule(
    "NetworkPolicy",
    remedy="Name the peers and ports, or add the policy to the setting ingress or egress in policies/<stack>.json",
    egress=Setting(
        [
            "*/prometheus",
            "*/prometheus-operator",
            "*/alertmanager",
            "*/cloudnative-pg",
            "*/rabbitmq",
            "*/messaging-topology-operator",
            "*/rabbitmq-cluster-operator",
            "events/events-kafka",
            "events/events-entity-operator",
            "scan/scan-worker",
            "scan/webhook-worker",
            "scan/builtin-model",
            "scan/gateway",
        ],
        "policies that may allow egress to every address, for the Kubernetes API, the model, a token issuer, "
        "receivers or photo URLs; `Egress.internet` and `PostgreSQL` need no entry",
    ),
    ingress=Setting(
        [
            "*/messaging-topology-operator",
            "*/rabbitmq-cluster-operator",
            "*/cloudnative-pg",
            "scan/gateway",
        ],
        "policies that may allow ingress from every address, for public pods and admission webhooks; the `host` of "
        "a `Web` or `Flower` needs no entry",
    ),
)
def limit_open_rules(policy: Resource, **named: list[str]) -> Violations:
    """Only listed NetworkPolicies allow every address, and every policy lists its ports."""
    # The entry of an operator also covers the policy that stacks share.
    is_shared = SHARED in as_mapping(known_or_none(policy.get("metadata.annotations")))
    name = policy.full_name.removesuffix("-shared") if is_shared else policy.full_name
    is_identified = not has_unknown([*map(policy.get, ("metadata.name", "metadata.namespace", "spec.podSelector"))])
    for direction, peers in PEERS.items():
        for entry in get_policy_rules(policy, direction):
            may_be_open = is_named(name, named[direction]) or is_egress_of_app(policy, entry)
            may_be_open |= is_for_postgres(policy) if direction == "egress" else is_for_hostname_of_app(policy)
            if is_open(entry, peers) and not may_be_open and is_identified:
                yield entry.make_violation(peers, "a list of specific peers", entry.get(peers) or "everybody")
            elif not entry.get("ports"):
                yield entry.make_violation("ports", "a list of specific ports")


@rule(
    "Service",
    *SERVICES,
    *LISTENERS,
    remedy="Make it a ClusterIP, or add it to the setting services in policies/<stack>.json",
    services=Setting(
        [],
        "Services and custom resources that may have a LoadBalancer or NodePort, as namespace/name; an internal load "
        "balancer that serves only AMQP over TLS to specific ranges needs no entry",
    ),
)
def forbid_public_services(service: Resource, services: list[str]) -> Violations:
    """Only listed Services are exposed outside the cluster, including those that an operator creates."""
    if not service.is_property_known("metadata.namespace"):
        services = [pattern.rpartition("/")[2] for pattern in services]
    is_listed = is_named(service.full_name, services) or is_private_amqp_load_balancer(service)
    for spec in [service.get_part("spec")] if service.kind == "Service" else list_parts(service, SERVICES):
        if not is_listed:
            yield from spec.must_be("type", "ClusterIP", "ExternalName", None)
        if spec.get("externalIPs"):
            yield spec.make_violation("externalIPs", "none")
    for listener in [] if is_listed else list_parts(service, LISTENERS):
        yield from listener.must_be("type", "internal", "cluster-ip")


def port_numbers(pods: Pods, port: Any) -> list[int]:
    """The number of a port, which may be given by its name."""
    named = [
        entry for container in pods.containers for entry in container.list_items("ports") if entry.get("name") == port
    ]
    found = [port, *(entry.get("containerPort") for entry in named)]
    return [number for number in found if number and isinstance(number, int)]


def find_service_backends(stack: Stack, service: Resource, entry: Part) -> list[tuple[Pods, int]]:
    """The pods behind one port of a Service, and their own port."""
    target = entry.get("targetPort", entry.get("port"))
    return [(pods, number) for pods in find_service_pods(stack, service) for number in port_numbers(pods, target)]


def open_to(stack: Stack, own: Pods, direction: str, server: Pods, port: int) -> list[Mapping[str, Any]]:
    """Returns the peers for which the policies of ``own`` allow connections to a port of the server."""
    return [
        as_mapping(peer)
        for policy in find_network_policies(stack, own)
        for entry in get_policy_rules(policy, direction)
        if any(port in port_numbers(server, allowed.get("port")) for allowed in entry.list_items("ports"))
        for peer in as_sequence(entry.get(PEERS[direction])) or [{}]
    ]


def is_peer(peer: Mapping[str, Any], own: Pods, other: Pods) -> bool:
    """Whether a peer in a policy for ``own`` means the pods ``other``. An empty one means everybody."""
    if "ipBlock" in peer:
        return get_value_at_path(peer, "ipBlock.cidr") in WORLD
    namespaces = peer.get("namespaceSelector")
    selector = peer.get("podSelector")
    if selector is not None and not other.is_selected_by(selector):
        return False
    if namespaces is None:
        return selector is None or other.resource.namespace == own.resource.namespace
    return selector_matches(namespaces, {"kubernetes.io/metadata.name": other.resource.namespace})


def allows_egress(stack: Stack, client: Pods, server: Pods, port: int) -> bool:
    return any(is_peer(peer, client, server) for peer in open_to(stack, client, "egress", server, port))


def allows_ingress(stack: Stack, client: Pods, server: Pods, port: int) -> bool:
    return any(is_peer(peer, server, client) for peer in open_to(stack, server, "ingress", server, port))


def is_open_to_anybody(stack: Stack, pods: Pods, port: int) -> bool:
    return peers_include_internet(open_to(stack, pods, "ingress", pods, port))


def is_public(service: Resource) -> bool:
    return service.get("spec.type") in PUBLIC or bool(service.get("spec.externalIPs"))


def is_public_load_balancer(service: Resource) -> bool:
    """Returns whether a load balancer's source ranges admit the internet. Unknown ranges count as restricted."""
    annotations = service.get("metadata.annotations")
    ranges = service.get("spec.loadBalancerSourceRanges")
    if has_unknown([annotations, ranges]):
        return False
    # With security groups of the user's own, the AWS Load Balancer Controller ignores the source ranges.
    if f"{AWS}security-groups" in as_mapping(annotations):
        return True
    ranges = ranges or as_mapping(annotations).get(SOURCE_RANGES, "").split(",")
    # Without a range of one of the Service's families, kube-proxy refuses no address of that family.
    families = {f"IPv{network.version}" for network in parse_networks(ranges)}
    return covers_internet(ranges) or not families >= set(as_sequence(service.get("spec.ipFamilies")) or ["IPv4"])


def is_internal_load_balancer(stack: Stack, service: Resource) -> bool:
    """Returns whether the Service requests an internal load balancer.

    Other clouds ignore the AWS annotations, and the controller of Classic Load Balancers ignores ``scheme``.
    """
    annotations = as_mapping(service.get("metadata.annotations"))
    scheme = annotations.get(f"{AWS}scheme")
    is_marked = annotations.get(f"{AWS}internal") == "true"
    if service.get("spec.loadBalancerClass") in AWS_CLASSES:
        return scheme == "internal" if scheme else is_marked
    if any(resource.type.startswith("aws:eks/") for resource in stack.resources):
        return is_marked and scheme != "internet-facing"
    return any(annotations.get(name) == value for name, value in INTERNAL.items())


def is_private_amqp_load_balancer(service: Resource) -> bool:
    """Returns whether it is what an outside client of a ``Vhost`` gets. The cloud is unknown, so each must agree."""
    if service.kind != "Service" or service.get("spec.type") != "LoadBalancer":
        return False
    annotations = as_mapping(service.get("metadata.annotations"))
    internal = INTERNAL | {f"{AWS}scheme": "internal", f"{AWS}internal": "true"}
    ports = {port.get("targetPort", port.get("port")) for port in service.list_items("spec.ports")}
    return ports == {AMQPS_PORT} and internal.items() <= annotations.items() and not is_public_load_balancer(service)


def is_reachable_from_internet(stack: Stack, service: Resource, pods: Pods, port: int) -> bool:
    """Returns whether the internet can reach the pods. A NetworkPolicy counts only if it sees the client's address.

    A load balancer's node ports are ignored. The nodes' firewall must close them, and no rule can see it.
    """
    if service.get("spec.type") == "LoadBalancer" and not service.get("spec.externalIPs"):
        return is_public_load_balancer(service) and not is_internal_load_balancer(stack, service)
    policy = service.get("spec.externalTrafficPolicy")
    return (policy is not UNKNOWN and policy != "Local") or is_open_to_anybody(stack, pods, port)


def checks_tokens(stack: Stack, pods: Pods, port: int) -> bool:
    """Returns whether the pods' ConfigMap makes Envoy check tokens on this port. An unknown value counts as yes."""
    names = {
        f"{pods.resource.namespace}/{name.value}"
        for kind, name, _ in pods.list_config_references()
        if kind == "ConfigMap"
    }
    data = [
        config_map.get("data") for config_map in stack.resources_of_kind("ConfigMap") if config_map.full_name in names
    ]
    return has_unknown(data) or any(
        listener_requires_tokens(text, port) for content in data for text in as_mapping(content).values()
    )


@rule(
    remedy="Set eco2:authIssuer or eco2:clientCidrs, or add it to the setting services in policies/<stack>.json",
    services=Setting([], "Services that the internet may call without a token, as namespace/name"),
)
def require_tokens(stack: Stack, services: list[str]) -> Violations:
    """A public Service for Eco²'s pods requires a token, unless it is listed or restricted to specific networks.

    Pods require a token if they run Envoy with a JWT filter on that port, and some route uses the filter.
    """
    for service in stack.resources_of_kind("Service"):
        if not is_public(service) or is_named(service.full_name, services):
            continue
        for pods, port in (
            end for entry in service.list_items("spec.ports") for end in find_service_backends(stack, service, entry)
        ):
            if not pods.resource.is_eco2:
                continue  # Other pods may check tokens in their own code.
            if is_reachable_from_internet(stack, service, pods, port) and not checks_tokens(stack, pods, port):
                found = f"{service.get('spec.type', 'ClusterIP')}, and {pods.resource.title} does not check tokens"
                yield service.make_violation("spec.type", "ClusterIP, or pods that check tokens", found)


def has_tls(service: Resource, port: Part) -> bool:
    """Returns whether the pods or an AWS load balancer terminate TLS on this port. An unknown value counts as yes."""
    annotations = service.get("metadata.annotations")
    if has_unknown([annotations, port.value]):
        return True
    if TLS_PORT.fullmatch(port.get("appProtocol") or port.get("name", "")):
        return True
    secured = {
        entry.strip() for entry in as_mapping(annotations).get(f"{AWS}ssl-ports", "").split(",") if entry.strip()
    }
    has_certificate = service.get("spec.type") == "LoadBalancer" and as_mapping(annotations).get(f"{AWS}ssl-cert")
    return bool(has_certificate and (not secured or secured & {port.get("name"), str(port.get("port"))}))


@rule(
    "Service",
    remedy="Set eco2:apiCertificateArn or eco2:gatewayTlsSecret; if the pods terminate TLS, name the port https",
    level=EnforcementLevel.ADVISORY,
)
def require_tls(service: Resource) -> Violations:
    """A Service that is exposed outside the cluster should use TLS on every port."""
    for port in service.list_items("spec.ports") if is_public(service) else ():
        if not has_tls(service, port):
            yield port.make_violation("port", "a port with TLS", f"{port.get('port')} without TLS")


@rule(remedy="Add the server to uses or egress of CeleryApp, or a Flow to the flows of Network", is_convention=True)
def require_ways_to_services(stack: Stack) -> Violations:
    """The Services that pods are configured to call exist, and NetworkPolicies on both sides allow the connection.

    The rule finds such a Service in a pair of variables, ``X_HOST`` and ``X_PORT``.
    """
    own = {namespace.object_name for namespace in stack.resources_of_kind("Namespace")}
    for client in list_all_pods(stack):
        for container in client.containers:
            values = {
                str(entry.get("name")): str(known_or_none(entry.get("value"))) for entry in container.list_items("env")
            }
            for entry in container.list_items("env"):
                name = str(entry.get("name"))
                address = ADDRESS.match(values[name])
                port = values.get(name.replace("_HOST", "_PORT"), "")
                # What runs in the namespaces of others cannot be seen here.
                if address and address["namespace"] in own and name.endswith("_HOST") and port.isdecimal():
                    for wanted in _find_connectivity_gaps(
                        stack, client, f"{address['namespace']}/{address['name']}", int(port)
                    ):
                        yield entry.make_violation("value", wanted, f"{address[0]}:{port}")


def _find_connectivity_gaps(stack: Stack, client: Pods, service_name: str, port: int) -> Iterator[str]:
    """Yields each thing that is missing for the client to reach the Service."""
    ends = [(pods, port) for pods in list_all_pods(stack) if pods.operated_service == service_name]
    for service in stack.resources_of_kind("Service"):
        for entry in service.list_items("spec.ports"):
            if service.full_name == service_name and entry.get("port") == port:
                ends += find_service_backends(stack, service, entry)
    if not ends:
        yield f"a Service {service_name} with the port {port}"
    for server, target in ends:
        if not allows_egress(stack, client, server, target):
            yield f"a NetworkPolicy that allows egress from these pods to {target} of {server.resource.title}"
        if not allows_ingress(stack, client, server, target):
            yield f"a NetworkPolicy that allows ingress from these pods to {target} of {server.resource.title}"
