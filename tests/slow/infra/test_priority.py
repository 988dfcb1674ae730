"""Tests the priorities of pods with high availability."""

from tests.common.infra.services import assert_priority_class
from tests.common.stacks import run_stack


def test_replicated_stores_have_priority_and_stateless_pods_do_not() -> None:
    stack = run_stack("prod", highAvailability=True)
    assert_priority_class("eco2-stores", stack)
    # GKE also rejects the system-* classes outside kube-system.
    assert not [
        deployment.urn
        for deployment in stack.of_kind("Deployment")
        if "priorityClassName" in deployment.spec["template"]["spec"]
    ]
