"""Services and NetworkPolicies for the tests of policies."""

from typing import Any

from policies.resources import Resource
from tests.common.policies.pack import changed, kubernetes

LABELS = {"app": "server"}
PROMETHEUS = kubernetes("Prometheus", "prometheus", {"podMetadata": {"labels": {"app": "p"}}}, namespace="monitoring")


def policy(name: str, spec: dict[str, Any]) -> Resource:
    return kubernetes("NetworkPolicy", name, spec)


PEER = {
    "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}},
    "podSelector": {"matchLabels": {"app": "p"}},
}
SERVER_POLICY = policy(
    "server",
    {
        "podSelector": {"matchLabels": LABELS},
        "policyTypes": ["Ingress", "Egress"],
        "ingress": [{"from": [PEER], "ports": [{"port": 9000}]}],
        "egress": [{"to": [PEER], "ports": [{"port": 443}]}],
    },
)
CONTAINER = {"name": "server", "ports": [{"name": "metrics", "containerPort": 9000}]}
SERVER = kubernetes(
    "Deployment", "server", {"template": {"metadata": {"labels": LABELS}, "spec": {"containers": [CONTAINER]}}}
)
SERVICE = kubernetes(
    "Service",
    "server",
    {"selector": LABELS, "ports": [{"name": "metrics", "port": 80, "targetPort": "metrics"}]},
    labels=LABELS,
)
MONITOR = kubernetes(
    "ServiceMonitor", "server", {"selector": {"matchLabels": LABELS}, "endpoints": [{"port": "metrics"}]}
)
EVERYBODY = [{"ipBlock": {"cidr": "0.0.0.0/0"}}]
PUBLIC = changed(SERVICE, "spec.type", "LoadBalancer")
FOR_ANYBODY = changed(SERVER_POLICY, "spec.ingress.0.from", EVERYBODY)
RANGES = "spec.loadBalancerSourceRanges"


def annotated(annotations: dict[str, str]) -> Resource:
    return changed(PUBLIC, "metadata.annotations", annotations)
