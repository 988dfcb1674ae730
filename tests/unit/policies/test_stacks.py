"""Tests that dev and prod pass the policies."""

import pytest

from policies.registry import RULES
from policies.stack_settings import list_stack_names, load_settings, setting_errors
from tests.common.policies.pack import describe_violations


@pytest.mark.parametrize("stack", ["dev", "prod"])
def test_stacks_pass_mandatory_rules(stack: str) -> None:
    assert describe_violations(stack) == []


def test_every_stack_has_valid_policy_settings() -> None:
    assert list_stack_names() == ["dev", "library", "library-prod", "prod", "routing"]
    for stack in list_stack_names():
        assert not list(setting_errors(RULES, load_settings(stack)))
