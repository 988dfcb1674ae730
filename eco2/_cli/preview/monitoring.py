"""Names changed alerts, recording rules and dashboards, because their PromQL is too long to print."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from eco2._cli.preview import pods
from eco2._cli.preview.differences import Difference, get_item_name
from eco2._cli.preview.report import Report
from eco2._engine.events import Json, Step

RULES_KIND = "monitoring.coreos.com/PrometheusRule"
_RULE_FIELD = re.compile(r"spec\.groups\[.+?\]\.rules\[(?P<rule>.+?)\]\.(?P<path>(?P<field>\w+).*)")
_LONG_FIELDS = {"expr": "expression", "annotations": "annotations"}
_DASHBOARD_PANEL = re.compile(r"data\.(?P<file>.+?)\.panels\b.*")


def is_dashboard(step: Step) -> bool:
    """Returns whether a ConfigMap has the label by which Grafana finds it, both before and after the step."""
    labels = (pods.get_object(inputs, "metadata.labels") for inputs in (step.old, step.new) if inputs)
    return step.kind == "core/ConfigMap" and all("grafana_dashboard" in found for found in labels)


def describe_dashboard_panel(change: Difference) -> str:
    """Returns "" unless the change is to a panel of a Grafana dashboard in a ConfigMap."""
    match = _DASHBOARD_PANEL.fullmatch(change.path)
    part = "queries" if change.path.endswith(".expr") else "panels"
    return f"changes {part} of the dashboard {match['file']}" if match else ""


def format_rule_changes(report: Report, step: Step, changes: list[Difference]) -> list[str]:
    """Returns a line for each kind of edit. Short values, such as a severity, are printed as usual."""
    recorded = {get_item_name(rule) for rule in _list_rules([step.old, step.new]) if "record" in rule}
    names: dict[str, set[str]] = {}
    others = []
    for change in changes:
        edits = list(_list_edits(change))
        for action, name in edits:
            names.setdefault(f"{action} the {'recording rule' if name in recorded else 'alert'}", set()).add(name)
        if not edits:
            others.append(replace(change, path=_RULE_FIELD.sub(r"\g<rule>.\g<path>", change.path)))
    lines = [f"{edit}{'s' * (len(found) > 1)} {', '.join(sorted(found))}" for edit, found in sorted(names.items())]
    return lines + report.format_changes(others)


def removes_rule(step: Step, change: Difference) -> bool:
    """A rule that only moves to another place is not removed. One that becomes unknown may be."""
    old, new = (Counter(map(get_item_name, _list_rules(inputs))) for inputs in (step.old, step.new))
    return any(get_item_name(rule) in old - new for rule in _list_rules(change.old))


def _list_edits(change: Difference) -> Iterator[tuple[str, str]]:
    """Yields an action and a rule's name."""
    if match := _RULE_FIELD.fullmatch(change.path):
        if match["field"] in _LONG_FIELDS:
            yield f"changes the {_LONG_FIELDS[match['field']]} of", match["rule"]
    elif change.old is None:
        yield from (("adds", get_item_name(rule)) for rule in _list_rules(change.new))
    elif change.new is None:
        yield from (("removes", get_item_name(rule)) for rule in _list_rules(change.old))


def _list_rules(value: Any) -> list[Json]:
    """Returns the rules in any part of the resource."""
    if isinstance(value, Mapping):
        return [value] if "expr" in value else _list_rules(list(value.values()))
    return [rule for item in value for rule in _list_rules(item)] if isinstance(value, list) else []
