"""Reads the recorded NetworkPolicies."""

from collections.abc import Iterator
from typing import Any

from infra.config.gateway import GatewaySettings
from infra.config.network import NetworkSettings
from infra.config.services import ModelSettings, TracingSettings
from infra.library.kubernetes.flows import (
    Flow,
)
from infra.services.flows import (
    flows,
)
from tests.common.recording import Recording

Policy = dict[str, Any]


def settings(**changed: Any) -> NetworkSettings:
    everywhere = dict.fromkeys(("client_cidrs", "kubernetes_api_cidrs", "model_cidrs"), "0.0.0.0/0")
    values: dict[str, Any] = {
        "store_cidrs": "10.0.0.0/8",
        "otlp_cidrs": "10.0.0.0/8",
        "gateway_namespace": "",
        "prometheus_namespace": "watch",
        "keda_namespace": "keda",
        "istio": False,
    }
    return NetworkSettings(**{**everywhere, **values, **changed})


def model(url: str) -> ModelSettings:
    return ModelSettings(base_url=url, api_key=None, vision="v", answer="a")  # type: ignore[arg-type]


def gateway(issuer: str) -> GatewaySettings:
    keys = {"audience": "eco2", "jwks_uri": f"{issuer}/jwks.json"} if issuer else {"audience": "", "jwks_uri": ""}
    size = {"cpu_request": "1", "cpu_limit": "1", "memory_request": "1Gi", "memory_limit": "1Gi"}
    return GatewaySettings(replicas=1, issuer=issuer, jwks="", **keys, **size)


def flow_table(
    url: str = "https://api.example/v1",
    *,
    issuer: str = "",
    otlp_endpoint: str = "",
    own_stores: bool = True,
    own_prometheus: bool = True,
    topology_webhooks: bool = False,
    **changed: Any,
) -> tuple[Flow, ...]:
    network = settings(**changed)
    return flows(
        network,
        model(url),
        TracingSettings(endpoint=otlp_endpoint),
        amqp_port=5672,
        keda=False,
        own_redis=own_stores,
        own_postgres=own_stores,
        own_prometheus=own_prometheus,
        topology_webhooks=topology_webhooks,
        own_gateway=None if network.gateway_namespace else gateway(issuer),
    )


def policies(stack: Recording, namespace: str) -> dict[str, Policy]:
    found = [resource for resource in stack.of_kind("NetworkPolicy") if resource.metadata["namespace"] == namespace]
    return {resource.metadata["name"]: resource.spec for resource in found}


def peers_and_ports(spec: Policy, side: str) -> Iterator[tuple[dict[str, Any], tuple[int, ...]]]:
    for rule in spec.get(side.lower(), ()):
        for peer in rule["from" if side == "Ingress" else "to"]:
            yield peer, tuple(port["port"] for port in rule["ports"])
