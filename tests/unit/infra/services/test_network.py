"""Tests the NetworkPolicies: default deny in both directions, both ends of each flow allowed, no stale selectors."""

from collections.abc import Iterator
from typing import Any

import pytest

from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.flows import (
    DNS,
    EVERY_NAMESPACE,
    INTERNET,
    KUBE_DNS,
    Addresses,
    DnsServers,
    Flow,
    Namespace,
    Pods,
)
from infra.library.kubernetes.network import policed
from infra.library.rabbitmq.flows import TOPOLOGY_OPERATOR
from infra.library.settings.addresses import cidrs, parse_dns_servers
from infra.services import namespaces
from infra.services.flows import BROKERS, CHARACTER, GATEWAY, PROMETHEUS, REDIS, SCAN_WORKER
from infra.services.postgres.replicated import SINGLE
from tests.common.infra import variants
from tests.common.infra.network import flow_table, peers_and_ports, policies
from tests.common.infra.settings import load
from tests.common.recording import RecordedResource, Recording
from tests.common.stacks import STORES


def pods_of(stack: Recording) -> Iterator[tuple[str, dict[str, str]]]:
    """Yields the namespace and labels of every pod that the stack creates."""
    for resource in (resource for kind in ("Deployment", "StatefulSet", "Job") for resource in stack.of_kind(kind)):
        yield resource.metadata["namespace"], resource.spec["template"]["metadata"]["labels"]
    for resource in stack.of_kind("Prometheus"):
        yield resource.metadata["namespace"], resource.spec["podMetadata"]["labels"]
    for cluster in stack.of_kind("RabbitmqCluster"):
        name = cluster.metadata["name"]
        operator_labels = {
            "app.kubernetes.io/name": name,
            "app.kubernetes.io/component": "rabbitmq",
        }  # Set by the operator.
        yield cluster.metadata["namespace"], operator_labels


def covers(pods: Pods, namespace: str, labels: dict[str, str]) -> bool:
    return pods.namespace == namespace and set(pods.labels) <= set(labels.items())


@pytest.mark.parametrize("namespace", namespaces.ALL)
def test_namespace_denies_ingress_and_egress_by_default(namespace: str, each_stack: Recording) -> None:
    closed = policies(each_stack, namespace)["default-deny"]
    assert closed == {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}


@pytest.mark.parametrize("namespace", namespaces.ALL)
def test_dns_policy_allows_only_dns(namespace: str, each_stack: Recording) -> None:
    [rule] = policies(each_stack, namespace)["dns"]["egress"]
    assert {(port["protocol"], port["port"]) for port in rule["ports"]} == {("UDP", 53), ("TCP", 53)}
    assert [peer["podSelector"]["matchLabels"] for peer in rule["to"]] == [dict(DNS.labels)]


def test_flow_table_matches_pods(each_stack: Recording) -> None:
    kinds = policed(flow_table(), namespaces.ALL)
    stack_pods = list(pods_of(each_stack))
    assert len(stack_pods) == len(kinds)
    for namespace, labels in stack_pods:
        assert len([kind for kind in kinds if covers(kind, namespace, labels)]) == 1, f"{namespace} {labels}"


def test_ingress_and_egress_rules_are_symmetric(each_stack: Recording) -> None:
    """This test reads only the policies. The cluster blocks a flow that is allowed at only one end."""
    by_selector = {
        (resource.metadata["namespace"], frozenset(resource.spec["podSelector"]["matchLabels"].items())): resource.spec
        for resource in each_stack.of_kind("NetworkPolicy")
        if resource.spec["podSelector"]
    }
    seen = 0
    for (namespace, labels), spec in by_selector.items():
        for side, other in (("Ingress", "Egress"), ("Egress", "Ingress")):
            for peer, ports in peers_and_ports(spec, side):
                if "podSelector" not in peer:
                    continue
                peer_namespace = peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"]
                opposite = by_selector[(peer_namespace, frozenset(peer["podSelector"]["matchLabels"].items()))]
                this_peer = {
                    "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                    "podSelector": {"matchLabels": dict(labels)},
                }
                assert (this_peer, ports) in list(peers_and_ports(opposite, other)), (
                    f"{namespace} {dict(labels)} {side}"
                )
                seen += 1
    assert seen > 20


