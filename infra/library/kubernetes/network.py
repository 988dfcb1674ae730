"""NetworkPolicies that deny all traffic in a namespace by default, and allow the given flows."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import cast

import pulumi
from pulumi_kubernetes.meta.v1 import LabelSelectorArgs, ObjectMetaArgs
from pulumi_kubernetes.networking.v1 import (
    IPBlockArgs,
    NetworkPolicy,
    NetworkPolicyEgressRuleArgs,
    NetworkPolicyIngressRuleArgs,
    NetworkPolicyPeerArgs,
    NetworkPolicyPortArgs,
    NetworkPolicySpecArgs,
)

from ..engine.inputs import InputList, derive, reshape
from . import exceptions, shared
from .children import Named, name_child, name_shared
from .flows import EVERY_NAMESPACE, KUBE_DNS, NAMESPACE_NAME, Addresses, DnsServers, Flow, Namespace, Peer, Pods
from .labels import input_labels

CLOSED = "default-deny"
DNS_POLICY = "dns"
COMPONENT = "network-policy"


@dataclass(frozen=True, kw_only=True)
class NetworkArgs:
    flows: Sequence[Flow]
    names: Sequence[pulumi.Input[str]]
    """The namespaces that get a default-deny policy."""
    dns: DnsServers = KUBE_DNS
    home: pulumi.Input[str] = ""
    """The namespace of the parent component, if it has one. Only this namespace can be an Output."""

    def name_in_cluster(self, namespace: pulumi.Input[str]) -> pulumi.Input[str]:
        return namespace

    def build_network_policy(self, pods: Pods) -> tuple[str, NetworkPolicySpecArgs]:
        """Returns the name and rules of the pods' policy.

        All stacks must agree on the policy of a shared operator, so it omits the stack's own servers if a rule for all
        namespaces covers them. Its name differs from that of the narrower policy in Eco²'s own stack.
        """
        if pods.namespace not in shared.NAMESPACES:
            return pods.name, policy_spec(pods, self.flows)
        general = [
            flow
            for flow in self.flows
            if not (isinstance(flow.server, Pods) and replace(flow, server=EVERY_NAMESPACE) in self.flows)
            or flow.server == pods
        ]
        return f"{pods.name}-shared", policy_spec(pods, general)


class Network(pulumi.ComponentResource):
    """Default-deny NetworkPolicies for namespaces, and policies that allow each ``Flow`` of ``kubernetes.flows``.

    The namespaces must exist. Workloads should depend on this component, so that no pod starts unprotected.
    """

    def __init__(self, name: str, args: NetworkArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:network:Network", name, None, opts)
        self._args = args
        for namespace in args.names:
            self.add(namespace, CLOSED, closed())
            self.add(namespace, DNS_POLICY, may_ask_dns(args.dns))
        for pods in sorted(
            policed(args.flows, args.names), key=lambda peer: (args.names.index(peer.namespace), peer.name)
        ):
            self.add(pods.namespace, *args.build_network_policy(pods))
        self.register_outputs({})

    def add(self, namespace: pulumi.Input[str], name: str, spec: NetworkPolicySpecArgs) -> NetworkPolicy:
        """Adds a policy. Policies are additive: traffic is allowed if any policy allows it."""
        annotations = exceptions.annotations("NetworkPolicy", name, namespace)
        opts = pulumi.ResourceOptions(parent=self)
        if namespace in shared.NAMESPACES:
            annotations = annotations | shared.build_shared_annotations()
            opts = shared.retain_on_delete(opts)
        return NetworkPolicy(
            *self._name_policy(namespace, name, opts),
            metadata=ObjectMetaArgs(
                name=name,
                namespace=self._args.name_in_cluster(namespace),
                labels=input_labels(namespace, COMPONENT),
                annotations=annotations or None,
            ),
            spec=spec,
        )

    def isolate_pods(self, selected: Iterable[Pods]) -> None:
        """Allows these pods only their flows and DNS, in a namespace that has no default-deny policy of ours."""
        for pods in selected:
            spec = policy_spec(pods, self._args.flows)
            dns = may_ask_dns(self._args.dns)
            spec.policy_types = ["Ingress", "Egress"]
            dns.pod_selector = spec.pod_selector
            self.add(pods.namespace, pods.name, spec)
            self.add(pods.namespace, f"{pods.name}.dns", dns)

    def _name_policy(self, namespace: pulumi.Input[str], name: str, opts: pulumi.ResourceOptions) -> Named:
        if namespace == self._args.home or not isinstance(namespace, str):
            usual = derive("{}-{}".format, namespace, name)
            return name_child(usual, f"{self.pulumi_resource_name}-{name}", opts, is_unique=False)
        usual = f"{namespace}-{name}"
        return name_shared(usual, opts) if self._args.home else (usual, opts)


def closed() -> NetworkPolicySpecArgs:
    """Returns a policy that denies all ingress and egress for all pods of a namespace."""
    return NetworkPolicySpecArgs(pod_selector=LabelSelectorArgs(), policy_types=["Ingress", "Egress"])


def may_ask_dns(servers: DnsServers) -> NetworkPolicySpecArgs:
    rule = NetworkPolicyEgressRuleArgs(
        to=[peer for server in servers.peers for peer in peers(server)],
        ports=[
            NetworkPolicyPortArgs(protocol=protocol, port=port) for port in servers.ports for protocol in ("UDP", "TCP")
        ],
    )
    return NetworkPolicySpecArgs(pod_selector=LabelSelectorArgs(), policy_types=["Egress"], egress=[rule])


def policed(flows: Iterable[Flow], own: Sequence[pulumi.Input[str]]) -> set[Pods]:
    """Returns the pods in the namespaces ``own`` that appear in a flow."""
    ends = (end for flow in flows for end in (flow.client, flow.server))
    return {end for end in ends if isinstance(end, Pods) and end.namespace in own}


def policy_spec(pods: Pods, flows: Sequence[Flow]) -> NetworkPolicySpecArgs:
    """Returns a policy that allows these pods' flows. A direction without flows is left to the default-deny policy."""
    ingress = [
        NetworkPolicyIngressRuleArgs(from_=derive(peers, flow.client), ports=ports(flow))
        for flow in flows
        if flow.server == pods
    ]
    egress = [
        NetworkPolicyEgressRuleArgs(to=derive(peers, flow.server), ports=ports(flow))
        for flow in flows
        if flow.client == pods
    ]
    return NetworkPolicySpecArgs(
        pod_selector=LabelSelectorArgs(match_labels=dict(pods.labels)),
        policy_types=[*(["Ingress"] if ingress else []), *(["Egress"] if egress else [])],
        # The API server drops empty lists, so an empty list would always show a diff.
        ingress=ingress or None,
        egress=egress or None,
    )


