"""The monitors and alerts of Redis, and of PostgreSQL with CloudNativePG.

A pod that Prometheus cannot reach counts as down.
"""

from collections.abc import Iterable, Iterator, Mapping

import pulumi

from ..engine.inputs import derive
from ..kubernetes.cluster import Cluster
from ..kubernetes.flows import Pods
from ..kubernetes.probes import METRICS
from .per_component import ComponentMonitoring
from .queries import build_job_selector
from .rules import Alert, critical, warning
from .targets import Target, build_job_relabeling, declare_service, endpoint

POSTGRES_METRICS_PORT = 9187


def monitor_redis(
    name: str,
    *,
    servers: Pods,
    sentinels: Pods | None,
    pods: int,
    cluster: Cluster,
    opts: pulumi.ResourceOptions,
    with_rewrites: bool = False,
) -> None:
    """Monitors a single server, or ``pods`` servers and as many Sentinels. Declares nothing without Prometheus.

    ``with_rewrites`` adds the alert for failing rewrites, which a Celery app has among its own alerts.
    """
    if not cluster.prometheus_namespace:
        return
    watch = ComponentMonitoring(name, "redis", servers.namespace, cluster, opts)
    server_job = _declare_service_monitor(watch, "servers", dict(servers.labels), METRICS.name)
    alerts: list[pulumi.Input[Iterable[Alert]]] = []
    if sentinels is not None:
        sentinel_job = _declare_service_monitor(watch, "sentinels", dict(sentinels.labels), METRICS.name)
        alerts.append(derive(build_redis_alerts, server_job, sentinel_job, pods))
    if with_rewrites:
        alerts.append(derive(lambda job: [build_rewrite_alert(job)], server_job))
    watch.declare_alerts(*alerts)


def monitor_postgres(
    name: str,
    *,
    namespace: pulumi.Input[str],
    instances: int,
    backup_max_age_hours: pulumi.Input[int],
    cluster: Cluster,
    opts: pulumi.ResourceOptions,
) -> None:
    """Monitors the CloudNativePG Cluster ``name``. A ``backup_max_age_hours`` of 0 means that it has no backups.

    Declares nothing in a cluster without Prometheus.
    """
    if not cluster.prometheus_namespace:
        return
    watch = ComponentMonitoring(name, "postgres", namespace, cluster, opts)
    job = _declare_service_monitor(watch, "instances", instance_labels(name), POSTGRES_METRICS_PORT)
    watch.declare_alerts(derive(build_postgres_alerts, job, name, instances, backup_max_age_hours))


def instance_labels(name: str) -> dict[str, str]:
    """Selects the primary and the standbys, but not the pods of the operator's Jobs."""
    return {"cnpg.io/cluster": name, "cnpg.io/podRole": "instance"}


def _declare_service_monitor(
    watch: ComponentMonitoring, part: str, pods: Mapping[str, pulumi.Input[str]], port: int | str
) -> pulumi.Input[str]:
    """Declares a ServiceMonitor for the pods, and returns its ``job`` label."""
    target = Target(name=f"{watch.name}-{part}", namespace=watch.namespace, pods=pods, port=port)
    job = watch.job_label(part)
    watch.declare_monitor(
        part,
        declare_service(target, watch.opts),
        endpoint(METRICS.name) | {"relabelings": [build_job_relabeling(job)]},
    )
    return job


def _count_or_zero(series: str) -> str:
    return f"(count({series}) or vector(0))"


def build_rewrite_alert(servers: str, *matchers: str) -> Alert:
    status = build_job_selector("redis_aof_last_bgrewrite_status", servers, *matchers)
    return critical(
        name="RedisRewriteFails",
        # Redis exits when its volume is full, and reports success after each restart until a rewrite fails again.
        expr=f"min_over_time({status}[5m]) == 0",
        lasting="10m",
        summary="{{ $labels.pod }} cannot rewrite Redis' append-only file",
        description="Deleted data stays on the volume, and Redis stops when the volume is full.",
    )