def services_of(stack: Recording) -> Iterator[tuple[str, dict[str, str]]]:
    """Yields the namespace and selector of every Service with a cluster IP. Headless Services use pod addresses."""
    for resource in stack.of_kind("Service"):
        if resource.spec.get("clusterIP") != "None":
            yield resource.metadata["namespace"], resource.spec["selector"]
    for cluster in stack.of_kind("RabbitmqCluster"):
        # See LabelSelector in the cluster operator's internal/metadata/label.go.
        yield cluster.metadata["namespace"], {"app.kubernetes.io/name": cluster.metadata["name"]}


@pytest.mark.parametrize("stack", ["variant", "prod"])
def test_egress_selectors_match_service_selectors(stack: str, request: pytest.FixtureRequest) -> None:
    """The EKS network policy agent matches a Service only if its selector contains all of the peer's labels."""
    recording = request.getfixturevalue(stack)
    peers = {
        (peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"], frozenset(labels.items()))
        for policy in recording.of_kind("NetworkPolicy")
        for peer, _ in peers_and_ports(policy.spec, "Egress")
        if (labels := peer.get("podSelector", {}).get("matchLabels"))
    }
    compared = set()
    for namespace, selector in services_of(recording):
        behind = [
            labels for where, labels in pods_of(recording) if where == namespace and selector.items() <= labels.items()
        ]
        assert behind, f"no pod in {namespace} matches the selector {selector}"
        for other_peer, labels in peers:
            if other_peer == namespace and any(labels <= pod.items() for pod in behind):
                assert dict(labels) == selector
                compared.add(namespace)
    assert compared >= {"rabbitmq", "redis", "postgres"}


def test_api_server_may_call_only_enabled_webhooks() -> None:
    ports = (9443,)
    more = set(flow_table(topologyWebhooks=True, kubernetesApiCidrs="10.0.0.1/32")) - set(
        flow_table(kubernetesApiCidrs="10.0.0.1/32")
    )
    assert more == {Flow(Addresses(("10.0.0.1/32",)), TOPOLOGY_OPERATOR, ports)}
    through_pods = set(flow_table(topologyWebhooks=True, webhookNamespace="kube-system")) - set(
        flow_table(topologyWebhooks=True)
    )
    assert through_pods == {Flow(Namespace("kube-system"), TOPOLOGY_OPERATOR, ports)}


def test_webhook_ports_admit_api_server(dev: Recording, variant: Recording) -> None:
    (service,) = [resource for resource in variant.of_kind("Service") if resource.metadata["name"] == "webhook-service"]
    ports = {port["targetPort"] for port in service.spec["ports"]}

    def let_in(stack: Recording) -> set[int]:
        policy = policies(stack, namespaces.OPERATORS)["messaging-topology-operator"]
        return {port for peer, numbers in peers_and_ports(policy, "Ingress") if "ipBlock" in peer for port in numbers}

    assert (let_in(variant), let_in(dev)) == (ports, set())


def test_brokers_allow_rabbitmqctl_ports() -> None:
    """rabbitmqctl listens on one of eleven ports for the other brokers' replies about their queues."""
    (row,) = [flow for flow in flow_table() if flow.client == flow.server == BROKERS]
    assert set(row.ports) == {4369, 25672, *range(35672, 35683)}


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ({}, KUBE_DNS),
        ({"dnsCidrs": "169.254.20.10/32"}, DnsServers((DNS, Addresses(("169.254.20.10/32",))), (53,))),
        (
            {"dnsPods": "dns/example.org/dns=default, kube-system/k8s-app=node-local-dns", "dnsPorts": "53, 5353"},
            DnsServers(
                (
                    Pods("dns", "default", (("example.org/dns", "default"),)),
                    Pods("kube-system", "node-local-dns", (("k8s-app", "node-local-dns"),)),
                ),
                (53, 5353),
            ),
        ),
    ],
)
def test_dns_servers_follow_settings(changed: dict[str, str], expected: DnsServers) -> None:
    network = load(**changed).network
    assert parse_dns_servers(network.dns_pods, network.dns_cidrs, network.dns_ports) == expected


