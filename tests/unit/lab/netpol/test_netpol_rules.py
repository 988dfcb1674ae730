"""Tests the semantics of NetworkPolicies, and their translation into nftables rules."""

from ipaddress import IPv4Address
from typing import Any

import pytest

from lab.netpol.policies import (
    BEFORE_TRANSLATION,
    EGRESS,
    ClusterState,
    Direction,
    Object,
    Pod,
    compute_allowed_traffic,
    exclude_networks,
    policy_types,
    selector_matches,
)
from lab.netpol.rules import build_nft_ruleset
from tests.common.lab.netpol import NODE, namespace, pod, policy

ALL: dict[str, Any] = {}


HTTP = [{"name": "http", "containerPort": 8080}, {"name": "http", "containerPort": 8081, "protocol": "UDP"}]
PODS = (
    pod("web", "10.244.0.2", ports=HTTP),
    pod("db", "10.244.0.4", ports=[{"name": "http", "containerPort": 5432}]),
    pod("web", "10.244.1.2", namespace="other", node="data-0"),
)


def cluster(*policies: Object, pods: tuple[Object, ...] = PODS) -> ClusterState:
    return ClusterState.from_api_objects(pods, [namespace("shop"), namespace("other")], policies)


def pod_at(where: ClusterState, address: str) -> Pod:
    return next(pod for pod in where.pods if pod.address == IPv4Address(address))


def allowed(spec: Object, direction: Direction = Direction.INGRESS, address: str = "10.244.0.2") -> list[str] | None:
    """Returns what a policy in namespace shop allows for the pod at ``address``, as ``peers protocol first-last``."""
    where = cluster(policy(spec))
    allowed_traffic = compute_allowed_traffic(pod_at(where, address), direction, where)
    if allowed_traffic is None:
        return None
    return [
        " ".join(
            [
                "any" if allowance.peers is None else ",".join(map(str, allowance.peers)),
                allowance.protocol or "any",
                "any" if allowance.ports is None else f"{allowance.ports[0]}-{allowance.ports[1]}",
            ]
        )
        for allowance in allowed_traffic
    ]


def ingress(*rules: Object, pods: Object = ALL) -> Object:
    return {"podSelector": pods, "policyTypes": ["Ingress"], "ingress": list(rules)}


def egress(*rules: Object) -> Object:
    return {"podSelector": ALL, "policyTypes": ["Egress"], "egress": list(rules)}


@pytest.mark.parametrize(
    ("selector", "expected"),
    [
        ({}, True),
        ({"matchLabels": {"app": "web"}}, True),
        ({"matchLabels": {"app": "web", "tier": "front"}}, False),
        ({"matchExpressions": [{"key": "app", "operator": "In", "values": ["db", "web"]}]}, True),
        ({"matchExpressions": [{"key": "tier", "operator": "In", "values": ["front"]}]}, False),
        ({"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["web"]}]}, False),
        ({"matchExpressions": [{"key": "tier", "operator": "NotIn", "values": ["front"]}]}, True),
        ({"matchExpressions": [{"key": "app", "operator": "Exists"}]}, True),
        ({"matchExpressions": [{"key": "app", "operator": "DoesNotExist"}]}, False),
        ({"matchLabels": {"app": "web"}, "matchExpressions": [{"key": "tier", "operator": "Exists"}]}, False),
    ],
)
def test_label_selectors_match(selector: Object, expected: bool) -> None:
    assert selector_matches(selector, {"app": "web"}) is expected


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({}, ["Ingress"]),
        ({"egress": []}, ["Ingress"]),
        ({"egress": [{}]}, ["Ingress", "Egress"]),
        ({"policyTypes": ["Egress"], "egress": []}, ["Egress"]),
    ],
)
def test_policy_types_default_like_kubernetes(spec: Object, expected: list[str]) -> None:
    assert policy_types(spec) == expected


def test_pod_that_no_policy_selects_is_not_restricted() -> None:
    assert allowed(ingress(pods={"matchLabels": {"app": "db"}})) is None
    assert allowed(ingress(), address="10.244.1.2") is None, "the policy affects another namespace"
    assert allowed(ingress(), Direction.EGRESS) is None


