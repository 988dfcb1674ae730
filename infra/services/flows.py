"""The main table of allowed connections, from which the NetworkPolicies are generated.

A connection that no row allows is denied at both the client (egress) and the server (ingress). The services'
rows follow from their declarations in app/topology.py. ``stack.declare_network`` adds the rows for alerting, and for
the replicated PostgreSQL and its backups. See docs/reference/stack.md#allowed-connections.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import cast
from urllib.parse import urlsplit

from ..application import topology
from ..config.gateway import GatewaySettings
from ..config.kafka import KafkaSettings, addresses
from ..config.network import LOAD_BALANCER, NetworkSettings, client_ranges
from ..config.rabbitmq import RabbitmqSettings
from ..config.services import ModelSettings, TracingSettings
from ..library.kubernetes import operators
from ..library.kubernetes.cluster import Cluster, Operators
from ..library.kubernetes.flows import (
    ANYWHERE,
    EVERY_NAMESPACE,
    INTERNET,
    SERVICE_HOST,
    Addresses,
    DnsServers,
    Flow,
    Namespace,
    Pods,
    pods_of,
)
from ..library.kubernetes.probes import METRICS
from ..library.monitoring import targets
from ..library.monitoring.brokers import BROKER_METRICS_PORT
from ..library.rabbitmq import cluster as rabbitmq
from ..library.rabbitmq.flows import (
    CLUSTER_OPERATOR,
    TO_OTHER_BROKERS,
    TOPOLOGY_OPERATOR,
    from_cluster_operator,
    of_brokers,
    of_operators,
    pods_of_brokers,
)
from ..library.rabbitmq.operators import DEFAULT_RELEASES, OperatorReleases
from ..library.settings.addresses import cidrs, parse_dns_servers, port_numbers
from ..library.stores import redis, replicated
from . import authz, builtin_model, character, declared, gateway, metrics, namespaces, rewards, scan, webhooks
from .broker import CLUSTER
from .kafka import clients as kafka_clients
from .kafka import connect as kafka_connect
from .kafka import strimzi
from .postgres import postgres_config
from .postgres import server as postgres

ISTIOD_PORT = 15012
"""Serves certificates and configuration. https://istio.io/latest/docs/ops/deployment/application-requirements/"""

PODS = {service.name: pods_of(service.namespace, service.namespace, service.name) for service in topology.ALL_SERVICES}
"""The pods of each service. Their application label is the name of their namespace."""


def _select_pods(matches: Callable[[topology.Service], bool]) -> tuple[Pods, ...]:
    return tuple(PODS[service.name] for service in topology.ALL_SERVICES if matches(service))


def _clients_of(server: topology.Server) -> tuple[Pods, ...]:
    return _select_pods(lambda service: server in service.uses)


def _without_kafka_clients(clients: Iterable[Pods]) -> tuple[Pods, ...]:
    return tuple(pods for pods in clients if pods not in EVENTS)


GATEWAY = PODS[gateway.SERVICE]
API = PODS[scan.API]
SCAN_WORKER = PODS[scan.WORKER]
_BUILTIN_MODEL = PODS[builtin_model.SERVICE]
REWARD_WORKER = PODS[rewards.WORKER]
WEBHOOK_WORKER = PODS[webhooks.WORKER]
BEAT = PODS[rewards.BEAT]
CHARACTER = PODS[character.SERVICE]
MIGRATION = PODS[character.MIGRATION]
WARM_UP = PODS[character.WARM_UP]
SAVERS = tuple(PODS[saver] for saver in character.SAVERS)
AUTHZ = PODS[authz.SERVICE]
REDIS = pods_of(namespaces.REDIS, redis.COMPONENT, redis.COMPONENT)
_SENTINELS = replicated.sentinels_of(redis.COMPONENT, namespaces.REDIS)
POSTGRES = pods_of(namespaces.POSTGRES, postgres.COMPONENT, postgres.COMPONENT)
BROKERS = pods_of_brokers(CLUSTER, namespaces.RABBITMQ)
PROMETHEUS = pods_of(namespaces.MONITORING, targets.PROMETHEUS, targets.PROMETHEUS)
PROMETHEUS_OPERATOR = Pods(namespaces.MONITORING, targets.OPERATOR, (("app.kubernetes.io/name", targets.OPERATOR),))
CONNECT = PODS[kafka_clients.CONNECT]
OUTBOX = PODS[kafka_clients.OUTBOX]
EVENTS_WORKER = PODS[kafka_clients.WORKER]
EVENTS = _clients_of(topology.Server.KAFKA)
KAFKA, ENTITY_OPERATOR = STRIMZI = tuple(
    Pods(namespaces.EVENTS, name, ((strimzi.NAME_LABEL, name),)) for name in (strimzi.BROKERS, strimzi.ENTITY_OPERATOR)
)
"""These pods get their labels from the Strimzi operator."""
ISTIOD = Pods("istio-system", "istiod", (("app", "istiod"),))

