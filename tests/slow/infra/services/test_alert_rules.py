"""Tests the alert rules of a stack that shares the cluster's Prometheus with other applications."""

import functools
from pathlib import Path
from typing import Any

import pytest

from tests.common.infra.alert_cases import CASES, AlertCase, run_alert_case, series, spec
from tests.common.stacks import run_stack


@functools.cache
def shared_prometheus_groups() -> list[dict[str, Any]]:
    return list(spec(run_stack("prod", monitoringOperator=False, highAvailability=True))["groups"])


def test_alerts_on_shared_prometheus_have_the_namespace_of_their_rules() -> None:
    """An AlertmanagerConfig in that namespace then receives them all."""
    rules = [rule for group in shared_prometheus_groups() for rule in group["rules"]]
    assert {rule["labels"]["namespace"] for rule in rules if "alert" in rule} == {"eco2-monitoring"}
    assert not any("labels" in rule for rule in rules if "record" in rule)


@pytest.mark.privileged
@pytest.mark.parametrize(
    ("name", "target_namespace"),
    [
        ("a scan's dead letter", ""),
        ("something that does not answer", "auth"),
        ("a certificate whose namespace Prometheus has renamed", "rabbitmq"),
    ],
)
def test_alert_on_shared_prometheus_keeps_target_namespace(name: str, target_namespace: str, tmp_path: Path) -> None:
    labels = f'namespace="eco2-monitoring",target_namespace="{target_namespace}"'
    run_alert_case(CASES[name], shared_prometheus_groups(), tmp_path, labels)


@pytest.mark.privileged
def test_other_redis_on_shared_prometheus_is_no_primary(tmp_path: Path) -> None:
    given = [
        series("redis_instance_info", values, job="redis", role="master", namespace=namespace)
        for namespace, values in {"redis": "1x5 stale", "theirs": "1x20"}.items()
    ]
    case = AlertCase(alert="RedisWithoutPrimary", given=given, silent=[5], fires=[8])
    run_alert_case(case, shared_prometheus_groups(), tmp_path)
