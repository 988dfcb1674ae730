"""The monitors, alerts and dashboard of a Celery app.

All metrics come from the broker, the Redis exporter and Flower, so the app needs no code for them.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import cast

import pulumi

from ..engine.inputs import derive
from ..kubernetes.cluster import Cluster
from ..kubernetes.flows import Pods
from ..kubernetes.probes import METRICS
from .panels import Panel, Unit
from .per_component import ComponentMonitoring
from .queries import build_job_selector
from .queues import WatchedQueues, Wording, build_gauge_query
from .rules import Alert, critical, warning
from .stores import build_rewrite_alert
from .targets import Target, build_job_relabeling, declare_service, endpoint
from .tasks import build_task_alert, build_task_panels

_DELAYS = "celery_delayed_[0-9]+"
"""The queues in which Celery keeps tasks with a countdown, an ETA or a retry's delay."""
_FULL_AT = 0.9
_WORDING = Wording(
    alert_prefix="Celery",
    owner="app",
    message="task",
    consumer="worker",
    dead_letter_causes="rejected, expired, unroutable, too slow or killed their workers",
)


def watch_app(
    name: str,
    *,
    namespace: pulumi.Input[str],
    cluster: Cluster,
    broker: Mapping[str, pulumi.Input[str]],
    vhost: pulumi.Input[str],
    queues: Sequence[str],
    dead_letters: Sequence[str],
    redis: Pods | None,
    backlog: pulumi.Input[int],
    opts: pulumi.ResourceOptions,
    flower: Mapping[str, str] | None,
) -> None:
    """Monitors an app. Declares nothing in a cluster without Prometheus.

    ``broker`` identifies the RabbitmqCluster, and ``flower`` has the labels of Flower's pods.
    """
    if not cluster.prometheus_namespace:
        return
    watch = ComponentMonitoring(name, "celery_app", namespace, cluster, opts)
    job = watch.job_label("queues")
    watched = WatchedQueues(work=queues, dead_letters=dead_letters, patterns=[_DELAYS], wording=_WORDING)
    watched.declare_monitor(watch, "queues", broker, vhost)
    alerts: list[pulumi.Input[Iterable[Alert]]] = [derive(watched.build_alerts, job, backlog)]
    panels = [derive(watched.build_panels, job), derive(_build_delay_panels, job)]
    if redis is not None:
        results = watch.job_label("results")
        target = Target(name=f"{name}-results", namespace=redis.namespace, pods=dict(redis.labels), port=METRICS.name)
        relabelled = endpoint(METRICS.name) | {"relabelings": [build_job_relabeling(results)]}
        watch.declare_monitor("results", declare_service(target, opts), relabelled, redis.namespace)
        alerts.append(derive(_build_result_alerts, results))
        panels.append(derive(_build_result_panels, results))
    if flower is not None:
        tasks = watch.job_label("tasks")
        target = Target(name=f"{name}-tasks", namespace=namespace, pods=flower, port=cast(int, METRICS.number))
        scraped = endpoint(METRICS.name) | {"relabelings": [build_job_relabeling(tasks)]}
        watch.declare_monitor("tasks", declare_service(target, opts), scraped)
        alerts.append(derive(lambda known: [build_task_alert(known)], tasks))
        panels.append(derive(build_task_panels, tasks))
    watch.declare_alerts(*alerts)
    watch.declare_dashboard("Celery app", *panels)


def _build_result_alerts(job: str) -> Iterator[Alert]:
    used, limit = _build_memory_queries(job)
    yield critical(
        name="CeleryResultsDown",
        expr=f"(max({build_job_selector('redis_up', job)}) or vector(0)) == 0",
        lasting="2m",
        summary="The app's Redis result backend is not responding",
        description="Results can be neither stored nor read, and chords do not finish.",
    )
    yield warning(
        name="CeleryResultsFull",
        expr=f"{used} / {limit} > {_FULL_AT}",
        lasting="5m",
        summary="Results take {{ $value | humanizePercentage }} of Redis' memory",
        description="A full Redis refuses new results.",
    )
    yield build_rewrite_alert(job)


def _build_memory_queries(job: str) -> tuple[str, str]:
    return (
        f"max({build_job_selector('redis_memory_used_bytes', job)})",
        f"max({build_job_selector('redis_memory_max_bytes', job)})",
    )


def _build_delay_panels(job: str) -> Iterator[Panel]:
    delayed = build_gauge_query(job, "messages", f'queue=~"{_DELAYS}"')
    yield Panel("Tasks that are delayed", Unit.COUNT, {"tasks": f"sum({delayed})"}, "By a countdown, ETA or retry.")


def _build_result_panels(job: str) -> Iterator[Panel]:
    used, limit = _build_memory_queries(job)
    yield Panel("Memory of the results", Unit.BYTES, {"used": used, "bound": limit})