def test_dns_and_api_server_egress_follow_settings(variant: Recording) -> None:
    for namespace in namespaces.ALL:
        allowed = list(peers_and_ports(policies(variant, namespace)["dns"], "Egress"))
        assert ({"ipBlock": {"cidr": "169.254.20.10/32"}}, (5353, 5353)) in allowed
    operator = policies(variant, namespaces.OPERATORS)["rabbitmq-cluster-operator"]
    assert [ports for _, ports in peers_and_ports(operator, "Egress")] == [(8443,)]


@pytest.mark.parametrize("side", ["Ingress", "Egress"])
def test_policies_stay_within_cni_port_limit(side: str, each_stack: Recording) -> None:
    """The EKS network policy agent keeps 24 ports per address (MAX_PORT_PROTOCOL) and drops the rest."""
    for resource in each_stack.of_kind("NetworkPolicy"):
        ports = {port for _, numbers in peers_and_ports(resource.spec, side) for port in numbers}
        assert len(ports) + len({"UDP", "TCP"}) <= 24, (
            f"{resource.name} has too many ports, counting DNS: {sorted(ports)}"
        )


def test_direction_without_flows_is_omitted_from_policy(each_stack: Recording) -> None:
    job = policies(each_stack, namespaces.CHARACTER)["character-migration"]
    assert job["policyTypes"] == ["Egress"]
    assert "ingress" not in job, "the API server drops empty lists, which causes a permanent diff"


USES = {"RABBITMQ_HOST": 5672, "REDIS_HOST": 6379, "POSTGRES_HOST": 5432}


@pytest.mark.parametrize("variable", USES)
def test_only_configured_clients_may_reach_server(variable: str, each_stack: Recording) -> None:
    configured = set()
    for resource in (resource for kind in ("Deployment", "Job") for resource in each_stack.of_kind(kind)):
        env = resource.spec["template"]["spec"]["containers"][0].get("env", ())
        if variable in {entry["name"] for entry in env}:
            configured.add(resource.name)
    assert configured == {flow.client.name for flow in flow_table() if flow.ports == (USES[variable],)}


def test_workloads_depend_on_network_policies(each_stack: Recording) -> None:
    kinds = ("Deployment", "StatefulSet", "Job", "RabbitmqCluster")
    for resource in (resource for kind in kinds for resource in each_stack.of_kind(kind)):
        closed = {
            resource.metadata["namespace"]
            for resource in each_stack.dependencies_of(resource)
            if is_default_deny(resource)
        }
        assert resource.metadata["namespace"] in closed, f"{resource.name} can start before its NetworkPolicies exist"


def is_default_deny(resource: RecordedResource) -> bool:
    return resource.type.endswith(":NetworkPolicy") and resource.metadata["name"] == "default-deny"


@pytest.mark.parametrize(
    ("url", "port", "namespace"),
    [
        ("https://api.example/v1", 443, None),
        ("http://10.1.2.3:8080/v1", 8080, None),
        ("http://llm.models.svc:8000/v1", 8000, "models"),
        ("http://llm.models.svc.cluster.local/v1", 80, "models"),
        ("http://llm.models.svc.cluster.local.:8000/v1", 8000, "models"),
    ],
)
def test_model_egress_follows_url(url: str, port: int, namespace: str | None) -> None:
    [flow] = [
        flow
        for flow in flow_table(modelBaseUrl=url, modelCidrs="192.0.2.0/24")
        if flow.client == SCAN_WORKER and flow.ports == (port,)
    ]
    assert flow.server == (Namespace(namespace) if namespace else Addresses(("192.0.2.0/24",)))


