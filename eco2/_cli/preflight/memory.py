"""Checks that the nodes have enough memory for the requests of Eco²'s own stack."""

from collections.abc import Iterator

from eco2._cli import program
from eco2._cli.findings import Finding, ok_finding, warning_finding
from eco2._cli.preflight.nodes import REPLICAS_OF_STORES, find_application_nodes, may_add_nodes
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient
from infra.config.resources import Component
from infra.config.settings import Settings
from infra.library.kubernetes.resources import amount

_GIB = 2**30
_WITHOUT_SETTINGS = 1.75 * _GIB
"""An allowance for the operators, exporters, Jobs and Kubernetes' own pods."""
_FOR_FAILOVER = 0.75 * _GIB
"""An allowance for what high availability adds, such as Sentinels and PostgreSQL's operator."""


def check_memory(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Only warns, because the need is an estimate. The settings do not show what another program requests."""
    nodes = find_application_nodes(stack, cluster)
    if not stack.is_eco2 or not nodes or may_add_nodes(cluster):
        return
    needed = estimate_memory(program.load_settings(stack))
    available = sum(amount(node["status"].get("allocatable", {}).get("memory", "0")) for node in nodes)
    text = (
        f"The stack needs about {needed / _GIB:.1f} GiB, and the application's nodes have {available / _GIB:.1f} GiB."
    )
    if available < needed:
        fix = "Add a node, or give a local cluster's virtual machine more memory."
        yield warning_finding("memory", f"{text} Some pods may stay pending. {fix}")
    else:
        yield ok_finding("memory", f"{text} Other applications' pods are not counted.")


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
        (settings._has_own_redis, settings.redis, stores),
        (settings._has_own_postgres, settings.postgres, stores),
        (not broker.existing and not broker.node_domain, broker, broker.replicas),
        (settings.monitoring.operator, settings.monitoring, 1),
        (settings.model.is_builtin, settings.model, settings.model.replicas),
        (kafka.is_used and not kafka.bootstrap, kafka, kafka.replicas),
        (kafka.is_used, settings.kafka_connect, 1),
        (kafka.is_used, settings.events_worker, settings.events_worker.replicas),
    )
    yield from ((component, count) for is_used, component, count in optional if is_used)
