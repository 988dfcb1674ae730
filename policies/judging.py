"""Runs rules and formats their violations. An unknown value is never a violation, but a crashed rule is."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from .exceptions import is_exempt
from .resources import Resource, Stack, Violation, format_value, has_unknown, watch_unknown
from .rule import EXEMPTIONS, Rule

LONGEST_VALUE = 160
SECRET = "[secret]"


@dataclass(frozen=True)
class Report:
    """A message for the user. ``urn`` is empty if it concerns no single resource."""

    urn: str
    message: str
    is_notice: bool = False
    """A notice is advisory, whatever the level of its rule is."""


def evaluate_rule(rule: Rule, subject: Resource | Stack, given: Mapping[str, Any]) -> list[Report]:
    """Returns the rule's reports for a resource or a stack."""
    try:
        with watch_unknown() as unknown:
            violations = list(rule.find_violations(subject, given))
    except Exception as error:
        # A rule that crashes must stop the update, but the other rules must still run.
        urn = subject.urn if isinstance(subject, Resource) else ""
        return [Report(urn, f"the rule {rule.name} itself failed, {type(error).__name__}: {error}")]
    # In a stack rule, an unknown value of one resource can look like a mistake in another.
    is_guess = isinstance(subject, Stack) and unknown.is_used
    reports = [
        Report(found.resource.urn, format_violation(rule, found), is_notice=found.is_notice)
        for found in violations
        if violation_applies(rule, found, given)
    ]
    if reports and is_guess:
        text = f"Undecided, because some values are unknown until the update. Possible violation: {reports[0].message}"
        return [Report(reports[0].urn, text, is_notice=True)]
    return reports


def violation_applies(rule: Rule, violation: Violation, given: Mapping[str, Any]) -> bool:
    resource = violation.resource
    if not resource.is_declared or (rule.is_convention and not resource.is_eco2):
        return False
    if rule.is_style and not resource.has_queue_style:
        return False
    # What a patch omits stays as it is, except in a NetworkPolicy's rules, which it replaces as a whole.
    if resource.is_patch and resource.kind != "NetworkPolicy" and not resource.has_value(violation.property):
        return False
    if is_exempt(rule.name, resource) or any(map(resource.has_title, given.get(EXEMPTIONS, ()))):
        return False
    return is_known(violation)


def find_stale_exemptions(stack: Stack, given: Mapping[str, Any]) -> list[Report]:
    remedy = "Remove it, or name the resource as its violation does, such as 'Deployment shop/web'"
    return [
        Report("", f"The exemption {title!r} matches no resource. {remedy}", is_notice=True)
        for title in given.get(EXEMPTIONS, ())
        if not any(resource.has_title(title) for resource in stack.resources)
    ]


def is_known(violation: Violation) -> bool:
    return violation.resource.is_property_known(violation.property) and not has_unknown(violation.found)


def format_violation(rule: Rule, violation: Violation) -> str:
    """Returns a message with the resource, the property, its actual and expected values, and the fix."""
    if violation.text:
        return f"{violation.resource.title}: {violation.text}"
    found = SECRET if violation.resource.is_secret(violation.property) else format_value(violation.found)
    found = found if len(found) <= LONGEST_VALUE else f"{found[:LONGEST_VALUE]} …"
    return f"{violation.resource.title}: {violation.property} is {found}, wanted {violation.wanted}. {rule.remedy}"