def test_policy_without_rules_allows_nothing() -> None:
    assert allowed(ingress()) == []
    assert allowed({"podSelector": ALL}) == [], "a policy without rules allows traffic"


def test_empty_rule_allows_everything() -> None:
    assert allowed(ingress({})) == ["any any any"]
    assert allowed(ingress({"from": [], "ports": []})) == ["any any any"]


@pytest.mark.parametrize(
    ("peer", "addresses"),
    [
        ({"podSelector": {}}, "10.244.0.2/32,10.244.0.4/32"),
        ({"podSelector": {"matchLabels": {"app": "db"}}}, "10.244.0.4/32"),
        ({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "other"}}}, "10.244.1.2/32"),
        (
            {"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "web"}}},
            "10.244.0.2/32,10.244.1.2/32",
        ),
        ({"ipBlock": {"cidr": "10.0.0.0/30", "except": ["10.0.0.1/32"]}}, "10.0.0.0/32,10.0.0.2/31"),
    ],
)
def test_peers_resolve_to_addresses(peer: Object, addresses: str) -> None:
    assert allowed(ingress({"from": [peer]})) == [f"{addresses} any any"]
    assert allowed(egress({"to": [peer]}), Direction.EGRESS) == [f"{addresses} any any"]


def test_rule_peers_are_combined() -> None:
    peers = [{"podSelector": {"matchLabels": {"app": "db"}}}, {"ipBlock": {"cidr": "10.0.0.1/32"}}]
    assert allowed(ingress({"from": peers})) == ["10.0.0.1/32,10.244.0.4/32 any any"]


def test_unmatched_peer_allows_nothing() -> None:
    assert allowed(ingress({"from": [{"podSelector": {"matchLabels": {"app": "gone"}}}]})) == []
    assert allowed(ingress({"from": [{"ipBlock": {"cidr": "::/0"}}]})) == []


def test_ip_block_exceptions_may_overlap() -> None:
    left = exclude_networks("10.0.0.0/8", ["10.0.0.0/9", "10.64.0.0/10", "10.192.0.0/10"])
    assert list(map(str, left)) == ["10.128.0.0/10"]


@pytest.mark.parametrize(
    ("port", "expected"),
    [
        ({"port": 80}, "any TCP 80-80"),
        ({"protocol": "UDP", "port": 53}, "any UDP 53-53"),
        ({"protocol": "SCTP", "port": 9}, "any SCTP 9-9"),
        ({"port": 8000, "endPort": 8010}, "any TCP 8000-8010"),
        ({"protocol": "UDP"}, "any UDP any"),
        ({"port": "http"}, "any TCP 8080-8080"),
        ({"protocol": "UDP", "port": "http"}, "any UDP 8081-8081"),
    ],
)
def test_ingress_ports_resolve_on_selected_pod(port: Object, expected: str) -> None:
    assert allowed(ingress({"ports": [port]})) == [expected]


def test_unknown_port_name_allows_nothing() -> None:
    assert allowed(ingress({"ports": [{"port": "metrics"}]})) == []


def test_egress_port_name_resolves_per_server() -> None:
    everyone = allowed(egress({"ports": [{"port": "http"}]}), Direction.EGRESS)
    assert everyone == ["10.244.0.2/32 TCP 8080-8080", "10.244.0.4/32 TCP 5432-5432"]
    database = {"to": [{"podSelector": {"matchLabels": {"app": "db"}}}], "ports": [{"port": "http"}]}
    assert allowed(egress(database), Direction.EGRESS) == ["10.244.0.4/32 TCP 5432-5432"]


def test_named_ports_include_sidecars_but_not_init_containers() -> None:
    port = {"ports": [{"name": "metrics", "containerPort": 1}]}
    sidecar = Pod.from_api_object(pod("web", "10.244.0.2", initContainers=[{**port, "restartPolicy": "Always"}]))
    ending = Pod.from_api_object(pod("web", "10.244.0.2", initContainers=[port]))
    assert sidecar
    assert ending
    assert (sidecar.ports, ending.ports) == ({("TCP", "metrics"): 1}, {})


