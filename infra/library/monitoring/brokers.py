"""The monitor, alerts and dashboard of a RabbitMQ cluster."""

from collections.abc import Iterator, Sequence

import pulumi

from ..engine.inputs import derive
from ..kubernetes.cluster import Cluster
from ..kubernetes.labels import selector
from .panels import Panel, Unit
from .per_component import ComponentMonitoring
from .queries import build_job_selector
from .rules import Alert, critical, warning
from .targets import build_job_relabeling, endpoint

BROKER_METRICS_PORT = 15692
BROKER_METRICS_PORT_NAME = "prometheus"
"""The name that the cluster operator gives this port in the brokers' Service."""

CERTIFICATE_DAYS = 14
_MEMORY_HIGH = 0.8
"""The share of the memory alarm's threshold above which a broker's memory is high."""
_DISK_LOW = 1.25
"""Free disk space is low below this multiple of the alarm's threshold. The smallest valid volume starts at 1.33."""
_DISK_FORECAST = 4
"""The trend of the free disk space counts only below this multiple, so that a burst on a large volume is ignored."""


def watch_brokers(
    name: str, *, namespace: pulumi.Input[str], replicas: int, cluster: Cluster, opts: pulumi.ResourceOptions
) -> None:
    """Watches the RabbitmqCluster ``name``. Declares nothing in a cluster without Prometheus."""
    if not cluster.prometheus_namespace:
        return
    watch = ComponentMonitoring(name, "rabbitmq", namespace, cluster, opts)
    job = watch.job_label("brokers")
    # The operator labels the brokers' Service like its pods.
    watch.declare_monitor(
        "brokers",
        selector(name, "rabbitmq"),
        endpoint(BROKER_METRICS_PORT_NAME) | {"relabelings": [build_job_relabeling(job)]},
    )
    waiting = "publishers and consumers wait"
    watch.declare_alerts(
        derive(missing_broker_alerts, job, replicas, waiting),
        derive(resource_alarm_alerts, job, "Consumers keep working."),
        derive(resource_warning_alerts, job),
        derive(lambda known: [certificate_expiry_alert(known)], namespace),
    )
    watch.declare_dashboard("RabbitMQ", derive(build_broker_panels, job, job))


def missing_broker_alerts(job: str, brokers: int, impact: str, *matchers: str) -> Iterator[Alert]:
    """Yields the alerts for missing brokers. A broker that Prometheus cannot reach counts as down."""
    up = f"(sum({build_job_selector('up', job, *matchers)}) or vector(0))"
    majority = brokers // 2 + 1
    yield critical(
        name="NoMajority",
        expr=f"{up} < ${{majority}}",
        parameters={"majority": majority},
        lasting="1m",
        summary="{{ $value }} of the brokers are reachable",
        description=f"Quorum queues need {majority} of {brokers}. Until then {impact}.",
    )
    yield warning(
        name="BrokerDown",
        expr=f"{up} < ${{brokers}}",
        parameters={"brokers": brokers},
        lasting="5m",
        summary="{{ $value }} of the brokers are reachable",
        description=f"There should be {brokers}. Another failure may stop the queues.",
    )


def resource_alarm_alerts(job: str, impact: str, *matchers: str) -> Iterator[Alert]:
    for name, metric, resource in (
        ("MemoryAlarm", "rabbitmq_alarms_memory_used_watermark", "memory"),
        ("DiskAlarm", "rabbitmq_alarms_free_disk_space_watermark", "disk space"),
    ):
        yield critical(
            name=name,
            expr=f"max by (pod) ({build_job_selector(metric, job, *matchers)}) > 0",
            lasting="15s",
            summary=f"{{{{ $labels.pod }}}} is low on {resource}",
            description=f"All brokers block all publishers until the alarm clears. {impact}",
        )


