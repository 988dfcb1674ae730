"""Declares the infrastructure beneath Eco²'s services: network, stores and monitoring."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import cast

import pulumi

from ..config.settings import Settings
from ..library.kubernetes import priority
from ..library.kubernetes.flows import Flow
from ..library.kubernetes.manifests import Manifest
from ..library.kubernetes.network import Network
from ..library.kubernetes.operators import Operator
from ..library.monitoring.operator import operator_args
from ..library.monitoring.prometheus import Prometheus, PrometheusArgs
from ..library.monitoring.targets import OPERATOR, PROMETHEUS
from ..library.rabbitmq.component import RabbitMQ
from ..library.settings.addresses import parse_dns_servers
from ..library.stores.redis import Redis, RedisArgs
from ..library.stores.replicated import RedisWithSentinels
from . import namespaces
from .aws.cloud import Cloud
from .broker import Messaging, after
from .flows import can_worker_reach_internet, flows
from .monitoring import alerting, stores, targets
from .monitoring.alerts import AlertRules, AlertRulesArgs
from .monitoring.dashboards.configmaps import Dashboards, DashboardsArgs
from .namespaces import Namespaces, NamespacesArgs
from .network import NetworkArgs
from .platform import Platform
from .postgres import guards, replicated
from .postgres.server import Postgres, PostgresArgs


def verify_manifests(config: Settings) -> None:
    """Raises ``ManifestError`` if a manifest fails its checksum. Call it before declaring any resource."""
    operators = config.operators
    monitoring = config.monitoring
    if config.rabbitmq.own_operators:
        Manifest("clusterOperatorManifest", operators.cluster_manifest, operators.cluster_sha256).verified()
        Manifest("topologyOperatorManifest", operators.topology_manifest, operators.topology_sha256).verified()
    if monitoring.operator:
        Manifest("prometheusOperatorManifest", monitoring.manifest, monitoring.sha256).verified()
    replicated.verify_manifest(config)


@dataclass(frozen=True, kw_only=True)
class ClosedNamespaces:
    policies: Network
    """The NetworkPolicies. Everything in the namespaces must depend on them."""
    flows: Sequence[Flow]
    monitoring: pulumi.Input[str]
    """Name of the namespace for alert rules and dashboards."""

    @property
    def worker_reaches_internet(self) -> bool:
        """Whether scan-worker may connect to port 443 of any public address."""
        return can_worker_reach_internet(self.flows)


def declare_network(config: Settings, aws: Cloud) -> ClosedNamespaces:
    """Declares the namespaces, and NetworkPolicies that allow only the connections in flows.py."""
    needed = {
        namespaces.OPERATORS: config.rabbitmq.own_operators,
        namespaces.RABBITMQ: not config.rabbitmq.existing,
        namespaces.EVENTS: config.kafka.is_used,
    }
    names = [name for name in (*namespaces.ALL, namespaces.EVENTS) if needed.get(name, True)]
    names += replicated.operator_namespaces(config)
    spaces = Namespaces(
        "namespace",
        NamespacesArgs(
            protect=config.storage.protect_data,
            in_mesh=config.network.istio,
            own_prometheus=config.monitoring.operator,
            names=names,
            priority_class="" if config.storage.priority_class else priority.ECO2,
            has_readiness_gates=config.api.has_ip_targets,
        ),
        pulumi.ResourceOptions(transformations=[guards.make_namespace_check_transformation(config)]),
    )
    rows = flows(config, aws.backup_url)
    dns = parse_dns_servers(config.network.dns_pods, config.network.dns_cidrs, config.network.dns_ports)
    args = NetworkArgs(flows=rows, dns=dns, monitoring=spaces.monitoring, names=names)
    return ClosedNamespaces(policies=Network("network", args, after(spaces)), flows=rows, monitoring=spaces.monitoring)


REDIS_REWRITE_SECONDS = 300
"""An erased photo leaves Redis' files within ten minutes, if a rewrite takes less than this pause."""


