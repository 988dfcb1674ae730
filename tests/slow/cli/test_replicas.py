"""Tests that setup compares the cluster with the replicas of a template's production stack."""

import pytest

from eco2._cli.findings import Severity
from eco2._cli.stack import Stack
from tests.common.cli import clusters
from tests.common.cli.check_results import Stacks, problem_states, remaining_problems

pytestmark = pytest.mark.usefixtures("pulumi")

UNKNOWN = dict.fromkeys(("encryption", "network policies"), Severity.WARNING)
"""On kind, setup cannot confirm these for a production stack."""


def edit_program(stack: Stack, old: str, new: str) -> Stack:
    file = stack.folder / "stacks" / "__main__.py"
    file.write_text(file.read_text().replace(old, new))
    return clusters.with_program(stack)


@pytest.mark.parametrize(
    ("example", "subjects"),
    [("celery", {"data nodes", "nodes"}), ("django", {"data nodes", "nodes"}), ("queues", {"data nodes"})],
)
def test_prod_needs_three_nodes(stack: Stacks, example: str, subjects: set[str]) -> None:
    prod = stack("prod", example=example)
    assert problem_states(prod, clusters.kind(workers=3)) == UNKNOWN
    small = clusters.kind(workers=2)
    assert problem_states(prod, small) == UNKNOWN | dict.fromkeys(subjects, Severity.FAILED)
    for subject in subjects:
        assert "copy policies/dev.json to policies/prod.json" in remaining_problems(prod, small)[subject].text


def test_replicas_come_from_the_program(stack: Stacks) -> None:
    prod = edit_program(stack("prod", example="django"), "replicas = 3 if", "replicas = 1 if")
    assert problem_states(prod, clusters.kind()) == UNKNOWN
    dev = edit_program(stack(example="django"), "instances=replicas", "instances=3")
    assert "lower the replicas in the program" in remaining_problems(dev, clusters.kind())["nodes"].text


def test_brokers_on_dedicated_nodes_need_three_of_those(stack: Stacks) -> None:
    prod = stack("prod", example="queues").with_settings({"rabbitmqNodeDomain": "data"})
    assert "The cluster has 1 of 3" in remaining_problems(prod, clusters.k3s())["data nodes"].text


def test_existing_broker_needs_no_nodes(stack: Stacks) -> None:
    own = 'RabbitMQ("mq", namespace=f"mq{suffix}", cluster=cluster, replicas=replicas)'
    prod = edit_program(stack("prod", example="queues"), own, 'RabbitMQ.existing("mq", namespace="mq")')
    assert problem_states(prod, clusters.kind().with_rabbitmq()) == UNKNOWN


def test_prod_warns_about_nodes_with_too_little_memory(stack: Stacks) -> None:
    cluster = clusters.kind(workers=3)
    for node in cluster.objects["nodes"]:
        node["status"]["allocatable"]["memory"] = "2Gi"
    finding = remaining_problems(stack("prod", example="django"), cluster)["memory"]
    assert finding.state is Severity.WARNING
    assert "needs about 12.9 GiB, and the application's nodes have 6.0 GiB" in finding.text
