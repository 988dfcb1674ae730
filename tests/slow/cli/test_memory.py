"""Compares the estimate of a stack's memory with the requests that it declares."""

import pytest

from eco2._cli import program
from eco2._cli.preflight.memory import estimate_memory
from policies.rules.capacity import GIB, OTHER, get_node_pool, steady_request, surge_request
from policies.workloads import list_all_pods
from tests.common.cli.check_results import Stacks
from tests.common.policies.pack import as_stack
from tests.common.stacks import run_stack


@pytest.mark.parametrize(("name", "settings"), [("dev", {}), ("prod", {}), ("prod", {"highAvailability": "true"})])
def test_estimate_is_a_little_above_the_declared_requests(stack: Stacks, name: str, settings: dict[str, str]) -> None:
    declared = [pods for pods in list_all_pods(as_stack(run_stack(name, **settings))) if get_node_pool(pods) == OTHER]
    steady = sum(steady_request(pods, "memory") for pods in declared)
    surge = max(surge_request(pods, "memory") for pods in declared)
    assert 0 < estimate_memory(program.load_settings(stack(name, **settings))) - steady - surge < GIB