def declare_redis(config: Settings, aws: Cloud, network: ClosedNamespaces) -> Redis:
    args = RedisArgs(
        namespace=namespaces.REDIS,
        settings=config.redis,
        images=config.images,
        storage=priority.with_default_priority_class(config.storage),
        avoid_domain=config.rabbitmq.node_domain,
        external_host=aws.redis_host,
        rewrite_seconds=REDIS_REWRITE_SECONDS,
    )
    form = RedisWithSentinels if config.has_sentinels else Redis
    return form("redis", args, after(network.policies, *aws.volumes))


def declare_postgres(config: Settings, aws: Cloud, network: ClosedNamespaces) -> Postgres:
    args = PostgresArgs(
        namespace=namespaces.POSTGRES,
        settings=config.postgres,
        images=config.images,
        storage=priority.with_default_priority_class(config.storage),
        avoid_domain=config.rabbitmq.node_domain,
        external_host=aws.postgres_host,
        is_followed=config.kafka.is_used,
    )
    return replicated.PostgresStore(
        "postgres", args, config, after(network.policies, *aws.volumes, *aws.backups), aws.backup_url
    )


def platform_of(
    config: Settings, aws: Cloud, broker: RabbitMQ, messaging: Messaging, redis: Redis, postgres: Postgres
) -> Platform:
    return Platform(
        images=config.images,
        log_level=config.logging.level,
        otlp_endpoint=config.tracing.endpoint,
        rabbitmq=config.rabbitmq,
        redis=config.redis,
        postgres=config.postgres,
        rabbitmq_host=cast(str, broker.host),
        redis_host=redis.host,
        redis_tls=redis.tls,
        redis_sentinels=cast(tuple[str, ...], redis.sentinels),
        redis_primary_name=redis.primary_name,
        high_availability=config.availability.high,
        worker_surge=config.availability.worker_surge,
        postgres_host=postgres.host,
        postgres_database=aws.postgres_database,
        users=messaging.users,
        avoid_domain=config.rabbitmq.node_domain,
        event_bus=config.kafka.bus,
        in_mesh=config.network.istio,
    )


def declare_monitoring(config: Settings, aws: Cloud, network: ClosedNamespaces, broker: RabbitMQ) -> None:
    """Declares monitors, alerts and dashboards, plus Prometheus and its operator unless the cluster has them."""
    settings = config.monitoring
    closed = network.policies
    has_receivers = config.alerting.receivers is not None
    defined: list[pulumi.Resource] = [closed]
    if settings.operator:
        pinned = operator_args(settings, config.images, namespaces.MONITORING, alertmanager=has_receivers)
        defined.append(Operator(OPERATOR, pinned, after(closed)))
    rows = list(targets.targets(config))
    monitors = targets.TargetsArgs(
        rows=rows,
        broker=cast(str, broker.name),
        release=settings.release,
        existing_namespace=config.rabbitmq.existing_namespace,
    )
    targets.Targets("targets", monitors, after(*defined))
    watched = targets.watched_namespaces(rows, cast(str, broker.namespace))
    alerts = AlertRulesArgs(
        namespace=network.monitoring,
        settings=config.alerts,
        brokers=config.rabbitmq.replicas,
        release=settings.release,
        further=stores.build_alert_groups(config),
        broker=f"{broker.namespace}/{broker.name}",
        watched=watched,
        own_prometheus=settings.operator,
    )
    AlertRules("alerts", alerts, after(*defined))
    dashboards = DashboardsArgs(
        namespace=network.monitoring, builtin_model=config.model.is_builtin, replicated_stores=config.availability.high
    )
    Dashboards("dashboards", dashboards, after(closed))
    if settings.operator:
        server = PrometheusArgs(
            namespace=namespaces.MONITORING,
            settings=settings,
            images=config.images,
            storage=priority.with_default_priority_class(config.storage),
            watched=watched,
            avoid_domain=config.rabbitmq.node_domain,
            replicas=alerting.monitoring_replica_count(config),
            alertmanager=has_receivers,
        )
        Prometheus(PROMETHEUS, server, after(*defined, *aws.volumes))
        alerting.declare_alertmanager(config, after(*defined, *aws.volumes))
