"""Tests the monitoring of brokers and Celery apps. The stack has two of each, which must not be confused."""

import functools
import json
import re
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any

import pulumi
import pytest
import yaml

from infra.library.cluster import Cluster
from infra.library.kubernetes.flows import pods_of
from infra.library.monitoring.brokers import watch_brokers
from infra.library.monitoring.celery import watch_app
from infra.library.monitoring.panels import Dashboard
from tests.unit.conftest import ROOT, Recording, record
from tests.unit.infra.library import test_store_alerts
from tests.unit.infra.services.test_alert_rules import Case, promtool, series, try_out

WATCHED = Cluster(prometheus_namespace="metrics", prometheus_release="theirs", runbooks="https://wiki.example/runbooks")
QUEUES, DEAD = ("celery", "reports.big"), ("dead.celery", "dead.reports.big")


@functools.cache
def watched(has_prometheus: bool = True) -> Recording:
    def program() -> None:
        cluster, opts = WATCHED if has_prometheus else Cluster(), pulumi.ResourceOptions()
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
                opts=opts,
            )

    return record(program)


def groups() -> list[dict[str, Any]]:
    return [group for made in watched().of_kind("PrometheusRule") for group in made.spec["groups"]]


def alerts() -> list[dict[str, Any]]:
    return [rule for group in groups() for rule in group["rules"]]


def dashboards() -> dict[str, dict[str, Any]]:
    """Returns the dashboards by file name."""
    maps = watched().of_kind("ConfigMap")
    return {file: json.loads(text) for made in maps for file, text in made.inputs["data"].items()}


def queries(dashboard: dict[str, Any]) -> list[str]:
    return [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]


def queue(name: str, what: str, values: str, app: str = "shop", pod: str = "0") -> dict[str, str]:
    return series(f"rabbitmq_detailed_queue_{what}", values, job=f"{app}/{app}/queues", queue=name, pod=pod)


def brokers(metric: str, *values: str, name: str = "mq") -> list[dict[str, str]]:
    return [series(metric, one, job=f"{name}/{name}/brokers", pod=str(pod)) for pod, one in enumerate(values)]


def results(metric: str, values: str) -> dict[str, str]:
    return series(f"redis_{metric}", values, job="shop/shop/results")


def certificate(days: int, namespace: str) -> list[dict[str, str]]:
    return [series("certmanager_certificate_expiration_timestamp_seconds", f"{days * 86400}x90", namespace=namespace)]


UNCONSUMED, TOO_LONG, MISSING = "CeleryQueueWithoutConsumers", "CeleryQueueTooLong", "CeleryQueueMissing"
MEMORY, DISK = "rabbitmq_alarms_memory_used_watermark", "rabbitmq_alarms_free_disk_space_watermark"
CASES = {
    "tasks wait for workers that are gone": Case(
        alert=UNCONSUMED,
        given=[queue("reports.big", "messages_ready", "3x20"), queue("reports.big", "consumers", "1x2 0x17")],
        silent=[2, 7],
        fires=[9],
    ),
    "workers are scaled to zero, and come when a task does": Case(
        alert=UNCONSUMED,
        given=[queue("celery", "messages_ready", "0x9 1x2 0x8"), queue("celery", "consumers", "0x11 1x9")],
        silent=[9, 12, 19],
    ),
    "only the leader's broker counts consumers": Case(
        alert=UNCONSUMED,
        given=[
            queue("celery", "messages_ready", "3x20"),
            queue("celery", "consumers", "0x20"),
            queue("celery", "consumers", "2x20", pod="1"),
        ],
        silent=[19],
    ),
    "dead letters have no consumers": Case(
        alert=UNCONSUMED,
        given=[queue(DEAD[0], "messages_ready", "3x20"), queue(DEAD[0], "consumers", "0x20")],
        silent=[19],
    ),
    "a backlog": Case(alert=TOO_LONG, given=[queue("celery", "messages_ready", "101x20")], silent=[9], fires=[11]),
    "a burst": Case(alert=TOO_LONG, given=[queue("celery", "messages_ready", "900x8 0x12")], silent=[8, 12]),
    "another app's backlog in a queue of the same name": Case(
        alert=TOO_LONG, given=[queue("celery", "messages_ready", "900x20", app="blog")], silent=[19]
    ),
    "a dead letter": Case(
        alert="CeleryDeadLetters", given=[queue(DEAD[1], "messages", "0x5 1x10")], silent=[5], fires=[8]
    ),
    "a queue that is deleted": Case(
        alert=MISSING,
        given=[queue(name, "messages", "0x5 stale" if name == "celery" else "0x20") for name in (*QUEUES, *DEAD)],
        silent=[5, 10],
        fires=[12],
    ),
    "a broker that Prometheus cannot reach": Case(alert=MISSING, given=[], silent=[4], fires=[6]),
    "a Redis that does not answer its exporter": Case(
        alert="CeleryResultsDown", given=[results("up", "1x5 0x10")], silent=[5, 7], fires=[9]
    ),
    "a Redis whose pod is gone": Case(
        alert="CeleryResultsDown", given=[results("up", "1x5 stale")], silent=[5], fires=[9]
    ),
    "results that fill Redis": Case(
        alert="CeleryResultsFull",
        given=[results("memory_used_bytes", "80x9 95x10"), results("memory_max_bytes", "100x20")],
        silent=[9, 14],
        fires=[16],
    ),
    "two brokers of three are gone, beside a cluster that is whole": Case(
        alert="NoMajority",
        given=[*brokers("up", "1x20", "1x5 0x15", "0x20"), *brokers("up", *["1x20"] * 3, name="other")],
        silent=[5],
        fires=[8],
    ),
    "one broker of three is gone": Case(
        alert="BrokerDown", given=brokers("up", "1x20", "1x20", "1x3 0x17"), silent=[3, 8], fires=[10]
    ),
    "a memory alarm": Case(alert="MemoryAlarm", given=brokers(MEMORY, "0x5 1x5"), silent=[4], fires=[7]),
    "a disk alarm": Case(alert="DiskAlarm", given=brokers(DISK, "0x5 1x5"), silent=[4], fires=[7]),
    "another cluster's alarm": Case(alert="DiskAlarm", given=brokers(DISK, "1x10", name="other"), silent=[9]),
    "a certificate that ends": Case(alert="CertificateEnds", given=certificate(13, "mq"), silent=[30], fires=[65]),
    "another cluster's certificate": Case(alert="CertificateEnds", given=certificate(13, "other"), silent=[65]),
}


