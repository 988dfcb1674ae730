"""Tests that a stack needs each of the pack's built-in exemptions."""

from policies.exceptions import EXEMPT
from policies.resources import Resource, Violation
from tests.common.infra import variants
from tests.common.policies.pack import recorded_stack
from tests.common.policies.pack import rule as named


def test_every_exemption_is_needed() -> None:
    resources = recorded_stack("prod", **variants.KAFKA_AND_BACKUP_ROLE).resources
    unlike = [
        exemption
        for exemption in EXEMPT
        if not any(exemption.covers_resource(exemption.rule, resource) for resource in resources)
    ]
    assert not unlike, "there is no such object"
    for exemption in EXEMPT:
        exempt = [resource for resource in resources if exemption.covers_resource(exemption.rule, resource)]
        assert all(found for resource in exempt for found in [rule_violations(exemption.rule, resource)]), (
            f"{exemption} is not needed"
        )


def rule_violations(name: str, resource: Resource) -> list[Violation]:
    return list(named(name).find_violations(resource, {}))
