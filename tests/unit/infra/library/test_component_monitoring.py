"""Tests the monitoring of brokers and Celery apps. The stack has two of each, which must not be confused."""

import re
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from infra.library.monitoring.panels import Dashboard
from tests.common.infra.alert_cases import AlertCase, promtool, run_alert_case, series
from tests.common.infra.component_monitoring import (
    DEAD,
    MONITORED,
    QUEUES,
    component_alerts,
    component_dashboards,
    groups,
    record_monitored,
)
from tests.common.infra.store_alerts import store_alerts
from tests.common.stacks import ROOT


def queries(dashboard: dict[str, Any]) -> list[str]:
    return [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]


def queue(name: str, what: str, values: str, app: str = "shop", pod: str = "0") -> dict[str, str]:
    return series(f"rabbitmq_detailed_queue_{what}", values, job=f"{app}/{app}/queues", queue=name, pod=pod)


def vhost_queue(name: str, what: str, values: str) -> dict[str, str]:
    return series(f"rabbitmq_detailed_queue_{what}", values, job="mq/shop/vhost", queue=name)


def vhost_contents(name: str, total: str, unacked: str = "0x20", unit: str = "") -> list[dict[str, str]]:
    return [vhost_queue(name, f"messages{unit}", total), vhost_queue(name, f"messages_unacked{unit}", unacked)]


def vhost_withheld_message(ready_bytes: str) -> list[dict[str, str]]:
    """The message is neither ready nor unacknowledged."""
    return [
        *vhost_contents("orders", "1x20"),
        *vhost_contents("orders", "108x20", unit="_bytes"),
        vhost_queue("orders", "messages_ready", "0x20"),
        vhost_queue("orders", "messages_ready_bytes", ready_bytes),
    ]


def vhost_progress(name: str, unacked: str, acked: str) -> list[dict[str, str]]:
    return [vhost_queue(name, "messages_unacked", unacked), vhost_queue(name, "messages_acked_total", acked)]


def brokers(metric: str, *values: str, name: str = "mq") -> list[dict[str, str]]:
    return [series(metric, value, job=f"{name}/{name}/brokers", pod=str(pod)) for pod, value in enumerate(values)]


def results(metric: str, values: str) -> dict[str, str]:
    return series(f"redis_{metric}", values, job="shop/shop/results")


def events(kind: str, values: str) -> dict[str, str]:
    return series("flower_events_total", values, job="shop/shop/tasks", type=f"task-{kind}", task="send", worker="a")


def certificate(days: int, namespace: str) -> list[dict[str, str]]:
    return [series("certmanager_certificate_expiration_timestamp_seconds", f"{days * 86400}x90", namespace=namespace)]