def test_policies_are_additive() -> None:
    where = cluster(policy(ingress()), policy(ingress({"ports": [{"port": 1}]})), policy(ingress({"ports": [{}]})))
    allowed_traffic = compute_allowed_traffic(pod_at(where, "10.244.0.2"), Direction.INGRESS, where) or []
    assert [allowance.ports for allowance in allowed_traffic] == [(1, 1), None]


@pytest.mark.parametrize("changes", [{"phase": "Succeeded"}, {"phase": "Failed"}, {"hostNetwork": True}])
def test_pods_without_own_ip_are_ignored(changes: dict[str, Any]) -> None:
    assert Pod.from_api_object(pod("web", "10.244.0.2", **changes)) is None
    assert Pod.from_api_object(pod("web", "")) is None


def test_pod_ip_falls_back_to_annotation() -> None:
    early = {"annotations": {"eco2-lab/address": "10.244.0.9"}}
    for status, address in (("", "10.244.0.9"), ("10.244.0.2", "10.244.0.2")):
        found = Pod.from_api_object(pod("web", status, **early))
        assert found
        assert str(found.address) == address


def service(selector: Any, *ports: Object, address: str = "10.96.0.5") -> Object:
    spec = {"clusterIP": address, "selector": selector, "ports": list(ports)}
    return {"metadata": {"namespace": "shop", "name": "service"}, "spec": spec}


WEB = service({"app": "web"}, {"port": 80, "targetPort": "http"}, {"port": 81, "targetPort": "http", "protocol": "UDP"})
SYSTEM = {"metadata": {"name": "kube-system", "labels": {EGRESS: BEFORE_TRANSLATION}}}
TO_WEB = {"podSelector": {"matchLabels": {"app": "web"}}}


def allowed_services(rule: Object, service: Object, system: Object = SYSTEM) -> list[str]:
    """Returns the Service addresses that an egress rule allows, as ``address protocol port``."""
    where = ClusterState.from_api_objects(PODS, [namespace("shop"), system], [policy(egress(rule))], [service])
    allowed_traffic = compute_allowed_traffic(pod_at(where, "10.244.0.4"), Direction.EGRESS, where) or []
    return [
        f"{peer.network_address} {allowance.protocol} {allowance.ports and allowance.ports[0]}"
        for allowance in allowed_traffic
        for peer in allowance.peers or ()
        if str(peer).startswith("10.96.")
    ]


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ({"to": [TO_WEB], "ports": [{"port": 8080}]}, ["10.96.0.5 TCP 80"]),
        ({"to": [TO_WEB], "ports": [{"port": "http"}]}, ["10.96.0.5 TCP 80"]),
        ({"to": [TO_WEB], "ports": [{"port": 8000, "endPort": 9000}]}, ["10.96.0.5 TCP 80"]),
        ({"to": [TO_WEB], "ports": [{"protocol": "UDP"}]}, ["10.96.0.5 UDP 81"]),
        ({"to": [TO_WEB], "ports": [{"port": 80}]}, []),
        ({"to": [TO_WEB]}, ["10.96.0.5 None None"]),
        ({"to": [{"namespaceSelector": {}}], "ports": [{"port": 8080}]}, ["10.96.0.5 TCP 80"]),
        ({"to": [{"podSelector": {"matchLabels": {"app": "db"}}}]}, []),
        ({"to": [{"podSelector": {"matchLabels": {"app": "web", "tier": "front"}}}]}, []),
        ({"to": [{"ipBlock": {"cidr": "10.244.0.0/16"}}]}, []),
    ],
)
def test_pre_nat_rule_allows_matching_service_ports(rule: Object, expected: list[str]) -> None:
    assert allowed_services(rule, WEB) == expected


def test_service_matches_only_with_cluster_ip_in_pre_nat_mode() -> None:
    rule = {"to": [TO_WEB], "ports": [{"port": 8080}]}
    assert allowed_services(rule, service({"app": "web"}, {"port": 80, "targetPort": 8080}, address="None")) == []
    assert allowed_services(rule, WEB, namespace("kube-system")) == []


