"""Eco²'s scrape targets. Each target gets a Service and a ServiceMonitor."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, cast

import pulumi

from ...application import topology
from ...config.settings import Settings
from ...library.kubernetes.labels import selector
from ...library.kubernetes.probes import METRICS
from ...library.monitoring.brokers import BROKER_METRICS_PORT_NAME
from ...library.monitoring.stores import POSTGRES_METRICS_PORT, instance_labels
from ...library.monitoring.targets import (
    OPERATOR,
    PROMETHEUS,
    PROMETHEUS_OPERATOR_PORT,
    Target,
    build_job_relabeling,
    declare_monitor,
    declare_target,
    endpoint,
    per_queue_endpoint,
)
from ...library.rabbitmq.operators import OperatorReleases, load_releases
from ...library.stores import redis, replicated
from .. import namespaces
from ..metrics import list_metrics_ports
from ..postgres import move
from ..postgres import server as postgres

BROKER = "rabbitmq"
BROKER_QUEUES = "rabbitmq-queues"
"""The ``job`` labels of the brokers' two metrics endpoints."""


def of_app(namespace: str, application: str, component: str, port: str = METRICS.name) -> Target:
    return Target(name=component, namespace=namespace, pods=selector(application, component), port=port)


def of_operator(name: str, port: int, namespace: str = namespaces.OPERATORS) -> Target:
    """Returns an operator's target. ``name`` is the ``app.kubernetes.io/name`` label of its pods."""
    return Target(name=name, namespace=namespace, pods={"app.kubernetes.io/name": name}, port=port)


def rabbitmq_operator_targets(releases: OperatorReleases) -> tuple[Target, ...]:
    served = {
        "rabbitmq-cluster-operator": releases.cluster.metrics,
        "messaging-topology-operator": releases.topology.metrics,
    }
    return tuple(
        replace(of_operator(name, metrics.port), is_secure=metrics.is_secure, certificate=metrics.certificate)
        for name, metrics in served.items()
    )


REDIS = of_app(namespaces.REDIS, redis.COMPONENT, redis.COMPONENT)
"""The single server, or the replicated ones."""
SENTINELS = of_app(namespaces.REDIS, redis.COMPONENT, replicated.SENTINEL)
INSTANCES = Target(
    name=move.CLUSTER, namespace=namespaces.POSTGRES, pods=instance_labels(move.CLUSTER), port=POSTGRES_METRICS_PORT
)


def targets(config: Settings) -> Iterator[Target]:
    """Yields the targets that the stack runs, except for the brokers, which already have a Service."""
    for service, port in list_metrics_ports(config):
        yield of_app(service.namespace, service.namespace, service.name, port.name)
    if config.rabbitmq.own_operators:
        yield from rabbitmq_operator_targets(load_releases(config.operators))
    if config.has_own_redis:
        yield REDIS
    if config.has_sentinels:
        yield SENTINELS
    if config.has_replicated_postgres:
        yield INSTANCES
    elif config.has_own_postgres:
        yield of_app(namespaces.POSTGRES, postgres.COMPONENT, postgres.COMPONENT)
    if config.monitoring.operator:
        yield of_app(namespaces.MONITORING, PROMETHEUS, PROMETHEUS, "web")
        yield of_operator(OPERATOR, PROMETHEUS_OPERATOR_PORT, namespaces.MONITORING)


def watched_namespaces(rows: Sequence[Target], broker_namespace: str) -> list[str]:
    return sorted({broker_namespace, *(cast(str, row.namespace) for row in rows)})


@dataclass(frozen=True, kw_only=True)
class TargetsArgs:
    rows: Sequence[Target]
    broker: str
    release: str
    existing_namespace: str
    """The namespace of existing brokers. If set, their ServiceMonitor goes into one of the stack's namespaces."""


class Targets(pulumi.ComponentResource):
    """Declares a ServiceMonitor and a Service for each target, in the target's namespace."""

    def __init__(self, name: str, args: TargetsArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:monitoring:Targets", name, None, opts)
        child = pulumi.ResourceOptions(parent=self)
        for row in args.rows:
            declare_target(row, release=args.release, opts=child)
        declare_monitor(
            BROKER,
            namespaces.SCAN if args.existing_namespace else namespaces.RABBITMQ,
            # The operator labels the brokers' Service like its pods.
            selector(args.broker, "rabbitmq"),
            broker_endpoints(),
            watched=args.existing_namespace,
            release=args.release,
            opts=child,
        )
        self.register_outputs({})


def broker_endpoints() -> list[dict[str, Any]]:
    """Returns two endpoints on one port. The second has its own ``job``, so that their ``up`` series differ."""
    queues = per_queue_endpoint(topology.VHOST) | {"relabelings": [build_job_relabeling(BROKER_QUEUES)]}
    return [endpoint(BROKER_METRICS_PORT_NAME), {**endpoint(BROKER_METRICS_PORT_NAME), **queues}]
