"""Recording rules and alerts for a PrometheusRule."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial
from typing import Any

import pulumi

from ..engine.inputs import derive
from ..kubernetes.labels import labels
from .objects import MonitoringObject, found_by
from .parameters import ANNOTATION, build_template, fill_in


class Severity(StrEnum):
    CRITICAL = "critical"
    """Users are affected, or will be within minutes. Page someone."""
    WARNING = "warning"
    """Someone should investigate within a day."""


@dataclass(frozen=True, kw_only=True)
class Rule:
    """A recording rule."""

    name: str
    expr: str

    def document(self, runbooks: str) -> dict[str, Any]:
        return {"record": self.name, "expr": self.expr}


@dataclass(frozen=True, kw_only=True)
class Alert(Rule):
    """An alert that fires when ``expr`` has returned a result for ``lasting``, a Prometheus duration."""

    lasting: str = "0s"
    severity: Severity
    summary: str
    description: str
    labels: Mapping[str, str] = field(default_factory=dict, hash=False)
    """Labels in addition to the severity and the labels of the result."""
    parameters: Mapping[str, int] = field(default_factory=dict, hash=False)
    """The numbers from settings or the topology, for each ``${name}`` in ``expr`` and ``lasting``.

    A change report treats their changes as routine, and asks for a review of all others.
    """

    @property
    def templates(self) -> dict[str, str]:
        texts = {"expr": self.expr, "for": self.lasting}
        return {key: template for key, text in texts.items() if (template := build_template(text))}

    def document(self, runbooks: str) -> dict[str, Any]:
        return {
            "alert": self.name,
            "expr": fill_in(self.expr, self.parameters),
            "for": fill_in(self.lasting, self.parameters),
            "labels": {"severity": str(self.severity), **self.labels},
            "annotations": {
                "summary": self.summary,
                "description": self.description,
                "runbook_url": f"{runbooks}#{self.name.lower()}",
            },
        }


critical = partial(Alert, severity=Severity.CRITICAL)
warning = partial(Alert, severity=Severity.WARNING)


def build_rule_groups(groups: Mapping[str, Sequence[Rule]], runbooks: str) -> dict[str, Any]:
    """The ``spec`` of a PrometheusRule, which is also what ``promtool`` reads."""
    return {
        "groups": [
            {"name": name, "rules": [rule.document(runbooks) for rule in rules]} for name, rules in groups.items()
        ]
    }


def format_templates(groups: Mapping[str, Sequence[Rule]]) -> str:
    """Returns the annotation that declares the alerts' parameters."""
    alerts = (rule for rules in groups.values() for rule in rules if isinstance(rule, Alert))
    return json.dumps({alert.name: alert.templates for alert in alerts if alert.parameters})


def declare_rules(
    name: str,
    namespace: pulumi.Input[str],
    groups: pulumi.Input[Mapping[str, Sequence[Rule]]],
    runbooks: pulumi.Input[str],
    release: pulumi.Input[str],
    opts: pulumi.ResourceOptions,
    resource_name: str = "",
) -> None:
    rule_labels = {**labels(name, "rules"), **found_by(release)}
    MonitoringObject(
        resource_name or name,
        "PrometheusRule",
        name=name,
        namespace=namespace,
        labels=rule_labels,
        annotations={ANNOTATION: derive(format_templates, groups)},
        spec=derive(build_rule_groups, groups, runbooks),
        opts=opts,
    )
