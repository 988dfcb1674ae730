"""Scrape targets: ServiceMonitors, and the Services through which they find pods."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pulumi
from pulumi_kubernetes.core.v1 import Service, ServicePortArgs, ServiceSpecArgs

from ..engine.inputs import InputMap
from ..kubernetes import exceptions
from ..kubernetes.labels import labels, metadata_of, selector
from ..kubernetes.probes import METRICS
from ..kubernetes.releases import Certificate
from . import secure_metrics
from .objects import MonitoringObject, found_by

INTERVAL_SECONDS = 15
TIMEOUT_SECONDS = 14
"""Prometheus rejects a timeout that is longer than the interval."""

QUEUE_FAMILIES = ("queue_coarse_metrics", "queue_consumer_count")
"""The per-queue metric families of /metrics/detailed. /metrics has only their totals. See
https://www.rabbitmq.com/docs/prometheus#detailed-endpoint
"""

PROMETHEUS = "prometheus"
ALERTMANAGER = "alertmanager"
OPERATOR = "prometheus-operator"
PROMETHEUS_OPERATOR_PORT = 8080

JOB_LABEL = "app.kubernetes.io/component"
"""The Service label whose value becomes the ``job`` label of the metrics."""


@dataclass(frozen=True, kw_only=True)
class Target:
    """Pods that serve /metrics. ``name`` becomes their ``job`` label."""

    name: str
    namespace: pulumi.Input[str]
    pods: Mapping[str, pulumi.Input[str]]
    port: int | str
    is_secure: bool = False
    """The page requires HTTPS and a Kubernetes token."""
    certificate: Certificate | None = None
    """The certificate with which Prometheus verifies a secure endpoint. With None, it skips verification."""


def declare_target(row: Target, *, release: pulumi.Input[str], opts: pulumi.ResourceOptions) -> None:
    """Declares the Service and the ServiceMonitor, and a token for Prometheus if the target needs one."""
    services = declare_service(row, opts)
    scraped = endpoint(METRICS.name)
    if row.is_secure:
        token = secure_metrics.declare_reader(row.name, row.namespace, opts)
        scraped |= secure_metrics.endpoint_settings(row.name, row.certificate)
        opts = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=[token]))
    declare_monitor(row.name, row.namespace, services, [scraped], release=release, opts=opts)


def declare_service(row: Target, opts: pulumi.ResourceOptions) -> dict[str, str]:
    """Declares the target's Service, and returns the labels by which a monitor selects it."""
    name = f"{row.name}-metrics"
    annotations = exceptions.annotations("Service", name, row.namespace)
    metadata = metadata_of(name, row.namespace, row.name, row.name, annotations)
    Service(name, metadata=metadata, spec=service_spec(row), opts=opts)
    return selector(row.name, row.name)


def declare_monitor(
    name: str,
    namespace: pulumi.Input[str],
    services: InputMap[str],
    endpoints: Sequence[pulumi.Input[Mapping[str, Any]]],
    *,
    release: pulumi.Input[str],
    opts: pulumi.ResourceOptions,
    watched: pulumi.Input[str] = "",
    resource_name: str = "",
) -> None:
    """Declares a ServiceMonitor. ``watched`` is the namespace of the Services, if it is not the monitor's own."""
    MonitoringObject(
        f"{resource_name or name}-monitor",
        "ServiceMonitor",
        name=name,
        namespace=namespace,
        labels={**labels(name, "monitor"), **found_by(release)},
        spec={
            "jobLabel": JOB_LABEL,
            "namespaceSelector": {"matchNames": [watched or namespace]},
            "selector": {"matchLabels": services},
            "endpoints": endpoints,
        },
        opts=opts,
    )


def service_spec(row: Target) -> ServiceSpecArgs:
    """Returns a headless Service for discovery. It includes pods that are not ready, so they are scraped too."""
    return ServiceSpecArgs(
        cluster_ip="None",
        publish_not_ready_addresses=True,
        selector=row.pods,
        ports=[ServicePortArgs(name=METRICS.name, port=METRICS.number, target_port=row.port)],
    )


def endpoint(port: str) -> dict[str, Any]:
    return {"port": port, "interval": f"{INTERVAL_SECONDS}s", "scrapeTimeout": f"{TIMEOUT_SECONDS}s"}


def per_queue_endpoint(vhost: str, families: Sequence[str] = QUEUE_FAMILIES) -> dict[str, Any]:
    """Returns the endpoint settings that scrape the per-queue metrics of a vhost."""
    return {"path": "/metrics/detailed", "params": {"vhost": [vhost], "family": list(families)}}


def build_job_relabeling(job: pulumi.Input[str]) -> dict[str, pulumi.Input[str]]:
    """Returns a relabeling that sets the ``job`` label."""
    return {"action": "replace", "targetLabel": "job", "replacement": job}
