"""Runs rules and formats their violations. An unknown value is never a violation, but a crashed rule is."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from .exceptions import is_exempt
from .resources import Resource, Stack, Violation, has_unknown, shown
from .rule import Rule

LONGEST_VALUE = 160
SECRET = "[secret]"


@dataclass(frozen=True)
class Report:
    """A message for the user. ``urn`` is empty if a stack rule itself crashed."""

    urn: str
    message: str


def judge(rule: Rule, subject: Resource | Stack, given: Mapping[str, Any]) -> list[Report]:
    """Returns the rule's reports for a resource or a stack."""
    reports: list[Report] = []
    try:
        for violation in rule.violations(subject, given):
            if is_known(violation) and not is_exempt(rule.name, violation.resource):
                reports.append(Report(violation.resource.urn, message(rule, violation)))
    except Exception as error:
        # A rule that crashes must stop the update, but the other rules must still run.
        urn = subject.urn if isinstance(subject, Resource) else ""
        reports.append(Report(urn, f"the rule {rule.name} itself failed, {type(error).__name__}: {error}"))
    return reports


def is_known(violation: Violation) -> bool:
    return violation.resource.knows(violation.property) and not has_unknown(violation.found)


def message(rule: Rule, violation: Violation) -> str:
    """Returns a message with the resource, the property, its actual and expected values, and the fix."""
    found = SECRET if violation.resource.is_secret(violation.property) else shown(violation.found)
    found = found if len(found) <= LONGEST_VALUE else f"{found[:LONGEST_VALUE]} …"
    return f"{violation.resource.title}: {violation.property} is {found}, wanted {violation.wanted}. {rule.remedy}"