STUCK = "VhostConsumersStuck"
UNCONSUMED = "CeleryQueueWithoutConsumers"
TOO_LONG = "CeleryQueueTooLong"
MISSING = "CeleryQueueMissing"
MEMORY = "rabbitmq_alarms_memory_used_watermark"
DISK = "rabbitmq_alarms_free_disk_space_watermark"
CASES = {
    "a vhost's dead letter is held": AlertCase(
        alert="VhostDeadLettersHeld", given=vhost_withheld_message("0x20"), silent=[4], fires=[6]
    ),
    "a delayed redelivery is not held": AlertCase(
        alert="VhostDeadLettersHeld", given=vhost_withheld_message("108x20"), silent=[19]
    ),
    "a delayed task is held when it is due": AlertCase(
        alert="CeleryDeadLettersHeld",
        given=[
            queue("celery_delayed_9", "messages", "1x20"),
            queue("celery_delayed_9", "messages_ready", "1x8 0x12"),
            queue("celery_delayed_9", "messages_unacked", "0x20"),
        ],
        silent=[8, 13],
        fires=[15],
    ),
    "a vhost's consumer is gone": AlertCase(
        alert="VhostQueueWithoutConsumers",
        given=[*vhost_contents("orders", "3x20"), vhost_queue("orders", "consumers", "1x2 0x17")],
        silent=[2, 7],
        fires=[9],
    ),
    "a vhost's consumer hangs": AlertCase(
        alert=STUCK, given=vhost_progress("orders", "1x40", "0+60x5 300x35"), silent=[5, 19], fires=[23]
    ),
    "a vhost's consumer hangs on its first message": AlertCase(
        alert=STUCK, given=vhost_progress("orders", "250x40", "0x40"), fires=[17]
    ),
    "a slow consumer acknowledges every ten minutes": AlertCase(
        alert=STUCK, given=vhost_progress("orders", "1x40", "0x9 1x9 2x9 3x9"), silent=[9, 19, 29, 39]
    ),
    "an idle consumer": AlertCase(alert=STUCK, given=vhost_progress("orders", "0x40", "7x40"), silent=[39]),
    "a queue with its own consumer timeout": AlertCase(
        alert=STUCK, given=vhost_progress("exports", "1x40", "7x40"), silent=[39]
    ),
    "the broker counts no acknowledgements": AlertCase(
        alert=STUCK, given=[vhost_queue("orders", "messages_unacked", "1x40")], silent=[39]
    ),
    "a vhost's backlog of delayed messages": AlertCase(
        alert="VhostQueueTooLong",
        given=[*vhost_contents("orders", "1001x20"), vhost_queue("orders", "messages_ready", "0x20")],
        fires=[11],
    ),
    "prefetched messages are no backlog": AlertCase(
        alert="VhostQueueTooLong", given=vhost_contents("orders", "1001x20", "250x20"), silent=[19]
    ),
    "a short queue fills up": AlertCase(
        alert="VhostQueueFull", given=vhost_contents("orders", "90x5 100x5"), silent=[5], fires=[8]
    ),
    "large dead letters fill their queue": AlertCase(
        alert="VhostQueueFull",
        given=vhost_contents("dlq.orders", "2e8x5 2.6e8x5", unit="_bytes"),
        silent=[5],
        fires=[8],
    ),
    "retry queues and streams are no backlog": AlertCase(
        alert="VhostQueueTooLong",
        given=[*vhost_contents("retry.orders", "5000x20"), *vhost_contents("log", "5000x20")],
        silent=[19],
    ),
    "a vhost's dead letter": AlertCase(
        alert="VhostDeadLetters", given=[vhost_queue("dlq.orders", "messages", "0x5 1x10")], silent=[5], fires=[8]
    ),
    "a retry queue that is deleted": AlertCase(
        alert="VhostQueueMissing",
        given=[
            *(vhost_queue(name, "messages", "0x20") for name in ("orders", "dlq.orders", "log")),
            *(vhost_queue(name, "messages", "0x20") for name in ("exports", "dlq.exports")),
            vhost_queue("retry.orders", "messages", "0x5 stale"),
        ],
        silent=[5, 10],
        fires=[12],
    ),
    "tasks wait for workers that are gone": AlertCase(
        alert=UNCONSUMED,
        given=[queue("reports.big", "messages_ready", "3x20"), queue("reports.big", "consumers", "1x2 0x17")],
        silent=[2, 7],
        fires=[9],
    ),
    "workers are scaled to zero, and come when a task does": AlertCase(
        alert=UNCONSUMED,
        given=[queue("celery", "messages_ready", "0x9 1x2 0x8"), queue("celery", "consumers", "0x11 1x9")],
        silent=[9, 12, 19],
    ),
    "only the leader's broker counts consumers": AlertCase(
        alert=UNCONSUMED,
        given=[
            queue("celery", "messages_ready", "3x20"),
            queue("celery", "consumers", "0x20"),
            queue("celery", "consumers", "2x20", pod="1"),
        ],
        silent=[19],
    ),
    "dead letters have no consumers": AlertCase(
        alert=UNCONSUMED,
        given=[queue(DEAD[0], "messages_ready", "3x20"), queue(DEAD[0], "consumers", "0x20")],
        silent=[19],
    ),
    "a backlog": AlertCase(alert=TOO_LONG, given=[queue("celery", "messages_ready", "101x20")], silent=[9], fires=[11]),
    "a burst": AlertCase(alert=TOO_LONG, given=[queue("celery", "messages_ready", "900x8 0x12")], silent=[8, 12]),
    "another app's backlog in a queue of the same name": AlertCase(
        alert=TOO_LONG, given=[queue("celery", "messages_ready", "900x20", app="blog")], silent=[19]
    ),
    "the first run of a rare task fails": AlertCase(
        alert="CeleryTasksFailing", given=[events("failed", "_x20 1x30")], silent=[19, 40], fires=[27]
    ),
    "a frequent task starts to fail": AlertCase(
        alert="CeleryTasksFailing",
        given=[events("succeeded", "100+100x50"), events("failed", "1x20 30+30x30")],
        silent=[10, 20],
        fires=[35],
    ),
    "an old failure reappears after missed scrapes": AlertCase(
        alert="CeleryTasksFailing", given=[events("failed", "1x20 stale _x12 1x30")], silent=[42, 46]
    ),
    "a dead letter": AlertCase(
        alert="CeleryDeadLetters", given=[queue(DEAD[1], "messages", "0x5 1x10")], silent=[5], fires=[8]
    ),
    "a queue that is deleted": AlertCase(
        alert=MISSING,
        given=[queue(name, "messages", "0x5 stale" if name == "celery" else "0x20") for name in (*QUEUES, *DEAD)],
        silent=[5, 10],
        fires=[12],
    ),
    "a broker that Prometheus cannot reach": AlertCase(alert=MISSING, given=[], silent=[4], fires=[6]),
    "a Redis that does not answer its exporter": AlertCase(
        alert="CeleryResultsDown", given=[results("up", "1x5 0x10")], silent=[5, 7], fires=[9]
    ),
    "a Redis whose pod is gone": AlertCase(
        alert="CeleryResultsDown", given=[results("up", "1x5 stale")], silent=[5], fires=[9]
    ),
    "results that fill Redis": AlertCase(
        alert="CeleryResultsFull",
        given=[results("memory_used_bytes", "80x9 95x10"), results("memory_max_bytes", "100x20")],
        silent=[9, 14],
        fires=[16],
    ),
    "results whose file cannot be rewritten": AlertCase(
        alert="RedisRewriteFails", given=[results("aof_last_bgrewrite_status", "1x4 0x15")], silent=[4, 14], fires=[16]
    ),
    "two brokers of three are gone, beside a cluster that is whole": AlertCase(
        alert="NoMajority",
        given=[*brokers("up", "1x20", "1x5 0x15", "0x20"), *brokers("up", *["1x20"] * 3, name="other")],
        silent=[5],
        fires=[8],
    ),
    "one broker of three is gone": AlertCase(
        alert="BrokerDown", given=brokers("up", "1x20", "1x20", "1x3 0x17"), silent=[3, 8], fires=[10]
    ),
    "a memory alarm": AlertCase(alert="MemoryAlarm", given=brokers(MEMORY, "0x5 1x5"), silent=[4], fires=[7]),
    "a disk alarm": AlertCase(alert="DiskAlarm", given=brokers(DISK, "0x5 1x5"), silent=[4], fires=[7]),
    "memory near the alarm": AlertCase(
        alert="BrokerMemoryHigh",
        given=[
            *brokers("rabbitmq_process_resident_memory_bytes", "10x20", "70x5 90x15"),
            *brokers("rabbitmq_resident_memory_limit_bytes", "100x20", "100x20"),
        ],
        silent=[5, 10],
        fires=[12],
    ),
    "a disk near the alarm": AlertCase(
        alert="BrokerDiskLow",
        given=[
            *brokers("rabbitmq_disk_space_available_bytes", "900x20", "900x5 110x15"),
            *brokers("rabbitmq_disk_space_available_limit_bytes", "100x20", "100x20"),
        ],
        silent=[5, 10],
        fires=[12],
    ),
    "another cluster's alarm": AlertCase(alert="DiskAlarm", given=brokers(DISK, "1x10", name="other"), silent=[9]),
    "a certificate that ends": AlertCase(alert="CertificateEnds", given=certificate(13, "mq"), silent=[30], fires=[65]),
    "another cluster's certificate": AlertCase(alert="CertificateEnds", given=certificate(13, "other"), silent=[65]),
}


