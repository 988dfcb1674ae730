"""The alerts and dashboards of the components."""

import functools
import json
from typing import Any

import eco2
import pulumi

from infra.library.kubernetes.cluster import Cluster
from infra.library.kubernetes.flows import pods_of
from infra.library.monitoring.brokers import watch_brokers
from infra.library.monitoring.celery import watch_app
from tests.common.recording import Recording, record

MONITORED = Cluster(
    prometheus_namespace="metrics", prometheus_release="theirs", runbooks="https://wiki.example/runbooks"
)
QUEUES = ("celery", "reports.big")
DEAD = ("dead.celery", "dead.reports.big")


@functools.cache
def record_monitored(has_prometheus: bool = True) -> Recording:
    def program() -> None:
        cluster = MONITORED if has_prometheus else Cluster()
        opts = pulumi.ResourceOptions()
        for name in ("mq", "other"):
            watch_brokers(name, namespace=name, replicas=3, cluster=cluster, opts=opts)
        for name, redis in (("shop", pods_of("shop", "shop-results", "redis")), ("blog", None)):
            watch_app(
                name,
                namespace=name,
                cluster=cluster,
                broker={"name": "mq", "namespace": "mq"},
                vhost=name,
                queues=QUEUES,
                dead_letters=DEAD,
                redis=redis,
                backlog=100,
                flower={"app": "flower"} if redis else None,
                opts=opts,
            )
        if has_prometheus:
            queues = [
                eco2.Queue(name="orders", retry_after="1m", policy={"max-length": 100}),
                eco2.Queue(name="log", type="stream"),
                eco2.Queue(name="exports", policy={"consumer-timeout": 7_200_000}),
            ]
            eco2.Vhost("shop", broker=eco2.RabbitMQ.existing("mq", namespace="mq", cluster=cluster), queues=queues)

    return record(program)


def groups() -> list[dict[str, Any]]:
    return [group for resource in record_monitored().of_kind("PrometheusRule") for group in resource.spec["groups"]]


def component_alerts() -> list[dict[str, Any]]:
    return [rule for group in groups() for rule in group["rules"]]


def component_dashboards() -> dict[str, dict[str, Any]]:
    """Returns the dashboards by file name."""
    maps = record_monitored().of_kind("ConfigMap")
    return {file: json.loads(text) for resource in maps for file, text in resource.inputs["data"].items()}
