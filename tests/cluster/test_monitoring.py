"""Monitoring in the lab: all targets are scraped, all panels have data, and alerts fire for real faults."""

import json
import math
import re
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from app import topology
from lab.clients.rewards import RewardRows
from lab.clients.shell import Shell
from tests.cluster.docs_reader import DocsReader
from tests.cluster.monitoring import Prometheus
from tests.cluster.outages import Lab
from tests.cluster.workloads import COPIES, POSTGRES_CLIENTS, POSTGRES_OUTAGE_SECONDS, restarts, without_postgres
from tests.common.clients import Broker, Json, ModelControl, Scans, wait_for
from tests.common.rewards import assert_all_granted_once, submit

SCRAPES_SECONDS = 60
"""Enough time for two scrapes and the rules that are computed from them."""
RELOAD_SECONDS = 300
"""kubelet updates a mounted ConfigMap only about once a minute."""
NO_TASK = "no task's message"
OPTIONAL_SERIES = re.compile(r"jwt_authn|ext_authz|kafka_consumer_lag|outbox_lag_bytes")
"""Metrics that exist only in a stack with an issuer or with Kafka."""


def down_targets(prometheus: Prometheus) -> list[str]:
    return [
        f"{target['scrapeUrl']}: {target['lastError']}" for target in prometheus.targets() if target["health"] != "up"
    ]


@pytest.mark.every_stack
def test_all_scrape_targets_are_up(shell: Shell, prometheus: Prometheus) -> None:
    monitors = {item["metadata"]["name"] for item in shell.get("servicemonitors")["items"]}
    expected = monitors | {"rabbitmq-queues"}
    wait_for("all targets to be up", lambda: not down_targets(prometheus), SCRAPES_SECONDS)
    assert {target["labels"]["job"] for target in prometheus.targets()} == expected


def test_every_workload_pod_is_scraped(shell: Shell, prometheus: Prometheus) -> None:
    def watched(job: str) -> set[str]:
        return {target["labels"]["pod"] for target in prometheus.targets() if target["labels"]["job"] == job}

    workers = {pod["metadata"]["name"] for pod in shell.ready_pods("scan", "scan-worker")}
    assert len(workers) > 1
    wait_for("each worker to be watched", lambda: watched("scan-worker") == workers, SCRAPES_SECONDS)


@pytest.mark.every_stack
def test_prometheus_evaluates_all_declared_rules(shell: Shell, prometheus: Prometheus) -> None:
    groups = [group for item in shell.get("prometheusrules")["items"] for group in item["spec"]["groups"]]
    declared = {rule.get("alert") or rule["record"] for group in groups for rule in group["rules"]}
    wait_for(
        "the rules to be loaded", lambda: {rule["name"] for rule in prometheus.rules()} == declared, SCRAPES_SECONDS
    )
    wait_for("each to be computed", lambda: all(rule["health"] == "ok" for rule in prometheus.rules()))


def test_prometheus_refuses_to_reload_for_a_client(prometheus: Prometheus) -> None:
    assert prometheus.http.post("/-/reload").status_code == 403


@pytest.mark.long
def test_prometheus_reloads_changed_rules(shell: Shell, prometheus: Prometheus) -> None:
    def is_loaded() -> bool:
        return any(rule["name"] == "test:added" for rule in prometheus.rules())

    existing = shell.get("prometheusrules", namespace="monitoring")["items"][0]
    added = {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PrometheusRule",
        "metadata": {"name": "added", "namespace": "monitoring", "labels": existing["metadata"]["labels"]},
        "spec": {"groups": [{"name": "added", "rules": [{"record": "test:added", "expr": "vector(1)"}]}]},
    }
    shell.kubectl("apply", "--filename=-", stdin=json.dumps(added))
    try:
        wait_for("the rule to be loaded", is_loaded, RELOAD_SECONDS)
    finally:
        shell.kubectl("delete", "--filename=-", stdin=json.dumps(added))
    wait_for("the rule to be removed", lambda: not is_loaded(), RELOAD_SECONDS)


def test_brokers_export_metrics_for_every_queue(prometheus: Prometheus) -> None:
    def told_of() -> set[str]:
        found = prometheus.get("query", query="eco2:queue_messages")["result"]
        return {item["metric"]["queue"] for item in found}

    wait_for("each queue", lambda: told_of() >= {queue.name for queue in topology.QUEUES}, SCRAPES_SECONDS)