def test_pre_nat_egress_matches_original_destination() -> None:
    spec = {**egress({"to": [TO_WEB], "ports": [{"port": 8080}]}), "policyTypes": ["Ingress", "Egress"]}
    text = build_nft_ruleset(
        NODE, ClusterState.from_api_objects(PODS, [namespace("shop"), SYSTEM], [policy(spec)], [WEB])
    )
    assert chain(text, "egress-10.244.0.4") == [
        'comment "shop/db"',
        "ct original ip daddr 10.244.0.4 return",
        "ct original ip daddr { 10.244.0.2 } meta l4proto tcp ct original proto-dst 8080 return",
        "ct original ip daddr { 10.96.0.5 } meta l4proto tcp ct original proto-dst 80 return",
        "goto refuse",
    ]
    assert "ip saddr 10.244.0.4 return" in chain(text, "ingress-10.244.0.4")


def test_newest_pod_owns_reused_ip() -> None:
    new = pod("new", "10.244.0.2", created="2026-01-02T00:00:00Z")
    for order in ((new, PODS[0]), (PODS[0], new)):
        assert [pod.name for pod in cluster(pods=order).pods] == ["new"]


def chain(text: str, name: str) -> list[str]:
    """Returns the lines of one nftables chain."""
    lines = [line.strip() for line in text.splitlines()]
    first = lines.index(f"chain {name} {{") + 1
    return lines[first : lines.index("}", first)]


def test_ruleset_is_replaced_atomically() -> None:
    assert build_nft_ruleset(NODE, cluster()).startswith("table inet eco2-netpol {}\ndelete table inet eco2-netpol\n")


def test_only_isolated_pods_of_the_node_have_chains() -> None:
    spec = {"podSelector": {"matchLabels": {"app": "web"}}, "policyTypes": ["Ingress"]}
    text = build_nft_ruleset(NODE, cluster(policy(spec), policy(spec, "other")))
    assert "ip daddr vmap { 10.244.0.2 : jump ingress-10.244.0.2 }" in chain(text, "forward")
    assert not any("saddr vmap" in line for line in chain(text, "input")), "egress is filtered without a policy"
    assert "10.244.1.2 :" not in text, "the rules cover a pod of another node"


def test_egress_is_checked_before_ingress_and_toward_node() -> None:
    both = {"podSelector": {"matchLabels": {"app": "web"}}, "policyTypes": ["Ingress", "Egress"]}
    text = build_nft_ruleset(NODE, cluster(policy(both)))
    client = "ip saddr vmap { 10.244.0.2 : jump egress-10.244.0.2 }"
    assert chain(text, "forward")[-2:] == [client, "ip daddr vmap { 10.244.0.2 : jump ingress-10.244.0.2 }"]
    assert chain(text, "input")[-1] == client


def test_pod_chain_allows_self_then_policies_then_denies() -> None:
    rule = {"from": [{"podSelector": {"matchLabels": {"app": "db"}}}], "ports": [{"port": 80, "endPort": 90}, {}]}
    text = build_nft_ruleset(NODE, cluster(policy(ingress(rule))))
    assert chain(text, "ingress-10.244.0.2") == [
        'comment "shop/web"',
        "ip saddr 10.244.0.2 return",
        "ip saddr { 10.244.0.4 } tcp dport 80-90 return",
        "ip saddr { 10.244.0.4 } meta l4proto tcp return",
        "goto refuse-client",
    ]


def test_tcp_reset_skips_dnat_connections() -> None:
    refuse = chain(build_nft_ruleset(NODE, cluster()), "refuse")
    assert refuse == [
        "meta l4proto tcp ct status & dnat != dnat reject with tcp reset",
        "reject with icmpx port-unreachable",
    ], "refused connections are not rejected at once"


def test_unknown_pods_are_blocked_but_nodes_are_not() -> None:
    forward = chain(build_nft_ruleset(NODE, cluster()), "forward")
    assert "elements = { 10.244.0.1, 10.244.0.2, 10.244.0.4, 10.244.1.2 }" in build_nft_ruleset(NODE, cluster())
    unknown = forward.index("ip saddr 10.244.0.0/24 ip saddr != @pods drop")
    assert forward.index("ip saddr 10.89.0.0/24 accept") < unknown
    assert "ip saddr 10.244.0.0/24 ip saddr != @pods drop" in chain(build_nft_ruleset(NODE, cluster()), "input")
