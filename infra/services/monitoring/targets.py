"""Eco²'s scrape targets. Each target gets a Service and a ServiceMonitor."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, cast

import pulumi

from ...application import topology
from ...library.kubernetes.labels import selector
from ...library.kubernetes.operators import CLUSTER_OPERATOR_PORT as CLUSTER_OPERATOR_PORT
from ...library.kubernetes.operators import TOPOLOGY_OPERATOR_PORT as TOPOLOGY_OPERATOR_PORT
from ...library.kubernetes.probes import METRICS
from ...library.monitoring.brokers import BROKER_METRICS_PORT_NAME
from ...library.monitoring.objects import RELEASE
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
from ...library.rabbitmq.operators import DEFAULT_RELEASES, OperatorReleases
from ...library.stores import redis
from .. import builtin_model as model_server
from .. import gateway, namespaces
from ..metrics import PORTS
from ..postgres import server as postgres

BROKER = "rabbitmq"
BROKER_QUEUES = "rabbitmq-queues"
"""The ``job`` labels of the brokers' two metrics endpoints."""


def of_app(namespace: str, application: str, component: str, port: str = METRICS.name) -> Target:
    return Target(name=component, namespace=namespace, pods=selector(application, component), port=port)


def of_operator(name: str, port: int, namespace: str = namespaces.OPERATORS) -> Target:
    """Returns an operator's target. ``name`` is the ``app.kubernetes.io/name`` label of its pods."""
    return Target(name=name, namespace=namespace, pods={"app.kubernetes.io/name": name}, port=port)


def _rabbitmq_operator_targets(releases: OperatorReleases) -> tuple[Target, ...]:
    served = {
        "rabbitmq-cluster-operator": releases.cluster.metrics,
        "messaging-topology-operator": releases.topology.metrics,
    }
    return tuple(
        replace(of_operator(name, metrics.port), is_secure=metrics.is_secure, certificate=metrics.certificate)
        for name, metrics in served.items()
    )


_SERVICES = {
    service.name: of_app(service.namespace, service.namespace, service.name, port.name)
    for service, port in PORTS.items()
}
GATEWAY = _SERVICES[gateway.SERVICE]
_BUILTIN_MODEL = _SERVICES[model_server.SERVICE]
EVENTS = tuple(_SERVICES[service.name] for service in PORTS if topology.Server.KAFKA in service.uses)
APPS = tuple(target for target in _SERVICES.values() if target not in (GATEWAY, _BUILTIN_MODEL, *EVENTS))
"""The services that every stack runs."""
OPERATORS = _rabbitmq_operator_targets(DEFAULT_RELEASES)
REDIS = of_app(namespaces.REDIS, redis.COMPONENT, redis.COMPONENT)
POSTGRES = of_app(namespaces.POSTGRES, postgres.COMPONENT, postgres.COMPONENT)
OURSELVES = (
    of_app(namespaces.MONITORING, PROMETHEUS, PROMETHEUS, "web"),
    of_operator(OPERATOR, PROMETHEUS_OPERATOR_PORT, namespaces.MONITORING),
)


def targets(
    *,
    own_prometheus: bool,
    own_redis: bool,
    own_postgres: bool,
    own_gateway: bool = False,
    by_kafka: bool = False,
    builtin_model: bool = False,
    own_operators: bool = True,
    releases: OperatorReleases = DEFAULT_RELEASES,
) -> tuple[Target, ...]:
    """Returns the targets that the stack runs, except for the brokers, which already have a Service."""
    optional = (
        (GATEWAY, own_gateway),
        (_BUILTIN_MODEL, builtin_model),
        (REDIS, own_redis),
        (POSTGRES, own_postgres),
        *((row, by_kafka) for row in EVENTS),
    )
    own_targets = [target for target, is_own in optional if is_own]
    operators = _rabbitmq_operator_targets(releases) if own_operators else ()
    return (*APPS, *operators, *own_targets, *(OURSELVES if own_prometheus else ()))


def watched_namespaces(rows: Sequence[Target], broker_namespace: str = namespaces.RABBITMQ) -> list[str]:
    return sorted({broker_namespace, *(cast(str, row.namespace) for row in rows)})


@dataclass(frozen=True, kw_only=True)
class TargetsArgs:
    rows: Sequence[Target]
    broker: str
    release: str = RELEASE
    existing_namespace: str = ""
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
