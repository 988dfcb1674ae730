"""Tests that dev and prod declare the same resources, apart from those on AWS."""

from tests.common.infra.services import is_budget
from tests.common.recording import Recording
from tests.common.stacks import run_stack


def test_both_stacks_are_made_of_the_same_resources(dev: Recording) -> None:
    """The exceptions are AWS resources, and disruption budgets of workloads that are replicated in only one stack."""
    prod = run_stack("prod", awsClusterName="")

    def identities(stack: Recording) -> set[tuple[str, str]]:
        return {
            (resource.type, resource.name)
            for resource in stack.resources
            if resource.parent and not is_budget(resource)
        }

    assert identities(dev) == identities(prod)
