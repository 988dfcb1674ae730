"""Tests the rules for NetworkPolicies and Services, on a namespace with one server that Prometheus scrapes."""

import pytest

from tests.common.policies.network import (
    EVERYBODY,
    FOR_ANYBODY,
    LABELS,
    MONITOR,
    PROMETHEUS,
    PUBLIC,
    RANGES,
    SERVER,
    SERVER_POLICY,
    SERVICE,
    annotated,
    policy,
)
from tests.common.policies.pack import Case, changed, kubernetes, make_resource

NAMESPACE = make_resource("kubernetes:core/v1:Namespace", "scan", {"metadata": {"name": "scan"}})


DEFAULT_DENY = policy("closed", {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]})
SCRAPED = (SERVER, SERVICE, MONITOR, PROMETHEUS)
WATCHED = changed(PROMETHEUS, "spec.serviceMonitorSelector", {"matchLabels": {"release": "ours"}})
TAKEN_UP = changed(MONITOR, "metadata.labels", {"release": "ours"})
CALLS = [{"name": "SERVER_HOST", "value": "server.scan.svc"}, {"name": "SERVER_PORT", "value": "80"}]
CLIENT = kubernetes(
    "Deployment",
    "client",
    {"template": {"metadata": {"labels": {"app": "p"}}, "spec": {"containers": [{"name": "client", "env": CALLS}]}}},
    namespace="monitoring",
)
WAY_OUT = kubernetes(
    "NetworkPolicy",
    "client",
    {
        "podSelector": {"matchLabels": {"app": "p"}},
        "egress": [
            {
                "to": [{"namespaceSelector": {}, "podSelector": {"matchLabels": LABELS}}],
                "ports": [{"port": 9000}],
            }
        ],
    },
    namespace="monitoring",
)
CALLED = (NAMESPACE, CLIENT, SERVER, SERVICE)
HALVES = ["0.0.0.0/1", "128.0.0.0/1"]
FOR_THE_NODES = changed(SERVER_POLICY, "spec.ingress.0.from", [{"ipBlock": {"cidr": "10.0.0.0/16"}}])
FOR_AN_OFFICE = changed(PUBLIC, RANGES, ["203.0.113.0/24"])
ON_NODES = changed(SERVICE, "spec.type", "NodePort")
KEEPS_ADDRESSES = changed(ON_NODES, "spec.externalTrafficPolicy", "Local")
CERTIFIED = {"service.beta.kubernetes.io/aws-load-balancer-ssl-cert": "arn:certificate"}
SECURED_PORTS = "service.beta.kubernetes.io/aws-load-balancer-ssl-ports"