@pytest.mark.parametrize(
    ("url", "port"), [("http://llm.models.svc/v1", 8000), ("https://api.example/v1", 443)], ids=["service", "outside"]
)
def test_model_service_egress_uses_pod_port(url: str, port: int) -> None:
    """Most network plugins see the pod's port. The others look it up in the Service."""
    rows = [flow for flow in flow_table(modelBaseUrl=url, modelPodPort=8000) if flow.client == SCAN_WORKER]
    assert [flow for flow in rows if flow.server != INTERNET][-1].ports == (port,)


def test_external_stores_are_allowed_by_cidr_and_not_scraped() -> None:
    outside = Addresses(("10.7.0.0/24",))
    rows = flow_table(**STORES, awsClusterName="eco2", storeCidrs="10.7.0.0/24")
    assert {flow.server for flow in rows if flow.ports in ((5432,), (6379,))} == {outside}
    assert not {flow.server for flow in rows} & {REDIS, SINGLE}


def test_existing_prometheus_gets_same_scrape_flows() -> None:
    own_flows = {(flow.server, flow.ports) for flow in flow_table() if flow.client == PROMETHEUS}
    other = {
        (flow.server, flow.ports)
        for flow in flow_table(monitoringOperator=False, prometheusNamespace="watch")
        if flow.client == Namespace("watch")
    }
    assert other == {
        (server, ports) for server, ports in own_flows if isinstance(server, Pods) and server.namespace != "monitoring"
    }
    assert len(other) > 10


def test_external_gateway_may_call_api_and_authz() -> None:
    more = set(flow_table(gatewayNamespace="ingress")) - set(flow_table())
    assert {(flow.server.name, flow.ports) for flow in more if isinstance(flow.server, Pods)} == {
        ("scan-api", (8000,)),
        ("authz", (50052,)),
    }


def test_character_admits_only_reward_worker_and_api() -> None:
    served = [flow for flow in flow_table() if flow.server == CHARACTER and flow.ports == (50051,)]
    clients = {flow.client.name for flow in served if isinstance(flow.client, Pods)}
    assert clients == {"reward-worker", "scan-api"}


@pytest.mark.parametrize(
    ("text", "message"), [("10.0.0.1/8", "host bits"), ("nowhere", "Use ranges"), (" , ", "empty")]
)
def test_invalid_cidr_is_rejected(text: str, message: str) -> None:
    with pytest.raises(SettingsError, match=f"modelCidrs.*{message}"):
        load(modelCidrs=text)


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        ({"kubernetesApiPorts": "https"}, "kubernetesApiPorts must be ports"),
        ({"kubernetesApiPorts": ""}, "kubernetesApiPorts must be ports"),
        ({"dnsPorts": "53,70000"}, "dnsPorts must be ports"),
        ({"dnsPods": "k8s-app=kube-dns"}, "dnsPods must be pod selectors such as kube-system/k8s-app=kube-dns"),
        ({"dnsPods": ""}, "dnsPods must be pod selectors"),
        ({"dnsCidrs": "169.254.20.10/8"}, "dnsCidrs.*host bits"),
        ({"modelPodPort": -1}, "modelPodPort"),
    ],
)
def test_invalid_port_or_pod_selector_is_rejected(changed: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        load(**changed)


def test_cidrs_are_comma_separated() -> None:
    assert cidrs("clientCidrs", "10.0.0.0/8, 192.0.2.1/32") == ("10.0.0.0/8", "192.0.2.1/32")


@pytest.mark.parametrize("overlay", [variants.WITH_TOKENS, {"clientCidrs": "0.0.0.0/0"}])
def test_open_gateway_admits_pods_by_selector_for_cilium(overlay: dict[str, str]) -> None:
    assert Flow(EVERY_NAMESPACE, GATEWAY, (8080,)) in flow_table(**overlay)
