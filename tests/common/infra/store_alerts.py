"""Declares stores, and lists their alerts."""

import functools
from typing import Any

import pulumi

from infra.library.kubernetes.cluster import Cluster
from infra.library.kubernetes.flows import pods_of
from infra.library.monitoring.alertmanager import UNDELIVERED
from infra.library.monitoring.stores import monitor_postgres, monitor_redis
from infra.library.postgres.component import PostgreSQL
from tests.common.recording import Recording, record
from tests.common.stacks import PINNED

MONITORED = Cluster(prometheus_namespace="metrics")


@functools.cache
def record_monitored(has_prometheus: bool = True, instances: int = 3, backup_hours: int = 1) -> Recording:
    def program() -> None:
        cluster = MONITORED if has_prometheus else Cluster()
        opts = pulumi.ResourceOptions()
        servers, sentinels = (pods_of("cache", "cache", component) for component in ("redis", "sentinel"))
        monitor_redis(
            "cache", servers=servers, sentinels=sentinels, pods=3, cluster=cluster, opts=opts, with_rewrites=True
        )
        monitor_postgres(
            "db", namespace="db", instances=instances, backup_max_age_hours=backup_hours, cluster=cluster, opts=opts
        )

    return record(program)


def groups() -> list[dict[str, Any]]:
    of_stores = [
        group for resource in record_monitored().of_kind("PrometheusRule") for group in resource.spec["groups"]
    ]
    return [*of_stores, {"name": "alertmanager", "rules": [UNDELIVERED.document("")]}]


def store_alerts() -> list[dict[str, Any]]:
    return [rule for group in groups() for rule in group["rules"]]


def database(**arguments: Any) -> Recording:
    return record(lambda: PostgreSQL("db", **{"password": "not-a-real-password", "cluster": PINNED, **arguments}))
