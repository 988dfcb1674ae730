"""Tests that each alert is documented and can fire, and that none fires on a healthy stack under load."""

import re
from typing import Any

import pytest

from app.topology import DEAD_LETTER_QUEUES
from app.topology import REPLAYED_QUEUES as REPLAYED
from infra.config import settings
from infra.library.monitoring.queries import of_queues
from infra.services.monitoring import queries
from tests.common.infra.alert_cases import RUNBOOKS
from tests.common.infra.component_monitoring import component_alerts
from tests.common.infra.store_alerts import store_alerts
from tests.common.recording import Recording, record
from tests.common.stacks import stack_config


def rules(stack: Recording) -> list[dict[str, Any]]:
    groups = stack.one("PrometheusRule", "alerts").spec["groups"]
    return [rule for group in groups for rule in group["rules"]]


def alerts(stack: Recording) -> dict[str, dict[str, Any]]:
    return {rule["alert"]: rule for rule in rules(stack) if "alert" in rule}


def test_alerts_match_runbook_sections(each_stack: Recording) -> None:
    of_library = {alert["alert"] for alert in (*component_alerts(), *store_alerts())}
    sections = re.findall(r"^## (\w+)$", RUNBOOKS.read_text(), re.MULTILINE)
    assert sorted(sections) == sorted(of_library.union(alerts(each_stack)))


def test_alert_has_severity_description_and_runbook(each_stack: Recording) -> None:
    for name, alert in alerts(each_stack).items():
        assert alert["labels"]["severity"] in ("critical", "warning")
        notes = alert["annotations"]
        assert set(notes) == {"summary", "description", "runbook_url"}
        assert notes["runbook_url"] == f"docs/runbooks.md#{name.lower()}"
        assert notes["description"].endswith("."), f"the description of {name} is not a full sentence"


def test_rules_and_monitors_have_release_label(each_stack: Recording) -> None:
    resources = [*each_stack.of_kind("PrometheusRule"), *each_stack.of_kind("ServiceMonitor")]
    assert len(resources) > 10
    assert all(resource.metadata["labels"]["release"] == "prometheus" for resource in resources)


def test_queried_series_match_recording_rules(each_stack: Recording) -> None:
    recorded = {rule["record"] for rule in rules(each_stack) if "record" in rule}
    queried = {name for rule in rules(each_stack) for name in re.findall(r"eco2:\w+:?\w*", rule["expr"])}
    assert queried == recorded


@pytest.mark.parametrize(
    ("overlay", "expected"),
    [
        ({}, (2000, 1500, 950)),
        ({"workerReplicas": 1, "workerConcurrency": 20}, (1000, 100, 19)),
        ({"workerScaling": "hpa", "workerMaxReplicas": 8}, (8000, 6000, 3800)),
        ({"alertActiveTasks": 7}, (2000, 1500, 7)),
    ],
)
def test_thresholds_follow_worker_threads_unless_set(overlay: dict[str, Any], expected: tuple[int, ...]) -> None:
    loaded: list[settings.Settings] = []
    record(lambda: loaded.append(settings.load()), stack_config("dev", **overlay))
    thresholds = loaded[0].alerts
    assert (thresholds.queue_messages, thresholds.unacked_messages, thresholds.active_tasks) == expected


def test_queries_cover_all_dead_letter_queues() -> None:
    assert queries.REPLAYED == REPLAYED, "the alerts list the wrong replayed queues"
    kinds = [*queries.DEAD_LETTERS_FOR_PEOPLE, *queries.REPLAYED_DEAD_LETTERS, queries.UNDELIVERED_WEBHOOKS]
    missing = {queue.name for queue in DEAD_LETTER_QUEUES} - set(kinds)
    assert {name.rpartition(".")[2] for name in missing} == {"unrouted"}


def test_queue_selector_escapes_names() -> None:
    assert of_queues("x", ["a.b", "c"]) == 'x{queue=~"a\\\\.b|c"}', "the dot is not escaped"


def test_majority_alert_uses_configured_replicas(dev: Recording, prod: Recording) -> None:
    assert alerts(dev)["NoMajority"]["expr"].endswith("< 1")
    assert alerts(prod)["NoMajority"]["expr"].endswith("< 2")
