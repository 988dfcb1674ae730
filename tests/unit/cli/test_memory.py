"""Tests the comparison of a stack's memory requests with its nodes."""

import pytest

from eco2._cli.findings import Severity
from tests.common.cli import clusters
from tests.common.cli.check_results import Stacks, problem_states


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
