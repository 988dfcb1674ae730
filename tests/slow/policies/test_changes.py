"""Tests that the pack blocks only harmful changes, and names the resource and property of each."""

import functools

import pytest

from policies.judging import Report
from policies.registry import RULES
from policies.resources import Resource, Stack
from policies.stack_settings import LEVEL, load_settings
from tests.common.policies.changes import BLOCKED, DROPPED, HARMLESS, IN_PLAIN, UNPROTECTED, Change
from tests.common.policies.pack import changed, make_resource, recorded_stack, reports, rule


def apply_change(change: Change) -> Stack:
    """Returns the changed stack. Like a program edit, the change affects all resources with that kind and name."""
    resources = recorded_stack(change.stack, **change.overlay).resources
    touched = [
        resource for resource in resources if (resource.kind, resource.object_name) == (change.kind, change.object)
    ]
    assert touched, f"there is no {change.kind} {change.object}"
    new = {resource.urn: with_change(resource, change) for resource in touched}
    return Stack(tuple(kept for resource in resources if (kept := new.get(resource.urn, resource)) is not None))


def with_change(resource: Resource, change: Change) -> Resource | None:
    secrets = resource.properties.secrets
    protected = resource.protected
    match change.path:
        case "dropped":
            return None
        case "unprotected":
            protected = False
        case "in plain":
            secrets = frozenset()
        case _:
            return changed(resource, change.path, change.value)
    return make_resource(
        resource.type, resource.name, dict(resource.properties), secrets, protected=protected, urn=resource.urn
    )


@functools.cache
def baseline_messages(stack: str, name: str, **overlay: str) -> frozenset[str]:
    return frozenset(report.message for report in rule_reports(recorded_stack(stack, **overlay), stack, name))


def rule_reports(changed_stack: Stack, stack: str, name: str, **settings: object) -> list[Report]:
    return reports(rule(name), changed_stack, load_settings(stack).get(name, {}) | settings)


def level(name: str, stack: str) -> str:
    return str(load_settings(stack).get(name, {}).get(LEVEL, rule(name).level.value))


@pytest.mark.parametrize("change", BLOCKED, ids=lambda change: change.name)
def test_harmful_change_is_blocked_with_resource_and_property(change: Change) -> None:
    changed_stack = apply_change(change)
    old = baseline_messages(change.stack, change.rule, **change.overlay)
    found = rule_reports(changed_stack, change.stack, change.rule, **change.rule_settings)
    new = {report.message for report in found} - old
    assert new, f"{change.rule} lets it pass"
    titles = [
        resource.title
        for resource in changed_stack.resources
        if (resource.kind, resource.object_name) == (change.kind, change.object)
    ]
    is_whole = change.path in (DROPPED, UNPROTECTED, IN_PLAIN)
    where = change.says or ("" if is_whole else change.path.replace(".0", "[0]"))
    expected = [f"{title}: {where}" for title in ([change.about] if change.about else titles)]
    assert any(message.startswith(tuple(expected)) for message in new), new
    assert not any("itself failed" in message for message in new)


@pytest.mark.parametrize("change", HARMLESS, ids=lambda change: change.name)
def test_harmless_change_is_allowed(change: Change) -> None:
    changed_stack = apply_change(change)
    stopped = [
        report.message
        for rule in RULES
        if level(rule.name, change.stack) == "mandatory"
        for report in rule_reports(changed_stack, change.stack, rule.name)
    ]
    assert not stopped


def test_every_rule_has_blocked_change_case() -> None:
    assert {"enforce-queue-style", *(change.rule for change in BLOCKED)} == {rule.name for rule in RULES}, (
        "some rules have no change that violates them"
    )


def test_cases_include_forty_harmful_and_ten_harmless_changes() -> None:
    mandatory = {
        (change.stack, change.kind, change.object, change.path, str(change.value))
        for change in BLOCKED
        if level(change.rule, change.stack) == "mandatory"
    }
    assert len(mandatory) >= 40
    assert len(HARMLESS) >= 10
