"""Tests how the report describes changed alerts and dashboards."""

import json
from typing import Any

from eco2._cli.preview.report import Section
from eco2._engine.markers import UNKNOWN
from tests.unit.cli.preview.steps import report_of, step


def alert(name: str, expr: str = "up == 0", severity: str = "warning") -> dict[str, Any]:
    return {"alert": name, "expr": expr, "labels": {"severity": severity}, "annotations": {"summary": "{{ $value }}"}}


def describe(old: dict[str, Any], new: dict[str, Any], section: Section = Section.OTHER) -> list[str]:
    """Compares two sets of rules, given by group."""
    sides = ({"spec": {"groups": [{"name": name, "rules": side[name]} for name in side]}} for side in (old, new))
    [lines] = report_of(step("update", "monitoring.coreos.com/v1:PrometheusRule", *sides)).entries[section].values()
    return lines


def test_rules_are_named_and_short_values_are_printed() -> None:
    old = [alert("A"), alert("B", severity="critical"), {"record": "queue:length", "expr": "1"}, alert("C")]
    new = [alert("A", "1"), alert("B", "1"), {"record": "queue:length", "expr": "2"}]
    assert describe({"shop.rules": old}, {"shop.rules": new, "mail": [alert("D"), alert("E")]}) == [
        "adds the alerts D, E",
        "changes the expression of the alerts A, B",
        "changes the expression of the recording rule queue:length",
        "removes the alert C",
        'B.labels.severity: "critical" -> "warning"',
    ]


def test_removed_backup_alert_is_a_changed_safeguard() -> None:
    assert describe({"db": [alert("BackupOld")]}, {"db": []}, Section.SAFEGUARDS) == ["removes the alert BackupOld"]


def test_unknown_rules_do_not_count_as_removed() -> None:
    [line] = describe({"db": [alert("A")]}, {"db": UNKNOWN})
    assert line.endswith("-> [known after the update]")


def test_dashboard_is_named_once() -> None:
    sides = ({"data": {"mq.json": json.dumps({"panels": [{"targets": [{"expr": expr}]}] * 2})}} for expr in "ab")
    text = report_of(step("update", "core/v1:ConfigMap", *sides)).text()
    assert text.endswith("update ConfigMap shop/x\n    changes queries of the dashboard mq.json\n")
