"""The table of allowed connections, from which the NetworkPolicies are generated.

A connection that no row allows is denied at both the client (egress) and the server (ingress). The services'
rows follow from their declarations in app/topology.py. See docs/reference/stack.md#allowed-connections.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import cast
from urllib.parse import urlsplit

import pulumi

from ..application import topology
from ..config.kafka import addresses
from ..config.network import LOAD_BALANCER, client_ranges
from ..config.services import KEDA
from ..config.settings import Settings
from ..library.kubernetes.flows import (
    ANYWHERE,
    EVERY_NAMESPACE,
    INTERNET,
    SERVICE_HOST,
    Addresses,
    Flow,
    Namespace,
    Pods,
    pods_of,
)
from ..library.kubernetes.probes import METRICS
from ..library.monitoring import targets
from ..library.monitoring.brokers import BROKER_METRICS_PORT
from ..library.monitoring.stores import POSTGRES_METRICS_PORT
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
from ..library.rabbitmq.operators import load_releases
from ..library.settings.addresses import cidrs, port_numbers
from ..library.stores import redis, replicated
from . import authz, builtin_model, character, declared, gateway, metrics, namespaces, scan, webhooks
from .broker import CLUSTER
from .kafka import clients as kafka_clients
from .kafka import connect as kafka_connect
from .kafka import strimzi
from .monitoring import alerting
from .postgres import postgres_config
from .postgres import replicated as postgres

ISTIOD_PORT = 15012
"""Serves certificates and configuration. https://istio.io/latest/docs/ops/deployment/application-requirements/"""

PODS = {service.name: pods_of(service.namespace, service.namespace, service.name) for service in topology.ALL_SERVICES}
"""The pods of each service. Their application label is the name of their namespace."""
GATEWAY = PODS[gateway.SERVICE]
API = PODS[scan.API]
SCAN_WORKER = PODS[scan.WORKER]
BUILTIN_MODEL = PODS[builtin_model.SERVICE]
WEBHOOK_WORKER = PODS[webhooks.WORKER]
CHARACTER = PODS[character.SERVICE]
AUTHZ = PODS[authz.SERVICE]
CONNECT = PODS[kafka_clients.CONNECT]
OUTBOX = PODS[kafka_clients.OUTBOX]
KAFKA_CLIENTS = [PODS[service.name] for service in topology.ALL_SERVICES if topology.Server.KAFKA in service.uses]

REDIS = pods_of(namespaces.REDIS, redis.COMPONENT, redis.COMPONENT)
SENTINELS = replicated.sentinels_of(redis.COMPONENT, namespaces.REDIS)
BROKERS = pods_of_brokers(CLUSTER, namespaces.RABBITMQ)
PROMETHEUS = pods_of(namespaces.MONITORING, targets.PROMETHEUS, targets.PROMETHEUS)
PROMETHEUS_OPERATOR = Pods(namespaces.MONITORING, targets.OPERATOR, (("app.kubernetes.io/name", targets.OPERATOR),))
KAFKA, ENTITY_OPERATOR = (
    Pods(namespaces.EVENTS, name, ((strimzi.NAME_LABEL, name),)) for name in (strimzi.BROKERS, strimzi.ENTITY_OPERATOR)
)
"""These pods get their labels from the Strimzi operator."""
ISTIOD = Pods("istio-system", "istiod", (("app", "istiod"),))


def flows(config: Settings, backup_url: pulumi.Input[str]) -> tuple[Flow, ...]:
    """Returns all allowed connections except DNS, which every pod may use.

    ``backup_url`` is the bucket that the stack creates with ``awsBackups``, or empty. The order of the rows is that of
    the rules in each NetworkPolicy.
    """
    return (
        *_list_broker_flows(config),
        *_list_store_flows(config),
        *_list_character_flows(config),
        *_list_event_flows(config),
        *_list_model_flows(config),
        *_list_webhook_flows(config),
        *_list_tracing_flows(config),
        *_list_client_flows(config),
        *_list_keda_flows(config),
        *_list_prometheus_flows(config),
        *_list_mesh_flows(config),
        *_list_shared_operator_flows(config),
        *alerting.list_network_flows(config),
        *postgres.list_network_flows(config, backup_url),
    )


def can_worker_reach_internet(rows: Iterable[Flow]) -> bool:
    """Returns whether these connections let scan-worker download from any public HTTPS server."""
    return any(
        row.client == SCAN_WORKER
        and isinstance(row.server, Addresses)
        and ANYWHERE in cast(tuple[str, ...], row.server.cidrs)
        and 443 in cast(tuple[int, ...], row.ports)
        for row in rows
    )


def _select_pods(config: Settings, matches: Callable[[topology.Service], bool]) -> list[Pods]:
    return [PODS[service.name] for service in declared.list_running_services(config) if matches(service)]


