"""The monitor, alerts and dashboard of a RabbitMQ cluster."""

from collections.abc import Iterator, Sequence

import pulumi

from ..cluster import Cluster
from ..kubernetes.labels import selector
from ..rabbitmq.cluster import METRICS_PORT_NAME
from ._watch import Watch
from .panels import Panel, Unit
from .queries import _of_job
from .rules import Alert, critical, warning
from .targets import _as_job, endpoint

CERTIFICATE_DAYS = 14


def watch_brokers(name: str, *, namespace: str, replicas: int, cluster: Cluster, opts: pulumi.ResourceOptions) -> None:
    """Watches the RabbitmqCluster ``name``. Declares nothing in a cluster without Prometheus."""
    if not cluster.prometheus_namespace:
        return
    watch = Watch(name, "rabbitmq", namespace, cluster, opts)
    job = watch.job("brokers")
    # The operator labels the brokers' Service like its pods.
    watch.monitor("brokers", selector(name, "rabbitmq"), endpoint(METRICS_PORT_NAME) | {"relabelings": [_as_job(job)]})
    waiting = "publishers and consumers wait"
    watch.alerts(
        [*_missing(job, replicas, waiting), *_alarms(job, "Consumers keep working."), _certificate_ends(namespace)]
    )
    watch.dashboard(f"RabbitMQ {namespace}/{name}", _panels(job, job))


def _missing(job: str, brokers: int, meanwhile: str) -> Iterator[Alert]:
    """Yields the alerts for missing brokers. A broker that Prometheus cannot reach counts as down."""
    up, majority = f"(sum({_of_job('up', job)}) or vector(0))", brokers // 2 + 1
    yield critical(
        name="NoMajority",
        expr=f"{up} < {majority}",
        lasting="1m",
        summary="{{ $value }} of the brokers are reachable",
        description=f"Quorum queues need {majority} of {brokers}. Until then {meanwhile}.",
    )
    yield warning(
        name="BrokerDown",
        expr=f"{up} < {brokers}",
        lasting="5m",
        summary="{{ $value }} of the brokers are reachable",
        description=f"There should be {brokers}. Another failure may stop the queues.",
    )


def _alarms(job: str, meanwhile: str) -> Iterator[Alert]:
    for name, metric, what in (
        ("MemoryAlarm", "rabbitmq_alarms_memory_used_watermark", "memory"),
        ("DiskAlarm", "rabbitmq_alarms_free_disk_space_watermark", "disk space"),
    ):
        yield critical(
            name=name,
            expr=f"max by (pod) ({_of_job(metric, job)}) > 0",
            lasting="15s",
            summary=f"{{{{ $labels.pod }}}} is low on {what}",
            description=f"All brokers block all publishers until the alarm clears. {meanwhile}",
        )


def _certificate_ends(*namespaces: str) -> Alert:
    """Returns an alert that needs cert-manager's metrics, because the brokers do not report their certificates."""
    return warning(
        name="CertificateEnds",
        expr="certmanager_certificate_expiration_timestamp_seconds"
        f'{{namespace=~"{"|".join(namespaces)}"}} - time() < {CERTIFICATE_DAYS} * 86400',
        lasting="1h",
        summary="Certificate {{ $labels.name }} of {{ $labels.namespace }} expires in {{ $value | humanizeDuration }}",
        description="cert-manager should have renewed it already. Clients cannot connect after it expires.",
    )


def _panels(job: str, measured_by: str, of_queues: Sequence[Panel] = ()) -> tuple[Panel, ...]:
    """Returns the panels. ``job`` counts the brokers. An empty ``measured_by`` shows every broker in the cluster."""

    def own(metric: str) -> str:
        return _of_job(f"rabbitmq_{metric}", measured_by)

    def rate(event: str) -> str:
        return f"sum(rate({own(f'global_messages_{event}_total')}[5m]))"

    return (
        Panel("Brokers that answer", Unit.COUNT, {"up": f"sum({_of_job('up', job)})"}),
        Panel(
            "Alarms",
            Unit.COUNT,
            {
                "memory, {{pod}}": f"max by (pod) ({own('alarms_memory_used_watermark')})",
                "disk, {{pod}}": f"max by (pod) ({own('alarms_free_disk_space_watermark')})",
            },
            "While one is 1, all publishers are blocked.",
        ),
        *of_queues,
        Panel(
            "Messages",
            Unit.PER_SECOND,
            {
                "published": rate("received"),
                "confirmed": rate("confirmed"),
                "delivered": rate("delivered"),
                "acknowledged": rate("acknowledged"),
                "delivered again": rate("redelivered"),
            },
        ),
        Panel(
            "Memory",
            Unit.BYTES,
            {"{{pod}}": own("process_resident_memory_bytes"), "bound": f"max({own('resident_memory_limit_bytes')})"},
        ),
        Panel(
            "Free disk",
            Unit.BYTES,
            {"{{pod}}": own("disk_space_available_bytes"), "bound": f"max({own('disk_space_available_limit_bytes')})"},
        ),
        Panel("Connections", Unit.COUNT, {"{{pod}}": own("connections"), "channels of {{pod}}": own("channels")}),
    )
