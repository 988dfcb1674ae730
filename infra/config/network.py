"""Network settings, from which infra/services/flows.py derives the NetworkPolicies."""

from dataclasses import dataclass
from ipaddress import IPv4Network, ip_network
from typing import Annotated

from ..library.engine.checks import at_least
from ..library.kubernetes.flows import ANYWHERE
from ..library.settings.addresses import check_optional_cidrs, cidrs, labelled_pods, port_numbers
from ..library.settings.keys import Group, Key

_PRIVATE = ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10")
CLUSTER_IP, LOAD_BALANCER = "ClusterIP", "LoadBalancer"


def client_ranges(client_cidrs: str, service_type: str, *, has_issuer: bool) -> tuple[str, ...]:
    """Returns the ranges that may call the API. Without any, only a port-forward reaches it.

    ``check_exposure`` refuses a load balancer that would admit every address without a token by accident.
    """
    if client_cidrs:
        return cidrs("clientCidrs", client_cidrs)
    return (ANYWHERE,) if has_issuer or service_type == LOAD_BALANCER else ()


def is_private(cidr: str) -> bool:
    network = ip_network(cidr)
    return isinstance(network, IPv4Network) and any(network.subnet_of(IPv4Network(cidr)) for cidr in _PRIVATE)


@dataclass(frozen=True, kw_only=True)
class NetworkSettings(Group):
    """Lists of address ranges are separated by commas."""

    client_cidrs: Annotated[str, Key("clientCidrs", check_optional_cidrs)]
    node_cidrs: Annotated[str, Key("nodeCidrs", cidrs)]
    api_service_type: Annotated[str, Key("apiServiceType")]
    gateway_namespace: Annotated[str, Key("gatewayNamespace")]
    kubernetes_api_cidrs: Annotated[str, Key("kubernetesApiCidrs", cidrs)]
    kubernetes_api_ports: Annotated[str, Key("kubernetesApiPorts", port_numbers)]
    webhook_namespace: Annotated[str, Key("webhookNamespace")]
    dns_pods: Annotated[str, Key("dnsPods", labelled_pods)]
    dns_cidrs: Annotated[str, Key("dnsCidrs", check_optional_cidrs)]
    dns_ports: Annotated[str, Key("dnsPorts", port_numbers)]
    model_cidrs: Annotated[str, Key("modelCidrs", cidrs)]
    model_pod_port: Annotated[int, Key("modelPodPort", at_least(0))]
    jwks_cidrs: Annotated[str, Key("authJwksCidrs", cidrs)]
    jwks_pod_port: Annotated[int, Key("authJwksPodPort", at_least(0))]
    store_cidrs: Annotated[str, Key("storeCidrs", cidrs)]
    otlp_cidrs: Annotated[str, Key("otlpCidrs", cidrs)]
    otlp_pod_port: Annotated[int, Key("otlpPodPort", at_least(0))]
    prometheus_namespace: Annotated[str, Key("prometheusNamespace")]
    keda_namespace: Annotated[str, Key("kedaNamespace")]
    strimzi_namespace: Annotated[str, Key("strimziNamespace")]
    istio: Annotated[bool, Key("istio")]