def _clients_of(config: Settings, server: topology.Server) -> list[Pods]:
    return _select_pods(config, lambda service: server in service.uses)


def _broker_pods(config: Settings) -> Pods:
    broker = config.rabbitmq
    return pods_of_brokers(broker.existing, broker.existing_namespace) if broker.existing else BROKERS


def _list_broker_flows(config: Settings) -> Iterator[Flow]:
    """Yields the connections of RabbitMQ and its clients. The owner of existing brokers or operators allows theirs."""
    broker, cluster = config.rabbitmq, config.cluster
    for client in _select_pods(config, lambda service: service.broker_user is not None):
        yield Flow(client, _broker_pods(config), (rabbitmq.amqp_port(broker),))
    if broker.own_operators:
        releases = load_releases(config.operators)
        yield from of_brokers(cluster, BROKERS, TOPOLOGY_OPERATOR)
        yield from of_operators(cluster, releases)
        yield from from_cluster_operator(releases, BROKERS)
    elif not broker.existing:
        yield from of_brokers(cluster, BROKERS, Namespace(broker.operators_namespace))


def _list_shared_operator_flows(config: Settings) -> Iterator[Flow]:
    if config.rabbitmq.shares_operators:
        yield TO_OTHER_BROKERS
        yield from from_cluster_operator(load_releases(config.operators), EVERY_NAMESPACE)


def _list_store_flows(config: Settings) -> Iterator[Flow]:
    outside = Addresses(cidrs("storeCidrs", config.network.store_cidrs))
    for client in _clients_of(config, topology.Server.REDIS):
        yield Flow(client, REDIS if config.has_own_redis else outside, (redis.PORT,))
        if config.has_sentinels:
            yield Flow(client, SENTINELS, (replicated.SENTINEL_PORT,))
    for client in _clients_of(config, topology.Server.POSTGRES):
        if not config.has_own_postgres:
            yield Flow(client, _peer_for_host(config.postgres.host, outside), (postgres_config.PORT,))
        if postgres.runs_single_server(config):
            yield Flow(client, postgres.SINGLE, (postgres_config.PORT,))
        if config.has_replicated_postgres:
            yield Flow(client, postgres.INSTANCES, (postgres_config.PORT,))


def _list_character_flows(config: Settings) -> Iterator[Flow]:
    for client in _clients_of(config, topology.Server.CHARACTER):
        yield Flow(client, CHARACTER, (character.GRPC.number,))


def _list_event_flows(config: Settings) -> Iterator[Flow]:
    kafka, network = config.kafka, config.network
    if not kafka.is_used:
        return
    yield Flow(OUTBOX, CONNECT, (kafka_connect.REST.number,))
    if config.availability.high:
        # Kafka Connect's pods forward requests to each other.
        yield Flow(CONNECT, CONNECT, (kafka_connect.REST.number,))
    outside = Addresses(cidrs("storeCidrs", network.store_cidrs))
    for client in KAFKA_CLIENTS:
        for host, port in addresses("kafkaBootstrap", kafka.bootstrap):
            yield Flow(client, _peer_for_host(host, outside), (port,))
        if kafka.is_own:
            yield Flow(client, KAFKA, (strimzi.PORT,))
    if kafka.is_own:
        among_brokers = (strimzi.CONTROLLER_PORT, strimzi.REPLICATION_PORT)
        yield Flow(KAFKA, KAFKA, among_brokers)
        yield Flow(ENTITY_OPERATOR, KAFKA, (strimzi.REPLICATION_PORT,))
        yield Flow(Namespace(network.strimzi_namespace), KAFKA, (*among_brokers, strimzi.AGENT_PORT))
        yield from _list_kubernetes_api_flows(config, (KAFKA, ENTITY_OPERATOR))


def _list_model_flows(config: Settings) -> Iterator[Flow]:
    """Yields the connections to the model, and those that download an ``image_url``."""
    model, network = config.model, config.network
    outside = cidrs("modelCidrs", network.model_cidrs)
    for client in _clients_of(config, topology.Server.MODEL):
        if model.is_builtin:
            yield Flow(client, BUILTIN_MODEL, (builtin_model.HTTP.number,))
        else:
            yield _flow_to_url(client, model.base_url, outside, network.model_pod_port)
    is_restricted = not model.is_builtin and ANYWHERE not in outside
    if model.downloader == "worker" or not (model.downloader or is_restricted):
        yield Flow(SCAN_WORKER, INTERNET, (443,))
    elif model.downloader == "model" and model.is_builtin:
        yield Flow(BUILTIN_MODEL, INTERNET, (443,))


