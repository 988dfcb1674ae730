"""Checks that the nodes have enough memory for the stack's requests."""

from collections.abc import Iterator
from contextlib import suppress

from eco2._cli import program
from eco2._cli.findings import Finding, ok_finding, warning_finding
from eco2._cli.preflight.nodes import find_application_nodes, may_add_nodes
from eco2._cli.preflight.replicas import REPLICAS_OF_STORES
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient
from eco2._project.declarations import DATABASE, Resource, count_replicas, is_below, read_input
from infra.config.resources import Component
from infra.config.settings import Settings
from infra.library.engine.resource_types import OPERATOR, RABBITMQ_CLUSTER
from infra.library.kubernetes.resources import amount

_GIB = 2**30
_WITHOUT_SETTINGS = 1.75 * _GIB
"""An allowance for the operators, exporters, Jobs and Kubernetes' own pods."""
_FOR_FAILOVER = 0.75 * _GIB
"""An allowance for what high availability adds, such as Sentinels and PostgreSQL's operator."""


def check_memory(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Only warns, because the need is an estimate."""
    nodes = find_application_nodes(stack, cluster)
    if not (stack.is_eco2 or stack.is_on("production")) or not nodes or may_add_nodes(cluster):
        return
    needed = estimate_memory(program.load_settings(stack)) if stack.is_eco2 else _sum_declared_memory(stack)
    available = sum(amount(node["status"].get("allocatable", {}).get("memory", "0")) for node in nodes)
    need = f"The stack needs about {needed / _GIB:.1f} GiB"
    text = f"{need}, and the application's nodes have {available / _GIB:.1f} GiB."
    if available < needed:
        fix = "Add a node, or give a local cluster's virtual machine more memory."
        yield warning_finding("memory", f"{text} Some pods may stay pending. {fix}")
    else:
        yield ok_finding("memory", f"{text} Other applications' pods are not counted.")


def _sum_declared_memory(stack: Stack) -> float:
    """Returns the bytes that the stack's pods request on the application's nodes."""
    brokers = [] if stack.has_setting("rabbitmqNodeDomain") else [RABBITMQ_CLUSTER]
    objects = stack.declarations.list_objects("Deployment", "StatefulSet", "Prometheus", DATABASE, *brokers)
    workloads = (obj for obj in objects if not is_below(obj, OPERATOR))
    return _WITHOUT_SETTINGS + sum(count_replicas(obj) * sum(_list_memory_requests(obj)) for obj in workloads)


def _list_memory_requests(workload: Resource) -> Iterator[float]:
    """Yields the known request of each container. A custom resource has its only request in its own ``spec``."""
    containers = read_input(workload, "spec", "template", "spec", "containers") or [read_input(workload, "spec")]
    for container in containers:
        with suppress(ValueError):
            yield amount(str(read_input({"inputs": container}, "resources", "requests", "memory")))


def estimate_memory(settings: Settings) -> float:
    """Returns the bytes that pods request on the application's nodes, including an update's extra worker pod."""
    steady = sum(amount(component.memory_request) * count for component, count in _count_pods(settings))
    allowance = _WITHOUT_SETTINGS + (_FOR_FAILOVER if settings.availability.high else 0)
    return steady + amount(settings.worker.memory_request) + allowance


def _count_pods(settings: Settings) -> Iterator[tuple[Component, int]]:
    services = (settings.api, settings.worker, settings.rewards, settings.webhooks, settings.character, settings.authz)
    yield from ((service, service.replicas) for service in services)
    yield settings.beat, 1
    # These settings serve both character-worker and users-worker.
    yield settings.savers, 2 * settings.savers.replicas
    stores = REPLICAS_OF_STORES if settings.availability.high else 1
    broker = settings.rabbitmq
    kafka = settings.kafka
    optional = (
        (settings.own_gateway, settings.gateway, settings.gateway.replicas),
        (settings.has_own_redis, settings.redis, stores),
        (settings.has_own_postgres, settings.postgres, stores),
        (not broker.existing and not broker.node_domain, broker, broker.replicas),
        (settings.monitoring.operator, settings.monitoring, 1),
        (settings.model.is_builtin, settings.model, settings.model.replicas),
        (kafka.is_used and not kafka.bootstrap, kafka, kafka.replicas),
        (kafka.is_used, settings.kafka_connect, 1),
        (kafka.is_used, settings.events_worker, settings.events_worker.replicas),
    )
    yield from ((component, count) for is_used, component, count in optional if is_used)