USE_BROKER = _select_pods(lambda service: service.broker_user is not None)
USE_REDIS = _without_kafka_clients(_clients_of(topology.Server.REDIS))
USE_POSTGRES = _without_kafka_clients(_clients_of(topology.Server.POSTGRES))
USE_KUBERNETES = (CLUSTER_OPERATOR, TOPOLOGY_OPERATOR, BROKERS)
"""The brokers discover each other through their StatefulSet's Endpoints."""
_SEND_TRACES = _select_pods(lambda service: service.traced)
TRACED = _without_kafka_clients(_SEND_TRACES)
"""The services that send traces in a stack without Kafka."""
IN_MESH = _select_pods(declared.is_in_mesh)
"""The pods that get Istio sidecars."""
MEASURED = (
    *((PODS[service.name], (port.number,)) for service, port in metrics.PORTS.items()),
    *((pods, (METRICS.number,)) for pods in (REDIS, _SENTINELS, POSTGRES)),
    (BROKERS, (BROKER_METRICS_PORT,)),
    (CLUSTER_OPERATOR, (operators.CLUSTER_OPERATOR_PORT,)),
    (TOPOLOGY_OPERATOR, (operators.TOPOLOGY_OPERATOR_PORT,)),
)
"""The pods that serve metrics, and their ports. The operators' manifests can override these ports."""


def flows(
    network: NetworkSettings,
    model: ModelSettings,
    tracing: TracingSettings,
    *,
    amqp_port: int,
    keda: bool,
    own_redis: bool,
    own_postgres: bool,
    own_prometheus: bool,
    topology_webhooks: bool = False,
    postgres_host: str = "",
    own_gateway: GatewaySettings | None = None,
    webhook_private_cidrs: str = "",
    events: KafkaSettings | None = None,
    broker: RabbitmqSettings | None = None,
    high_availability: bool = False,
    releases: OperatorReleases = DEFAULT_RELEASES,
) -> tuple[Flow, ...]:
    """Returns all allowed connections except DNS, which every pod may use.

    ``postgres_host`` is the hostname of an external server. ``events`` holds the Kafka settings if Kafka is used.
    ``broker`` says which parts of RabbitMQ already exist, and ``releases`` describes the operators that the stack
    installs.
    """
    ownership = (
        (REDIS, own_redis),
        (_SENTINELS, own_redis and high_availability),
        (POSTGRES, own_postgres),
        (GATEWAY, own_gateway),
        (_BUILTIN_MODEL, model.is_builtin),
        *((pods, events) for pods in EVENTS),
    )
    external = {pods for pods, is_own in ownership if not is_own}
    rows = (
        *broker_flows(network, USE_BROKER, amqp_port=amqp_port, topology_webhooks=topology_webhooks, releases=releases),
        *_store_flows(network, postgres_host, own_redis=own_redis, own_postgres=own_postgres),
        *(Flow(client, CHARACTER, (character.GRPC.number,)) for client in _clients_of(topology.Server.CHARACTER)),
        *(_list_event_flows(network, events, pods_pass_requests_on=high_availability) if events else ()),
        *_list_model_flows(network, model),
        *_list_webhook_flows(webhook_private_cidrs),
        *_list_tracing_flows(network, tracing),
        *_list_client_flows(network, own_gateway),
        *([Flow(Namespace(network.keda_namespace), BROKERS, (rabbitmq.MANAGEMENT_PORT,))] if keda else []),
        *_list_metrics_flows(network, releases, own_prometheus=own_prometheus),
        *(_kubernetes_api_flows(network, (PROMETHEUS, PROMETHEUS_OPERATOR)) if own_prometheus else ()),
        *(Flow(client, ISTIOD, (ISTIOD_PORT,)) for client in IN_MESH if network.istio),
    )
    needed = (row for row in rows if not external & {row.client, row.server})
    return tuple(_adapt_to_existing_components(needed, broker, releases) if broker else needed)