CASES = [
    Case("require-default-deny", (NAMESPACE, DEFAULT_DENY), (NAMESPACE,), "scan without a default-deny policy"),
    *(
        Case(
            "require-default-deny",
            (NAMESPACE, DEFAULT_DENY),
            (NAMESPACE, changed(DEFAULT_DENY, path, value)),
            "metadata.name",
        )
        for path, value in (
            ("spec.policyTypes", ["Ingress"]),
            ("spec.podSelector", {"matchLabels": LABELS}),
            ("spec.egress", [{}]),
        )
    ),
    Case("cover-workloads", (SERVER, DEFAULT_DENY), (SERVER,), "policies for Egress and Ingress"),
    Case(
        "cover-workloads",
        (SERVER, SERVER_POLICY),
        (SERVER, changed(SERVER_POLICY, "spec.policyTypes", ["Ingress"])),
        "for Egress",
    ),
    Case(
        "limit-open-rules",
        (SERVER_POLICY,),
        (changed(SERVER_POLICY, "spec.egress.0.to", EVERYBODY),),
        "spec.egress[0].to",
    ),
    Case(
        "limit-open-rules",
        (SERVER_POLICY,),
        (changed(SERVER_POLICY, "spec.egress.0.to", ...),),
        "spec.egress[0].to is everybody",
    ),
    Case(
        "limit-open-rules",
        (SERVER_POLICY,),
        (changed(SERVER_POLICY, "spec.ingress.0.from", [{}]),),
        "spec.ingress[0].from",
    ),
    Case(
        "limit-open-rules",
        (FOR_THE_NODES,),
        (changed(SERVER_POLICY, "spec.ingress.0.from", [{"ipBlock": {"cidr": half}} for half in HALVES]),),
        "spec.ingress[0].from",
    ),
    Case(
        "limit-open-rules",
        (SERVER_POLICY,),
        (changed(SERVER_POLICY, "spec.ingress.0.ports", ...),),
        "spec.ingress[0].ports",
    ),
    Case(
        "limit-open-rules",
        (changed(SERVER_POLICY, "spec.egress.0.to", EVERYBODY),),
        (changed(SERVER_POLICY, "spec.ingress.0.from", EVERYBODY),),
        "spec.ingress[0].from",
        {"egress": ["scan/server"]},
    ),
    *(
        Case("forbid-public-services", (SERVICE,), (changed(SERVICE, "spec.type", kind),), f"spec.type is {kind}")
        for kind in ("LoadBalancer", "NodePort")
    ),
    Case("forbid-public-services", (SERVICE,), (changed(SERVICE, "spec.externalIPs", ["1.2.3.4"]),), "externalIPs"),
    *(
        Case("require-tokens", (FOR_AN_OFFICE, SERVER, FOR_ANYBODY), (bad, SERVER, FOR_THE_NODES), "server does not")
        for bad in (
            PUBLIC,
            changed(PUBLIC, "spec.externalTrafficPolicy", "Local"),
            changed(PUBLIC, RANGES, HALVES),
            changed(PUBLIC, RANGES, ["203.0.113.0/24", "::/0"]),
            changed(FOR_AN_OFFICE, "spec.ipFamilies", ["IPv4", "IPv6"]),
            changed(FOR_AN_OFFICE, "spec.externalIPs", ["192.0.2.1"]),
            changed(SERVICE, "spec.externalIPs", ["192.0.2.1"]),
            ON_NODES,
        )
    ),
    Case(
        "require-tokens",
        (KEEPS_ADDRESSES, SERVER, FOR_THE_NODES),
        (KEEPS_ADDRESSES, SERVER, FOR_ANYBODY),
        "spec.type is NodePort",
    ),
    Case(
        "require-tokens",
        (annotated({"service.beta.kubernetes.io/load-balancer-source-ranges": "203.0.113.0/24, 10.0.0.0/8"}), SERVER),
        (annotated({"service.beta.kubernetes.io/load-balancer-source-ranges": ",".join(HALVES)}), SERVER),
        "spec.type is LoadBalancer",
    ),
    Case("require-tls", (SERVICE,), (PUBLIC,), "spec.ports[0].port is 80 without TLS"),
    Case("require-tls", (changed(ON_NODES, "spec.ports.0.name", "https"),), (ON_NODES,), "80 without TLS"),
    Case("require-tls", (annotated(CERTIFIED),), (changed(annotated(CERTIFIED), "spec.type", "NodePort"),), "80 "),
    Case(
        "require-tls",
        (annotated(CERTIFIED | {SECURED_PORTS: "443, 80"}),),
        (annotated(CERTIFIED | {SECURED_PORTS: "443"}),),
        "wanted a port with TLS",
    ),
    Case("require-tokens", (SERVICE, SERVER, FOR_ANYBODY), (PUBLIC, SERVER, FOR_ANYBODY), "spec.type is LoadBalancer"),
    Case(
        "require-measurable-pods", (*SCRAPED, SERVER_POLICY), SCRAPED, "metrics, 9000 of Deployment scan/server, closed"
    ),
    Case(
        "require-measurable-pods",
        (*SCRAPED, SERVER_POLICY),
        (*SCRAPED, changed(SERVER_POLICY, "spec.ingress.0.ports.0.port", 80)),
        "spec.endpoints.port",
    ),
    Case(
        "require-measurable-pods",
        (*SCRAPED, SERVER_POLICY),
        (*SCRAPED, changed(SERVER_POLICY, "spec.ingress.0.from.0.podSelector", {"matchLabels": {"app": "other"}})),
        "spec.endpoints.port",
    ),
    Case(
        "require-watched-monitors",
        (WATCHED, TAKEN_UP, SERVICE),
        (WATCHED, MONITOR, SERVICE),
        "wanted the labels that Prometheus monitoring/prometheus looks for: {'release': 'ours'}",
    ),
    Case("require-watched-monitors", (MONITOR, SERVICE), (MONITOR,), "spec.endpoints[0].port is metrics"),
    Case(
        "require-watched-monitors",
        (MONITOR, SERVICE),
        (changed(MONITOR, "spec.endpoints.0.port", "http"), SERVICE),
        "spec.endpoints[0].port is http, wanted the name of a port of Service scan/server",
    ),
    Case(
        "require-ways-to-services",
        (*CALLED, WAY_OUT, SERVER_POLICY),
        (NAMESPACE, CLIENT, WAY_OUT, SERVER_POLICY),
        "a Service scan/server",
    ),
    Case(
        "require-ways-to-services",
        (*CALLED, WAY_OUT, SERVER_POLICY),
        (*CALLED, SERVER_POLICY),
        "scan.svc:80, wanted a NetworkPolicy that allows egress from these pods to 9000 of Deployment scan/server",
    ),
    Case(
        "require-ways-to-services",
        (*CALLED, WAY_OUT, SERVER_POLICY),
        (*CALLED, WAY_OUT),
        "ingress from these pods to 9000",
    ),
    Case(
        "require-ways-to-services",
        (*CALLED, WAY_OUT, SERVER_POLICY),
        (*CALLED, changed(WAY_OUT, "spec.egress.0.ports.0.port", 80), SERVER_POLICY),
        "egress from these pods to 9000",
    ),
]


@pytest.mark.parametrize("case", CASES, ids=str)
def test_network_rules_block_only_violations(case: Case) -> None:
    case.check()