def build_redis_alerts(servers: str, sentinels: str, pods: int, *matchers: str) -> Iterator[Alert]:
    """Yields the Redis alerts. ``servers`` and ``sentinels`` are ``job`` labels, which ``matchers`` narrow down."""
    primaries = build_job_selector("redis_instance_info", servers, *matchers, 'role="master"')
    replicas = _count_or_zero(f"{build_job_selector('redis_master_link_up', servers, *matchers)} == 1")
    yield critical(
        name="RedisWithoutPrimary",
        expr=f"{_count_or_zero(primaries)} == 0",
        lasting="1m",
        summary="Redis has no primary",
        description="Nothing can be written, and the Sentinels have not promoted a replica.",
    )
    yield critical(
        name="RedisWithoutReplicas",
        expr=f"{replicas} == 0 and on () {primaries}",
        lasting="1m",
        summary="The Redis primary has no connected replica",
        description="The primary refuses writes until a replica connects.",
    )
    yield warning(
        name="RedisReplicaDown",
        expr=f"{replicas} < {pods - 1}",
        lasting="5m",
        summary=f"{{{{ $value }}}} of {pods - 1} Redis replicas are connected to the primary",
        description="Another failure may stop all writes.",
    )
    # Each Sentinel reports whether it reaches enough others for the quorum and for the election.
    status = build_job_selector("redis_sentinel_master_ckquorum_status", sentinels, *matchers)
    with_quorum = _count_or_zero(f"{status} == 1")
    yield critical(
        name="SentinelsWithoutQuorum",
        expr=f"{with_quorum} == 0",
        lasting="1m",
        summary="Too few Sentinels reach each other for a failover",
        description="If the Redis primary fails, no replica takes over.",
    )
    yield warning(
        name="SentinelDown",
        expr=f"{with_quorum} < {pods}",
        lasting="5m",
        summary=f"{{{{ $value }}}} of {pods} Sentinels can take part in a failover",
        description="Another failure may make a Redis failover impossible.",
    )


def build_postgres_alerts(job: str, name: str, instances: int, backup_max_age_hours: int) -> Iterator[Alert]:
    # An instance that is down or fenced keeps exporting the results of its last queries.
    primary = (
        f"({build_job_selector('cnpg_pg_replication_in_recovery', job)} == 0"
        f" and on (pod) {build_job_selector('cnpg_collector_up', job)} == 1"
        f" unless on (pod) {build_job_selector('cnpg_collector_fencing_on', job)} == 1)"
    )
    yield critical(
        name="PostgresWithoutPrimary",
        expr=f"{_count_or_zero(primary)} == 0",
        lasting="2m",
        summary="PostgreSQL has no primary",
        description="Nothing can be read or written, and the operator has not promoted a standby.",
    )
    if instances > 1:
        yield from _build_standby_alerts(job, name, instances, primary)
    if backup_max_age_hours:
        yield from _build_backup_alerts(job, backup_max_age_hours, primary)


def _build_standby_alerts(job: str, name: str, instances: int, primary: str) -> Iterator[Alert]:
    # Match the instances by name, because Debezium and pg_basebackup are replication clients too.
    senders = build_job_selector("cnpg_pg_stat_replication_backend_start", job, f'application_name=~"{name}-[0-9]+"')
    standbys = _count_or_zero(f"{senders} and on (pod) {primary}")
    yield critical(
        name="PostgresWithoutStandby",
        expr=f"{standbys} == 0 and on () {primary}",
        lasting="2m",
        summary="The PostgreSQL primary has no connected standby",
        description="Every commit waits for a synchronous standby.",
    )
    yield warning(
        name="PostgresStandbyDown",
        expr=f"{standbys} < ${{standbys}}",
        parameters={"standbys": instances - 1},
        lasting="5m",
        summary=f"{{{{ $value }}}} of {instances - 1} PostgreSQL standbys are connected to the primary",
        description="Another failure may stop all writes.",
    )


def _build_backup_alerts(job: str, max_age_hours: int, primary: str) -> Iterator[Alert]:
    # The timestamp is 0 before the first backup, so that backup must finish within the alert's 30 minutes.
    last = f"(max({build_job_selector('cnpg_collector_last_available_backup_timestamp', job)}) or vector(0))"
    yield warning(
        name="BackupTooOld",
        expr=f"time() - {last} > ${{hours}} * 3600",
        parameters={"hours": max_age_hours},
        lasting="30m",
        summary=f"PostgreSQL has had no successful backup in the last {max_age_hours} hours",
        description="A restore would begin at an older backup, if there is one.",
    )
    failed, archived = (
        build_job_selector(f"cnpg_pg_stat_archiver_last_{outcome}_time", job) for outcome in ("failed", "archived")
    )
    yield critical(
        name="WalArchivingFails",
        expr=f"{failed} > {archived} and on (pod) {primary}",
        lasting="10m",
        summary="{{ $labels.pod }} cannot archive PostgreSQL's write-ahead log to the backup bucket",
        description="A restore would miss all later changes, and the log will eventually fill the volume.",
    )
