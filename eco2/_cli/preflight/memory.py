"""Checks that the nodes have enough memory for the stack's requests."""

from collections.abc import Iterator

from eco2._cli import program
from eco2._cli.findings import Finding, ok_finding, warning_finding
from eco2._cli.preflight.nodes import find_application_nodes, may_add_nodes
from eco2._cli.preflight.replicas import REPLICAS_OF_STORES, count_brokers, count_store_replicas
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient
from eco2._project.program_code import find_calls
from infra.config.resources import Component
from infra.config.settings import Settings
from infra.library.kubernetes.resources import amount

_GIB = 2**30
_WITHOUT_SETTINGS = 1.75 * _GIB
"""An allowance for the operators, exporters, Jobs and Kubernetes' own pods."""
_FOR_FAILOVER = 0.75 * _GIB
"""An allowance for what high availability adds, such as Sentinels and PostgreSQL's operator."""
_DEFAULT_BROKER, _DEFAULT_POSTGRES, _DEFAULT_REDIS = 2 * _GIB, _GIB, _GIB / 2
"""What one replica of each component requests by default."""


def check_memory(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Only warns, because the need is an estimate."""
    nodes = find_application_nodes(stack, cluster)
    if not (stack.is_eco2 or stack.is_on("production")) or not nodes or may_add_nodes(cluster):
        return
    needed = estimate_memory(program.load_settings(stack)) if stack.is_eco2 else _estimate_library_memory(stack)
    subject = "The stack needs" if stack.is_eco2 else "With default sizes, and without your app, the stack needs"
    available = sum(amount(node["status"].get("allocatable", {}).get("memory", "0")) for node in nodes)
    text = f"{subject} about {needed / _GIB:.1f} GiB, and the application's nodes have {available / _GIB:.1f} GiB."
    if available < needed:
        fix = "Add a node, or give a local cluster's virtual machine more memory."
        yield warning_finding("memory", f"{text} Some pods may stay pending. {fix}")
    else:
        yield ok_finding("memory", f"{text} Other applications' pods are not counted.")


def _estimate_library_memory(stack: Stack) -> float:
    """Assumes the components' defaults, because the settings do not show what a program of the user's own requests."""
    brokers = 0 if stack.has_setting("rabbitmqNodeDomain") else count_brokers(stack)
    stores = count_store_replicas(stack)
    requests = {
        "RabbitMQ": brokers * _DEFAULT_BROKER,
        "PostgreSQL": stores * _DEFAULT_POSTGRES,
        "RedisResults": stores * _DEFAULT_REDIS,
    }
    return _WITHOUT_SETTINGS + sum(requests.get(callee, 0) for callee, _ in find_calls(stack.folder))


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