def _adapt_to_existing_components(
    rows: Iterable[Flow], broker: RabbitmqSettings, releases: OperatorReleases
) -> Iterator[Flow]:
    """Adapts the rows to existing operators and brokers. Their owner is responsible for their other connections."""
    others = set() if broker.own_operators else {CLUSTER_OPERATOR, TOPOLOGY_OPERATOR}
    if broker.existing:
        others.add(BROKERS)
    for row in rows:
        if broker.existing and row.server == BROKERS and row.client not in others:
            yield replace(row, server=pods_of_brokers(broker.existing, broker.existing_namespace))
        elif not others & {row.client, row.server}:
            yield row
        elif row.server == BROKERS and not broker.existing:
            yield replace(row, client=Namespace(broker.operators_namespace))
    if broker.shares_operators:
        yield TO_OTHER_BROKERS
        yield from from_cluster_operator(releases, EVERY_NAMESPACE)


def broker_flows(
    network: NetworkSettings,
    clients: Iterable[Pods],
    *,
    amqp_port: int = rabbitmq.AMQP_PORT,
    topology_webhooks: bool = False,
    releases: OperatorReleases = DEFAULT_RELEASES,
) -> Iterator[Flow]:
    """Yields the connections that the brokers, their operators and ``clients`` need."""
    for client in clients:
        yield Flow(client, BROKERS, (amqp_port,))
    cluster = Cluster(
        api_cidrs=cidrs("kubernetesApiCidrs", network.kubernetes_api_cidrs),
        api_ports=port_numbers("kubernetesApiPorts", network.kubernetes_api_ports),
        webhook_namespace=network.webhook_namespace,
        operators=Operators(topology_webhooks=topology_webhooks),
    )
    yield from of_brokers(cluster, BROKERS, TOPOLOGY_OPERATOR)
    yield from of_operators(cluster, releases)
    yield from from_cluster_operator(releases, BROKERS)


def _store_flows(
    network: NetworkSettings, postgres_host: str, *, own_redis: bool, own_postgres: bool
) -> Iterator[Flow]:
    outside = Addresses(cidrs("storeCidrs", network.store_cidrs))
    for client in _clients_of(topology.Server.REDIS):
        yield Flow(client, REDIS if own_redis else outside, (redis.PORT,))
        yield Flow(client, _SENTINELS, (replicated.SENTINEL_PORT,))
    for client in _clients_of(topology.Server.POSTGRES):
        yield Flow(
            client, POSTGRES if own_postgres else _peer_for_host(postgres_host, outside), (postgres_config.PORT,)
        )


def _list_model_flows(network: NetworkSettings, model: ModelSettings) -> Iterator[Flow]:
    """Yields the connections to the model, and those that download an ``image_url``."""
    outside = cidrs("modelCidrs", network.model_cidrs)
    for client in _clients_of(topology.Server.MODEL):
        if model.is_builtin:
            yield Flow(client, _BUILTIN_MODEL, (builtin_model.HTTP.number,))
        else:
            yield _flow_to_url(client, model.base_url, outside, network.model_pod_port)
    is_restricted = not model.is_builtin and ANYWHERE not in outside
    if model.downloader == "worker" or not (model.downloader or is_restricted):
        yield Flow(SCAN_WORKER, INTERNET, (443,))
    elif model.downloader == "model" and model.is_builtin:
        yield Flow(_BUILTIN_MODEL, INTERNET, (443,))


def can_worker_reach_internet(rows: Iterable[Flow]) -> bool:
    """Returns whether these connections let scan-worker download from any public HTTPS server."""
    return any(
        row.client == SCAN_WORKER
        and isinstance(row.server, Addresses)
        and ANYWHERE in cast(tuple[str, ...], row.server.cidrs)
        and 443 in cast(tuple[int, ...], row.ports)
        for row in rows
    )


def _list_webhook_flows(private: str) -> Iterator[Flow]:
    """Yields the connections to webhook receivers."""
    yield Flow(WEBHOOK_WORKER, INTERNET, (443,))
    if private:
        yield Flow(WEBHOOK_WORKER, Addresses(cidrs("webhookPrivateCidrs", private)), (443,))


def _list_event_flows(
    network: NetworkSettings, settings: KafkaSettings, *, pods_pass_requests_on: bool
) -> Iterator[Flow]:
    yield Flow(OUTBOX, CONNECT, (kafka_connect.REST.number,))
    if pods_pass_requests_on:
        yield Flow(CONNECT, CONNECT, (kafka_connect.REST.number,))
    outside = Addresses(cidrs("storeCidrs", network.store_cidrs))
    for client in EVENTS:
        for host, port in addresses("kafkaBootstrap", settings.bootstrap):
            yield Flow(client, _peer_for_host(host, outside), (port,))
        if settings.is_own:
            yield Flow(client, KAFKA, (strimzi.PORT,))
    if settings.is_own:
        among_brokers = (strimzi.CONTROLLER_PORT, strimzi.REPLICATION_PORT)
        yield Flow(KAFKA, KAFKA, among_brokers)
        yield Flow(ENTITY_OPERATOR, KAFKA, (strimzi.REPLICATION_PORT,))
        yield Flow(Namespace(network.strimzi_namespace), KAFKA, (*among_brokers, strimzi.AGENT_PORT))
        yield from _kubernetes_api_flows(network, STRIMZI)