@pytest.mark.privileged
@pytest.mark.parametrize("name", CASES)
def test_alert_fires_only_when_expected_for_own_component(name: str, tmp_path: Path) -> None:
    case = CASES[name]
    of_app = 'celery_app="shop"'
    labels = {"Celery": of_app, "Redis": of_app, "Vhost": 'rabbitmq_vhost="shop"', "": 'rabbitmq="mq"'}
    run_alert_case(case, groups(), tmp_path, next(labels[prefix] for prefix in labels if case.alert.startswith(prefix)))


def test_every_alert_has_firing_and_silent_case() -> None:
    fired = {case.alert for case in CASES.values() if case.fires}
    silent = {case.alert for case in CASES.values() if case.silent}
    assert fired == silent == {alert["alert"] for alert in component_alerts()}


@pytest.mark.privileged
def test_promtool_accepts_rules_and_dashboard_queries(tmp_path: Path) -> None:
    shown = [query for dashboard in component_dashboards().values() for query in queries(dashboard)]
    panels = {"name": "panels", "rules": [{"record": f"q{index}", "expr": value} for index, value in enumerate(shown)]}
    file = tmp_path / "rules.yaml"
    file.write_text(yaml.safe_dump({"groups": [*groups(), panels]}))
    promtool("check", "rules", "--lint=all", "--lint-fatal", str(file))


