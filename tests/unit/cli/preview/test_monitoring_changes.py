"""Tests how the report describes changed alerts and dashboards."""

import json
from typing import Any

import pytest

from eco2._cli.preview.report import Section
from eco2._engine.events import Step
from eco2._engine.markers import UNKNOWN
from tests.unit.cli.preview.steps import report_of, step


def alert(name: str, expr: str = "up == 0", severity: str = "warning") -> dict[str, Any]:
    return {"alert": name, "expr": expr, "labels": {"severity": severity}, "annotations": {"summary": "{{ $value }}"}}


def update_rules(old: dict[str, Any], new: dict[str, Any]) -> Step:
    """Takes two sets of rules, given by group."""
    sides = ({"spec": {"groups": [{"name": name, "rules": side[name]} for name in side]}} for side in (old, new))
    return step("update", "monitoring.coreos.com/v1:PrometheusRule", *sides)


def describe(old: dict[str, Any], new: dict[str, Any], section: Section = Section.OTHER) -> list[str]:
    [lines] = report_of(update_rules(old, new)).entries[section].values()
    return lines


def test_rules_are_named_and_short_values_are_printed() -> None:
    old = [alert("A"), alert("B", severity="critical"), {"record": "queue:length", "expr": "1"}]
    new = [alert("A", "1"), alert("B", "1"), {"record": "queue:length", "expr": "2"}]
    assert describe({"shop.rules": old}, {"shop.rules": new, "mail": [alert("D"), alert("E")]}) == [
        "adds the alerts D, E",
        "changes the expression of the alerts A, B",
        "changes the expression of the recording rule queue:length",
        'B.labels.severity: "critical" -> "warning"',
    ]


@pytest.mark.parametrize("new", [{"db": [alert("A")]}, {"other": [alert("A")]}])
def test_removed_alert_is_a_changed_safeguard(new: dict[str, Any]) -> None:
    old = {"db": [alert("A"), alert("B")]}
    assert "B" in describe(old, new, Section.SAFEGUARDS)[-1]


def test_removing_one_of_two_alerts_with_the_same_name_is_a_changed_safeguard() -> None:
    old = {"db": [alert("A"), alert("A", severity="critical")]}
    assert describe(old, {"db": [alert("A")]}, Section.SAFEGUARDS) == ["removes the alert A"]


def test_alert_may_move_to_another_group_or_have_the_name_of_a_safeguard() -> None:
    old = {"a": [alert("CertificateEnds"), alert("B")], "b": []}
    new = {"a": [alert("CertificateEnds", "1")], "b": [alert("B")]}
    assert report_of(update_rules(old, new)).entries.keys() == {Section.OTHER}


def test_unknown_rules_need_a_review() -> None:
    [line] = describe({"db": [alert("A")]}, {"db": UNKNOWN}, Section.SAFEGUARDS)
    assert line.endswith("-> [known after the update]")


def test_dashboard_is_named_once() -> None:
    sides = ({"data": {"mq.json": json.dumps({"panels": [{"targets": [{"expr": expr}]}] * 2})}} for expr in "ab")
    text = report_of(step("update", "core/v1:ConfigMap", *sides)).text()
    assert text.endswith("update ConfigMap shop/x\n    changes queries of the dashboard mq.json\n")