def _list_client_flows(network: NetworkSettings, own_gateway: GatewaySettings | None) -> Iterator[Flow]:
    if network.gateway_namespace:
        others = Namespace(network.gateway_namespace)
        yield Flow(others, API, (scan.HTTP.number,))
        yield Flow(others, AUTHZ, (authz.GRPC.number,))
        return
    has_issuer = own_gateway is not None and bool(own_gateway.issuer)
    ranges = _client_addresses(network, has_issuer=has_issuer)
    ends_tls = own_gateway is not None and bool(own_gateway.tls_secret)
    ports = ((gateway.HTTPS if ends_tls else gateway.HTTP).number,)
    # A port-forward needs no row, because it connects from inside the pod.
    if ranges:
        yield Flow(Addresses(ranges), GATEWAY, ports)
    if ANYWHERE in ranges:
        # On Cilium, no address range matches a pod, such as an ingress controller.
        yield Flow(EVERY_NAMESPACE, GATEWAY, ports)
    yield Flow(GATEWAY, API, (scan.HTTP.number,))
    if own_gateway is not None and own_gateway.issuer:
        yield Flow(GATEWAY, AUTHZ, (authz.GRPC.number,))
        if own_gateway.jwks_uri:
            outside = cidrs("authJwksCidrs", network.jwks_cidrs)
            yield _flow_to_url(GATEWAY, own_gateway.jwks_uri, outside, network.jwks_pod_port)


def _client_addresses(network: NetworkSettings, *, has_issuer: bool) -> tuple[str, ...]:
    """Returns the source addresses that pods see. Behind a load balancer, these are mostly its own or a node's."""
    ranges = client_ranges(network.client_cidrs, network.api_service_type, has_issuer=has_issuer)
    if network.api_service_type == LOAD_BALANCER and ANYWHERE not in ranges:
        ranges = tuple(dict.fromkeys((*ranges, *cidrs("nodeCidrs", network.node_cidrs))))
    return ranges


def _list_metrics_flows(
    network: NetworkSettings, releases: OperatorReleases, *, own_prometheus: bool
) -> Iterator[Flow]:
    client = PROMETHEUS if own_prometheus else Namespace(network.prometheus_namespace)
    read = {CLUSTER_OPERATOR: (releases.cluster.metrics.port,), TOPOLOGY_OPERATOR: (releases.topology.metrics.port,)}
    for server, ports in MEASURED:
        yield Flow(client, server, read.get(server, ports))
    if own_prometheus:
        yield Flow(PROMETHEUS, PROMETHEUS_OPERATOR, (targets.PROMETHEUS_OPERATOR_PORT,))


def _kubernetes_api_flows(network: NetworkSettings, clients: Iterable[Pods]) -> Iterator[Flow]:
    server = Addresses(cidrs("kubernetesApiCidrs", network.kubernetes_api_cidrs))
    for client in clients:
        yield Flow(client, server, port_numbers("kubernetesApiPorts", network.kubernetes_api_ports))


def dns_servers(network: NetworkSettings) -> DnsServers:
    return parse_dns_servers(network.dns_pods, network.dns_cidrs, network.dns_ports)


def _peer_for_host(host: str, outside: Addresses) -> Namespace | Addresses:
    """Returns the peer for a hostname. A Service needs a namespace, as some plugins never match pods by CIDR."""
    service = SERVICE_HOST.fullmatch(host)
    return Namespace(service["namespace"]) if service else outside


def _flow_to_url(client: Pods, address: str, outside: tuple[str, ...], pod_port: int) -> Flow:
    """Returns the connection to a URL. ``pod_port`` is the pods' port if it differs from the Service's, or 0."""
    url = urlsplit(address)
    server = _peer_for_host(url.hostname or "", Addresses(outside))
    port = url.port or {"http": 80, "https": 443}[url.scheme]
    return Flow(client, server, ((isinstance(server, Namespace) and pod_port) or port,))


def _list_tracing_flows(network: NetworkSettings, tracing: TracingSettings) -> Iterator[Flow]:
    """Yields the connections to the trace collector, if one is set."""
    if tracing.endpoint:
        for client in _SEND_TRACES:
            yield _flow_to_url(client, tracing.endpoint, cidrs("otlpCidrs", network.otlp_cidrs), network.otlp_pod_port)
