"""Tests the comparison of a stack's memory requests with its nodes."""

import pytest

from eco2._cli import program
from eco2._cli.findings import Severity
from eco2._cli.subjects.memory import estimate_memory
from policies.rules.capacity import GIB, OTHER, get_node_pool, steady_request, surge_request
from policies.workloads import list_all_pods
from tests.unit.cli import clusters
from tests.unit.cli.check_results import Stacks, problem_states
from tests.unit.conftest import run_stack
from tests.unit.policies.conftest import as_stack


@pytest.mark.parametrize(
    ("memory", "settings", "expected"),
    [
        ("3984588Ki", {}, {"memory": Severity.WARNING}),
        ("5Gi", {}, {}),
        ("5Gi", {"workerReplicas": "4"}, {"memory": Severity.WARNING}),
    ],
)
def test_dev_fits_a_node_of_5_gib(stack: Stacks, memory: str, settings: dict[str, str], expected: dict) -> None:
    cluster = clusters.kind()
    [node] = cluster.objects["nodes"]
    node["status"]["allocatable"]["memory"] = memory
    assert problem_states(stack(**settings), cluster) == expected


@pytest.mark.parametrize(("name", "settings"), [("dev", {}), ("prod", {}), ("prod", {"highAvailability": "true"})])
def test_estimate_is_a_little_above_the_declared_requests(stack: Stacks, name: str, settings: dict[str, str]) -> None:
    declared = [pods for pods in list_all_pods(as_stack(run_stack(name, **settings))) if get_node_pool(pods) == OTHER]
    steady = sum(steady_request(pods, "memory") for pods in declared)
    surge = max(surge_request(pods, "memory") for pods in declared)
    assert 0 < estimate_memory(program.load_settings(stack(name, **settings))) - steady - surge < GIB
