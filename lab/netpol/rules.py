"""Generates a node's nftables rules as one table, which is replaced in one transaction.

Connections between pods are filtered in the forward hook, after DNAT has translated a Service's address to a pod's.
The client's node applies the client's egress policies. Then the server's node applies the server's ingress policies.
Traffic from a pod to its own node, for example to the API server, is filtered in the input hook instead. Traffic from a
node to its own pods, such as kubelet probes, passes through neither hook.

If the cluster evaluates egress before DNAT, the rules stay in the same hooks, but the egress rules match the original
destination address and port from conntrack.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network

from lab.kubernetes.nodes import NODE_RANGE, POD_RANGE, Node
from lab.netpol.policies import Allowance, ClusterState, Direction, Pod, compute_allowed_traffic

TABLE = "eco2-netpol"

_PRIORITY = "filter + 10"
"""The chains run after kube-proxy's filter rules, and therefore also after its DNAT."""
_COMMENT_BYTES = 128


@dataclass(frozen=True)
class _MatchFields:
    """The nftables expressions for the peer's address and the destination port."""

    address: str
    port: str


_CLIENT = _MatchFields("ip saddr", "{protocol} dport")
_SERVER = _MatchFields("ip daddr", "{protocol} dport")
_ORIGINAL_DESTINATION = _MatchFields("ct original ip daddr", "meta l4proto {protocol} ct original proto-dst")


def build_nft_ruleset(node: Node, cluster: ClusterState) -> str:
    """Return an nft script that replaces the node's current rules."""
    local = [pod for pod in cluster.pods if pod.node == node.name]
    egress_fields = _ORIGINAL_DESTINATION if cluster.filters_before_dnat else _SERVER
    egress, to_egress = _build_pod_chains(local, Direction.EGRESS, cluster, egress_fields)
    ingress, to_ingress = _build_pod_chains(local, Direction.INGRESS, cluster, _CLIENT)
    gateway = IPv4Network(node.pods)[1]
    known = [pod.address for pod in cluster.pods]
    lines = [
        "set pods {",
        "  type ipv4_addr",
        f"  elements = {{ {', '.join(str(address) for address in (gateway, *known))} }}",
        "}",
        *_REFUSE,
        *_REFUSE_CLIENT,
        *egress,
        *ingress,
        *_build_hook_chains(node, to_egress, to_ingress),
    ]
    body = "\n".join(f"  {line}" for line in lines)
    return f"table inet {TABLE} {{}}\ndelete table inet {TABLE}\ntable inet {TABLE} {{\n{body}\n}}\n"


# Reject, so that clients get "connection refused" immediately instead of a timeout. A TCP reset for a bridged packet
# bypasses NAT, so a Service's client would not recognize it. Those clients get an ICMP error, which is translated.
_REFUSE = (
    "chain refuse {",
    "  meta l4proto tcp ct status & dnat != dnat reject with tcp reset",
    "  reject with icmpx port-unreachable",
    "}",
)
_REFUSE_CLIENT = (
    "chain refuse-client {",
    # Drop packets from a client pod that has just started. It retransmits, and is known by then.
    f"  ip saddr {POD_RANGE} ip saddr != @pods drop",
    "  goto refuse",
    "}",
)


def _build_hook_chains(node: Node, to_egress: Sequence[str], to_ingress: Sequence[str]) -> list[str]:
    # Replies and related ICMP errors belong to connections that were already allowed.
    known = "ct state vmap { established : accept, related : accept, invalid : drop }"
    # A pod's policies cannot be determined until its labels are known.
    unknown = f"ip saddr {node.pods} ip saddr != @pods drop"
    return [
        "chain forward {",
        f"  type filter hook forward priority {_PRIORITY}; policy accept;",
        # The lab has no IPv6, but pods on the same node could connect through their link-local addresses.
        "  meta nfproto ipv6 drop",
        f"  {known}",
        # Allow probes and the host. The host reaches Services through nodes, which masquerade its address.
        f"  ip saddr {NODE_RANGE} accept",
        f"  {unknown}",
        f"  ip daddr {node.pods} ip daddr != @pods reject with icmp host-unreachable",
        *to_egress,
        *to_ingress,
        "}",
        "chain input {",
        f"  type filter hook input priority {_PRIORITY}; policy accept;",
        f"  {known}",
        f"  {unknown}",
        *to_egress,
        "}",
    ]


def _build_pod_chains(
    pods: Iterable[Pod], direction: Direction, cluster: ClusterState, fields: _MatchFields
) -> tuple[list[str], list[str]]:
    """Return a chain for each pod that policies restrict, and the rule that jumps to those chains."""
    side, last = ("saddr", "refuse") if direction is Direction.EGRESS else ("daddr", "refuse-client")
    chains = []
    jumps = []
    for pod in pods:
        allowed = compute_allowed_traffic(pod, direction, cluster)
        if allowed is None:
            continue
        jumps.append(f"{pod.address} : jump {direction}-{pod.address}")
        chains += [
            f"chain {direction}-{pod.address} {{",
            f'  comment "{str(pod).encode()[:_COMMENT_BYTES].decode()}"',
            # A pod can reach itself through its own Service. Policies never block that traffic.
            f"  {fields.address} {pod.address} return",
            *(f"  {_build_match_expressions(allowance, fields)}return" for allowance in allowed),
            f"  goto {last}",
            "}",
        ]
    return chains, [f"  ip {side} vmap {{ {', '.join(jumps)} }}"] if jumps else []


def _build_match_expressions(allowed: Allowance, fields: _MatchFields) -> str:
    """Return the match expressions that precede a rule's verdict, or "" to match all traffic."""
    match = ""
    if allowed.peers is not None:
        peers = (str(peer).removesuffix("/32") for peer in allowed.peers)
        match += f"{fields.address} {{ {', '.join(peers)} }} "
    if allowed.protocol and allowed.ports:
        first, last = allowed.ports
        port = first if first == last else f"{first}-{last}"
        match += f"{fields.port.format(protocol=allowed.protocol.lower())} {port} "
    elif allowed.protocol:
        match += f"meta l4proto {allowed.protocol.lower()} "
    return match