def ports(flow: Flow) -> InputList[NetworkPolicyPortArgs]:
    protocols = ("TCP", "UDP") if flow.with_udp else ("TCP",)

    def list_ports(numbers: Sequence[int]) -> list[NetworkPolicyPortArgs]:
        ranges = [*((number, None) for number in numbers), *flow.port_ranges]
        return [
            NetworkPolicyPortArgs(protocol=protocol, port=first, end_port=last)
            for first, last in ranges
            for protocol in protocols
        ]

    return reshape(list_ports, flow.ports)


def peers(peer: Peer) -> list[NetworkPolicyPeerArgs]:
    match peer:
        case Pods():
            return [_build_pods_peer(peer)]
        case Namespace(name):
            return [NetworkPolicyPeerArgs(namespace_selector=_build_namespace_selector(name))]
        case Addresses(cidrs, excluded):
            blocks = [IPBlockArgs(cidr=cidr, except_=list(excluded) or None) for cidr in cast(Sequence[str], cidrs)]
            return [NetworkPolicyPeerArgs(ip_block=block) for block in blocks]


def _build_pods_peer(pods: Pods) -> NetworkPolicyPeerArgs:
    return NetworkPolicyPeerArgs(
        namespace_selector=_build_namespace_selector(pods.namespace),
        pod_selector=LabelSelectorArgs(match_labels=dict(pods.labels)),
    )


def _build_namespace_selector(name: pulumi.Input[str]) -> LabelSelectorArgs:
    """Selects a namespace, or all namespaces if the name is empty."""
    return LabelSelectorArgs(match_labels={NAMESPACE_NAME: name} if name else None)