def resource_warning_alerts(job: str, *matchers: str) -> Iterator[Alert]:
    """Yields the alerts that precede the alarms. They use the thresholds that each broker reports."""

    def select(metric: str) -> str:
        return build_job_selector(f"rabbitmq_{metric}_bytes", job, *matchers)

    yield warning(
        name="BrokerMemoryHigh",
        expr=f"max by (pod) ({select('process_resident_memory')} / {select('resident_memory_limit')}) > {_MEMORY_HIGH}",
        lasting="5m",
        summary="{{ $labels.pod }} uses {{ $value | humanizePercentage }} of the memory that triggers its alarm",
        description="At 100%, all brokers block all publishers.",
    )
    free, limit = select("disk_space_available"), select("disk_space_available_limit")
    is_filling = f"{free} < {_DISK_FORECAST} * {limit} and predict_linear({free}[30m], 2 * 3600) < {limit}"
    yield warning(
        name="BrokerDiskLow",
        expr=f"min by (pod) ({free} < {_DISK_LOW} * {limit} or ({is_filling}))",
        lasting="5m",
        summary="{{ $labels.pod }} has {{ $value | humanize1024 }}B of free disk space",
        description="The disk alarm is close, or less than two hours away at this rate. It blocks all publishers.",
    )


def certificate_expiry_alert(*namespaces: str) -> Alert:
    """Returns an alert that needs cert-manager's metrics, because the brokers do not report their certificates.

    Unless its monitor sets ``honorLabels``, ``namespace`` is cert-manager's own, and the certificate's is in
    ``exported_namespace``.
    """
    expiry = "certmanager_certificate_expiration_timestamp_seconds"
    pattern = "|".join(namespaces)
    honored = f'{expiry}{{namespace=~"{pattern}",exported_namespace=""}}'
    exported = f'{expiry}{{exported_namespace=~"{pattern}"}}'
    renamed = f'label_replace({exported}, "namespace", "$1", "exported_namespace", "(.+)")'
    return warning(
        name="CertificateEnds",
        expr=f"({honored} or {renamed}) - time() < {CERTIFICATE_DAYS} * 86400",
        lasting="1h",
        summary="Certificate {{ $labels.name }} of {{ $labels.namespace }} expires in {{ $value | humanizeDuration }}",
        description="cert-manager should have renewed it already. Clients cannot connect after it expires.",
    )


def build_broker_panels(job: str, measured_by: str, queue_panels: Sequence[Panel] = ()) -> tuple[Panel, ...]:
    """Returns the panels. ``job`` counts the brokers. An empty ``measured_by`` shows every broker in the cluster."""

    def broker_metric(metric: str) -> str:
        return build_job_selector(f"rabbitmq_{metric}", measured_by)

    def build_rate_query(event: str) -> str:
        return f"sum(rate({broker_metric(f'global_messages_{event}_total')}[5m]))"

    return (
        Panel("Brokers that answer", Unit.COUNT, {"up": f"sum({build_job_selector('up', job)})"}),
        Panel(
            "Alarms",
            Unit.COUNT,
            {
                "memory, {{pod}}": f"max by (pod) ({broker_metric('alarms_memory_used_watermark')})",
                "disk, {{pod}}": f"max by (pod) ({broker_metric('alarms_free_disk_space_watermark')})",
            },
            "While one is 1, all publishers are blocked.",
        ),
        *queue_panels,
        Panel(
            "Messages",
            Unit.PER_SECOND,
            {
                "published": build_rate_query("received"),
                "confirmed": build_rate_query("confirmed"),
                "delivered": build_rate_query("delivered"),
                "acknowledged": build_rate_query("acknowledged"),
                "delivered again": build_rate_query("redelivered"),
            },
        ),
        Panel(
            "Memory",
            Unit.BYTES,
            {
                "{{pod}}": broker_metric("process_resident_memory_bytes"),
                "bound": f"max({broker_metric('resident_memory_limit_bytes')})",
            },
        ),
        Panel(
            "Free disk",
            Unit.BYTES,
            {
                "{{pod}}": broker_metric("disk_space_available_bytes"),
                "bound": f"max({broker_metric('disk_space_available_limit_bytes')})",
            },
        ),
        Panel(
            "Connections",
            Unit.COUNT,
            {"{{pod}}": broker_metric("connections"), "channels of {{pod}}": broker_metric("channels")},
        ),
    )
