"""Tests that the variants pass, and that an unknown value neither crashes a rule nor counts as a violation."""

import random
from collections.abc import Iterator
from typing import Any

import pytest

from policies.judging import evaluate_rule
from policies.registry import RULES
from policies.resources import UNKNOWN, Resource, Stack, watch_unknown
from policies.stack_settings import load_settings
from tests.common.infra import variants
from tests.common.policies.pack import describe_violations, make_resource, recorded_stack, violations_by_rule
from tests.common.stacks import STORES, run_stack


@pytest.mark.parametrize(
    ("stack", "overlay"),
    [
        ("dev", variants.MESH),
        ("prod", STORES),
        ("prod", variants.HIGH_AVAILABILITY_WITH_EXTRAS),
        ("prod", variants.EXISTING_PROMETHEUS),
        ("prod", variants.KEDA),
    ],
)
def test_variants_pass_mandatory_rules(stack: str, overlay: dict[str, str]) -> None:
    assert describe_violations(stack, **overlay) == []


def paths(value: Any, before: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    """Yields the path of every value in nested data."""
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, part in items:
        yield (*before, key)
        yield from paths(part, (*before, key))


def with_unknown(value: Any, path: tuple[Any, ...]) -> Any:
    if not path:
        return UNKNOWN
    new = dict(value) if isinstance(value, dict) else list(value)
    new[path[0]] = with_unknown(value[path[0]], path[1:])
    return new


def deep_unknown(value: Any, depth: int) -> Any:
    """Returns a copy in which every value at ``depth`` is unknown."""
    if depth == 0:
        return UNKNOWN
    if isinstance(value, dict):
        return {key: deep_unknown(part, depth - 1) for key, part in value.items()}
    return [deep_unknown(part, depth - 1) for part in value] if isinstance(value, list) else value


def replaced(resource: Resource, properties: Any) -> Resource:
    return make_resource(
        resource.type,
        resource.name,
        properties,
        resource.properties.secrets,
        protected=resource.protected,
        urn=resource.urn,
    )


def test_single_unknown_value_never_blocks_or_crashes() -> None:
    seen = set()
    choices = {**load_settings("prod"), "forbid-public-services": {"services": ["scan/scan-api"]}}
    overlays = ({}, STORES, variants.HIGH_AVAILABILITY_WITH_EXTRAS | variants.GATEWAY_TLS)
    resources = [resource for overlay in overlays for resource in recorded_stack("prod", **overlay).resources]
    for resource in (resource for resource in resources if resource.kind != "CustomResourceDefinition"):
        for path in paths(dict(resource.properties)):
            shape = (resource.kind, *(key if isinstance(key, str) else 0 for key in path))
            # An object's name is always known, because the program sets it.
            if path[0] == "metadata" or shape in seen:
                continue
            seen.add(shape)
            unknown = replaced(resource, with_unknown(dict(resource.properties), path))
            for rule in RULES:
                if rule.kinds:
                    settings = choices.get(rule.name, {})
                    found = evaluate_rule(rule, unknown, settings)
                    # The stack can violate a rule that is disabled by default.
                    assert not found or found == evaluate_rule(rule, resource, settings), (rule.name, path, found)
    assert len(seen) > 300


@pytest.mark.parametrize("depth", range(1, 10))
def test_unknown_subtrees_crash_no_rule(depth: int) -> None:
    unknown = Stack(
        tuple(
            replaced(resource, deep_unknown(dict(resource.properties), depth))
            for resource in recorded_stack("prod", **STORES).resources
        )
    )
    assert blocking(unknown) == []


def blocking(stack: Stack) -> list[str]:
    found = violations_by_rule(stack, "prod")
    return [f"{name}: {report.message}" for name in found for report in found[name] if not report.is_notice]


@pytest.mark.long
def test_unknown_field_of_one_kind_causes_no_violation_in_another() -> None:
    resources = recorded_stack("prod", **variants.HIGH_AVAILABILITY_WITH_EXTRAS).resources
    fields: dict[tuple[str, ...], dict[Resource, tuple[Any, ...]]] = {}
    for resource in resources:
        for path in paths(dict(resource.properties)):
            if 1 < len(path) < 4 and path[0] in ("metadata", "spec") and resource.kind != "CustomResourceDefinition":
                fields.setdefault((resource.kind, *map(str, path)), {})[resource] = path
    del fields["Deployment", "metadata", "name"]  # The built-in exemptions name the operators.
    # The pack recognises Eco²'s own topology by its vhost, which is a constant.
    candidates = sorted(field for field in fields if field[1:] != ("spec", "vhost"))
    for field in random.Random(0).sample(candidates, 40):
        unknown = {old: replaced(old, with_unknown(dict(old.properties), path)) for old, path in fields[field].items()}
        assert blocking(Stack(tuple(unknown.get(old, old) for old in resources))) == [], field


def test_unknown_images_and_variables_leave_no_stack_rule_undecided() -> None:
    def with_unknown_values(resource: Resource) -> Resource:
        properties = dict(resource.properties)
        for path in paths(properties):
            if path[-1] == "image" or path[-3::2] == ("env", "value") or path == ("data",):
                properties = with_unknown(properties, path)
        return replaced(resource, properties)

    stack = Stack(tuple(map(with_unknown_values, recorded_stack("prod", **STORES).resources)))
    for rule in RULES:
        with watch_unknown() as unknown:
            list(rule.find_violations(stack, {}))
        assert not unknown.is_used, rule.name


def test_prod_passes_while_named_data_is_unprotected() -> None:
    settings = {**variants.KAFKA, **STORES, "rdsInstanceClass": ""}
    named = {**settings, "unprotect": "scan.webhook,kafka,redis"}
    assert describe_violations("prod", **named) == []

    before, after = (
        {item.name for item in run_stack("prod", **given).resources if item.protected} for given in (settings, named)
    )
    retries = [f"retry-{seconds}s" for seconds in (5, 120, 900, 3600, 10800, 21600, 50400)]
    assert before - after == {
        *(f"queue-{prefix}scan-webhook" for prefix in ("", "dlq-", "archive-")),
        *(f"{kind}-{retry}" for kind in ("queue", "exchange") for retry in retries),
        *("kafka-broker", "kafka-events", "kafka-scan.completed", "kafka-reward.granted", "namespace-events"),
        "redis",
    }