def test_every_dashboard_query_has_data(
    shell: Shell, scans: Scans, model: ModelControl, photos: list[Path], prometheus: Prometheus
) -> None:
    maps = shell.get("configmaps", namespace="monitoring", selector="grafana_dashboard=1")["items"]
    dashboards = [json.loads(text) for item in maps for text in item["data"].values()]
    assert len(dashboards) == 3

    queries = {
        target["expr"]: f"{dashboard['title']}, {panel['title']}"
        for dashboard in dashboards
        for panel in dashboard["panels"]
        for target in panel["targets"]
        if not OPTIONAL_SERIES.search(target["expr"])
    }

    def all_have_data() -> bool:
        """Retries the queries that have no data yet.

        It submits a scan each time, because a rate needs a counter that grows between two scrapes. Scans that finish
        before the first scrape produce no rate.
        """
        scans.submit(photos[0])
        for query in list(queries):
            if not all(math.isnan(value) for value in prometheus.values(query)):
                del queries[query]
        return not queries

    try:
        wait_for("the scans to be measured", all_have_data, 2 * SCRAPES_SECONDS, every_seconds=5)
    except AssertionError as error:
        raise AssertionError(f"these queries return no data: {queries}") from error


FAULTS = {"DeadLetters", "UnroutedMessages", "QueueWithoutConsumers", "DiskAlarm", "MemoryAlarm", "OutboxWaits"}


@pytest.mark.long
def test_alerts_fire_for_real_faults(
    fast_retries: None,
    lab: Lab,
    scans: Scans,
    broker: Broker,
    model: ModelControl,
    photo: Path,
    prometheus: Prometheus,
    rows: RewardRows,
) -> None:
    """Causes all faults at once, because each alert takes a minute or two to fire. PostgreSQL is down throughout."""
    dead = topology.dead_letter_queue(topology.VISION.queue)
    tasks = submit(scans, rows, 20)
    stay = set(POSTGRES_CLIENTS) - {COPIES}
    before = restarts(lab.shell, *stay)
    with lab.healthy_afterwards(), ExitStack() as repairs:
        repairs.enter_context(without_postgres(lab.shell))
        start = time.monotonic()
        tasks += submit(scans, rows, 20, first=20)
        assert {scans.finish(task)["status"] for task in tasks} == {"completed"}
        for queue in (dead, topology.UNROUTED_QUEUE):
            repairs.callback(broker.purge, queue)
        broker.publish(topology.SCAN.name, topology.VISION.queue, NO_TASK)
        broker.publish(topology.SCAN.name, "nobody.wants.this", NO_TASK)
        repairs.enter_context(lab.without(*COPIES))
        wait_for("the message to die", lambda: lab.messages_in(dead) > 0)
        repairs.enter_context(lab.trigger_disk_alarm())
        repairs.enter_context(lab.memory_alarm())
        scans.submit(photo)

        wait_for("the alerts", lambda: prometheus.firing() >= FAULTS, 300, every_seconds=5)
        time.sleep(max(0.0, start + POSTGRES_OUTAGE_SECONDS - time.monotonic()))
        assert restarts(lab.shell, *stay) == before, "the database outage restarted a pod"
    assert_all_granted_once(scans, rows, tasks, 120)
    try:
        wait_for("the alerts to end", lambda: not FAULTS & prometheus.firing(), 120, every_seconds=5)
    except AssertionError as error:
        raise AssertionError(f"still firing: {prometheus.alerts()}") from error


def test_alerts_link_to_runbooks(prometheus: Prometheus) -> None:
    alerts: list[Json] = [rule for rule in prometheus.rules() if rule["type"] == "alerting"]
    assert len(alerts) >= 15
    for alert in alerts:
        assert alert["annotations"]["runbook_url"].endswith(f"#{alert['name'].lower()}")


PODS_OF_JOBS = {"redis": 3, "sentinel": 3, "postgres-ha": 3, "prometheus": 2}
SERIES_OF_STORES = re.compile(r"\b(?:redis|cnpg)_\w+\{[^}]*\}")


@pytest.mark.long
@pytest.mark.high_availability
def test_replicated_stores_export_metrics_and_fire_no_alert(
    shell: Shell, prometheus: Prometheus, docs_reader: DocsReader
) -> None:
    def answering() -> dict[str, int]:
        return {job: len(prometheus.values(f'up{{job="{job}"}} == 1')) for job in PODS_OF_JOBS}

    wait_for(
        "each pod to be measured", lambda: answering() == PODS_OF_JOBS and not down_targets(prometheus), SCRAPES_SECONDS
    )
    rules = [rule for rule in prometheus.rules() if SERIES_OF_STORES.search(rule["query"])]
    assert {"RedisWithoutPrimary", "SentinelDown", "PostgresWithoutStandby"} <= {rule["name"] for rule in rules}
    pipeline = json.loads(
        shell.get("configmaps", "dashboard-pipeline", namespace="monitoring")["data"]["pipeline.json"]
    )
    shown = [target["expr"] for panel in pipeline["panels"] for target in panel["targets"]]
    queried = {series for rule in rules for series in SERIES_OF_STORES.findall(rule["query"])}
    queried |= {query for query in shown if re.search("redis_|pg_", query)}
    assert not [query for query in queried if not prometheus.values(query)]
    wait_for("no alert", lambda: not any(prometheus.values(rule["query"]) for rule in rules), SCRAPES_SECONDS)
    assert "postgres-ha" in docs_reader("kubectl -n postgres describe clusters.postgresql.cnpg.io")
    assert "Running" in docs_reader("kubectl -n cnpg-system get pods")