def test_metrics_page_lists_alert_severity_and_duration() -> None:
    page = (ROOT / "docs" / "reference" / "metrics.md").read_text()
    listed = re.findall(r"(?m)^\| `(\w+)` \| (critical|warning) \| .+ \| (\w+) \|$", page)
    declared = (*component_alerts(), *store_alerts())
    assert set(listed) == {(alert["alert"], alert["labels"]["severity"], alert["for"]) for alert in declared}


def test_no_monitoring_resources_without_prometheus() -> None:
    assert not [
        resource
        for resource in record_monitored(has_prometheus=False).resources
        if resource.type.startswith("kubernetes:")
    ]


def test_monitors_and_rules_have_release_label_and_runbook() -> None:
    monitors = [*record_monitored().of_kind("ServiceMonitor"), *record_monitored().of_kind("PrometheusRule")]
    assert {resource.metadata["labels"]["release"] for resource in monitors} == {"theirs"}
    assert all(
        alert["annotations"]["runbook_url"] == f"{MONITORED.runbooks}#{alert['alert'].lower()}"
        for alert in component_alerts()
    )


def test_no_two_components_have_the_same_alert_job_or_dashboard() -> None:
    counts = Counter((alert["alert"], *sorted(alert["labels"].items())) for alert in component_alerts())
    assert set(counts.values()) == {1}
    assert len(jobs()) == len(set(jobs())) == 7
    shown = component_dashboards().values()
    assert len({dashboard["uid"] for dashboard in shown}) == len({dashboard["title"] for dashboard in shown}) == 5


def jobs() -> list[str]:
    endpoints = [
        endpoint for resource in record_monitored().of_kind("ServiceMonitor") for endpoint in resource.spec["endpoints"]
    ]
    return [
        step["replacement"] for endpoint in endpoints for step in endpoint["relabelings"] if step["action"] == "replace"
    ]


def test_queries_use_only_scraped_metrics() -> None:
    expressions = [alert["expr"] for alert in component_alerts()] + [
        query for dashboard in component_dashboards().values() for query in queries(dashboard)
    ]
    metrics = [
        found
        for query in expressions
        for found in re.findall(r'\b(?:up|(?:rabbitmq|redis|flower)_\w+)(?:{job="(.*?)")?', query)
    ]
    assert set(metrics) == set(jobs())


def test_app_monitor_keeps_only_own_and_delay_queues() -> None:
    monitor = record_monitored().one("ServiceMonitor", "shop-queues", "shop")
    [endpoint] = monitor.spec["endpoints"]
    assert monitor.spec["namespaceSelector"] == {"matchNames": ["mq"]}
    assert endpoint["params"]["vhost"] == ["shop"]
    [kept] = (re.compile(step["regex"]) for step in endpoint["metricRelabelings"])
    assert all(map(kept.fullmatch, (*QUEUES, *DEAD, "celery_delayed_27")))
    assert not any(map(kept.fullmatch, ("reportsXbig", "celery@pod-1.celery.pidbox", "celeryev.5b1f")))


def test_app_without_redis_has_no_redis_alert() -> None:
    app_alerts = {alert["alert"] for alert in component_alerts() if alert["labels"].get("celery_app") == "blog"}
    assert app_alerts == {UNCONSUMED, TOO_LONG, MISSING, "CeleryDeadLetters", "CeleryDeadLettersHeld"}


def test_long_names_give_valid_unique_dashboard_uids() -> None:
    first = Dashboard(name="a" * 60, title="", panels=())
    uids = {dashboard.document()["uid"] for dashboard in (first, replace(first, name=f"{first.name}b"))}
    assert [len(uid) for uid in uids] == [40, 40]