@pytest.mark.privileged
@pytest.mark.parametrize("name", CASES)
def test_an_alert_fires_for_its_own_component_when_it_should_and_not_before(name: str, tmp_path: Path) -> None:
    case = CASES[name]
    try_out(case, groups(), tmp_path, 'celery_app="shop"' if "Celery" in case.alert else 'rabbitmq="mq"')


def test_each_alert_is_tried_in_both_directions() -> None:
    fired = {case.alert for case in CASES.values() if case.fires}
    silent = {case.alert for case in CASES.values() if case.silent}
    assert fired == silent == {alert["alert"] for alert in alerts()}


@pytest.mark.privileged
def test_prometheus_reads_the_rules_and_every_query_of_the_dashboards(tmp_path: Path) -> None:
    shown = [query for dashboard in dashboards().values() for query in queries(dashboard)]
    panels = {"name": "panels", "rules": [{"record": f"q{index}", "expr": one} for index, one in enumerate(shown)]}
    file = tmp_path / "rules.yaml"
    file.write_text(yaml.safe_dump({"groups": [*groups(), panels]}))
    promtool("check", "rules", "--lint=all", "--lint-fatal", str(file))


def test_the_page_lists_each_alert_with_its_severity_and_its_wait() -> None:
    page = (ROOT / "docs" / "reference" / "metrics.md").read_text()
    listed = re.findall(r"(?m)^\| `(\w+)` \| (critical|warning) \| .+ \| (\w+) \|$", page)
    declared = (*alerts(), *test_store_alerts.alerts())
    assert set(listed) == {(one["alert"], one["labels"]["severity"], one["for"]) for one in declared}


def test_a_cluster_without_prometheus_gets_nothing() -> None:
    assert not [made for made in watched(has_prometheus=False).made if made.type.startswith("kubernetes:")]


def test_the_clusters_prometheus_finds_the_monitors_and_rules_and_people_the_runbooks() -> None:
    found = [*watched().of_kind("ServiceMonitor"), *watched().of_kind("PrometheusRule")]
    assert {made.metadata["labels"]["release"] for made in found} == {"theirs"}
    assert all(one["annotations"]["runbook_url"] == f"{WATCHED.runbooks}#{one['alert'].lower()}" for one in alerts())


def test_no_two_components_have_the_same_alert_job_or_dashboard() -> None:
    told = Counter((one["alert"], *sorted(one["labels"].items())) for one in alerts())
    assert set(told.values()) == {1}
    assert len(jobs()) == len(set(jobs())) == 5
    shown = dashboards().values()
    assert len({one["uid"] for one in shown}) == len({one["title"] for one in shown}) == 4


def jobs() -> list[str]:
    endpoints = [one for made in watched().of_kind("ServiceMonitor") for one in made.spec["endpoints"]]
    return [step["replacement"] for one in endpoints for step in one["relabelings"] if step["action"] == "replace"]


def test_every_query_asks_only_for_what_one_of_the_monitors_measures() -> None:
    asked = [one["expr"] for one in alerts()] + [query for one in dashboards().values() for query in queries(one)]
    metrics = [
        found for query in asked for found in re.findall(r'\b(?:up|(?:rabbitmq|redis)_\w+)(?:{job="(.*?)")?', query)
    ]
    assert set(metrics) == set(jobs())


def test_an_app_keeps_the_series_of_its_own_queues_and_of_the_delays() -> None:
    monitor = watched().one("ServiceMonitor", "shop-queues", "shop")
    [endpoint] = monitor.spec["endpoints"]
    assert monitor.spec["namespaceSelector"] == {"matchNames": ["mq"]}
    assert endpoint["params"]["vhost"] == ["shop"]
    [kept] = (re.compile(step["regex"]) for step in endpoint["metricRelabelings"])
    assert all(map(kept.fullmatch, (*QUEUES, *DEAD, "celery_delayed_27")))
    assert not any(map(kept.fullmatch, ("reportsXbig", "celery@pod-1.celery.pidbox", "celeryev.5b1f")))


def test_an_app_without_a_redis_of_its_own_is_not_told_that_it_is_down() -> None:
    own = {one["alert"] for one in alerts() if one["labels"].get("celery_app") == "blog"}
    assert own == {UNCONSUMED, TOO_LONG, MISSING, "CeleryDeadLetters"}


def test_long_names_give_dashboards_that_grafana_takes_and_tells_apart() -> None:
    first = Dashboard(name="a" * 60, title="", panels=())
    uids = {one.document()["uid"] for one in (first, replace(first, name=f"{first.name}b"))}
    assert [len(uid) for uid in uids] == [40, 40]