def _list_webhook_flows(config: Settings) -> Iterator[Flow]:
    """Yields the connections to webhook receivers."""
    yield Flow(WEBHOOK_WORKER, INTERNET, (443,))
    if private := config.webhooks.private_cidrs:
        yield Flow(WEBHOOK_WORKER, Addresses(cidrs("webhookPrivateCidrs", private)), (443,))


def _list_tracing_flows(config: Settings) -> Iterator[Flow]:
    network = config.network
    if endpoint := config.tracing.endpoint:
        for client in _select_pods(config, lambda service: service.traced):
            yield _flow_to_url(client, endpoint, cidrs("otlpCidrs", network.otlp_cidrs), network.otlp_pod_port)


def _list_client_flows(config: Settings) -> Iterator[Flow]:
    """Yields the connections from the API's clients to the gateway, and those that the gateway makes for them."""
    network, own_gateway = config.network, config.own_gateway
    if own_gateway is None:
        others = Namespace(network.gateway_namespace)
        yield Flow(others, API, (scan.HTTP.number,))
        yield Flow(others, AUTHZ, (authz.GRPC.number,))
        return
    ranges = _client_addresses(config)
    ports = ((gateway.HTTPS if own_gateway.tls_secret else gateway.HTTP).number,)
    # A port-forward needs no row, because it connects from inside the pod.
    if ranges:
        yield Flow(Addresses(ranges), GATEWAY, ports)
    if ANYWHERE in ranges:
        # On Cilium, no address range matches a pod, such as an ingress controller.
        yield Flow(EVERY_NAMESPACE, GATEWAY, ports)
    yield Flow(GATEWAY, API, (scan.HTTP.number,))
    if own_gateway.issuer:
        yield Flow(GATEWAY, AUTHZ, (authz.GRPC.number,))
        if own_gateway.jwks_uri:
            outside = cidrs("authJwksCidrs", network.jwks_cidrs)
            yield _flow_to_url(GATEWAY, own_gateway.jwks_uri, outside, network.jwks_pod_port)


def _client_addresses(config: Settings) -> tuple[str, ...]:
    """Returns the source addresses that pods see. Behind a load balancer, these are mostly its own or a node's."""
    network = config.network
    ranges = client_ranges(network.client_cidrs, network.api_service_type, has_issuer=bool(config.gateway.issuer))
    if network.api_service_type == LOAD_BALANCER and ANYWHERE not in ranges:
        ranges = tuple(dict.fromkeys((*ranges, *cidrs("nodeCidrs", network.node_cidrs))))
    return ranges


def _list_keda_flows(config: Settings) -> Iterator[Flow]:
    if config.worker.scaling == KEDA:
        yield Flow(Namespace(config.network.keda_namespace), _broker_pods(config), (rabbitmq.MANAGEMENT_PORT,))


def _list_prometheus_flows(config: Settings) -> Iterator[Flow]:
    client = PROMETHEUS if config.monitoring.operator else Namespace(config.network.prometheus_namespace)
    for service, port in metrics.list_metrics_ports(config):
        yield Flow(client, PODS[service.name], (port.number,))
    if config.has_own_redis:
        yield Flow(client, REDIS, (METRICS.number,))
    if config.has_sentinels:
        yield Flow(client, SENTINELS, (METRICS.number,))
    if postgres.runs_single_server(config):
        yield Flow(client, postgres.SINGLE, (METRICS.number,))
    if config.has_replicated_postgres:
        yield Flow(client, postgres.INSTANCES, (POSTGRES_METRICS_PORT,))
    yield Flow(client, _broker_pods(config), (BROKER_METRICS_PORT,))
    if config.rabbitmq.own_operators:
        releases = load_releases(config.operators)
        yield Flow(client, CLUSTER_OPERATOR, (releases.cluster.metrics.port,))
        yield Flow(client, TOPOLOGY_OPERATOR, (releases.topology.metrics.port,))
    if config.monitoring.operator:
        yield Flow(PROMETHEUS, PROMETHEUS_OPERATOR, (targets.PROMETHEUS_OPERATOR_PORT,))
        yield from _list_kubernetes_api_flows(config, (PROMETHEUS, PROMETHEUS_OPERATOR))


def _list_mesh_flows(config: Settings) -> Iterator[Flow]:
    if config.network.istio:
        for client in _select_pods(config, declared.is_in_mesh):
            yield Flow(client, ISTIOD, (ISTIOD_PORT,))


def _list_kubernetes_api_flows(config: Settings, clients: Iterable[Pods]) -> Iterator[Flow]:
    network = config.network
    server = Addresses(cidrs("kubernetesApiCidrs", network.kubernetes_api_cidrs))
    for client in clients:
        yield Flow(client, server, port_numbers("kubernetesApiPorts", network.kubernetes_api_ports))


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
