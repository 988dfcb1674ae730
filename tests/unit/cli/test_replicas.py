"""Tests that setup compares the cluster with the replicas of a template's production stack."""

import shutil
from pathlib import Path

import pytest

from eco2._cli.findings import Severity
from eco2._cli.stack import Stack
from tests.common.cli import clusters
from tests.common.cli.check_results import Stacks, problem_states, remaining_problems

pytestmark = pytest.mark.usefixtures("pulumi")


def policy_file(stack: Stack) -> Path:
    return stack.folder / "policies" / "prod.json"


@pytest.mark.parametrize(
    ("example", "subjects"),
    [("celery", {"data nodes", "nodes"}), ("django", {"data nodes", "nodes"}), ("queues", {"data nodes"})],
)
def test_prod_needs_three_nodes_until_the_printed_remedy_is_applied(
    stack: Stacks, example: str, subjects: set[str]
) -> None:
    prod = stack("prod", example=example)
    assert problem_states(prod, clusters.kind(workers=3)) == {}
    small = clusters.kind(workers=2)
    assert problem_states(prod, small) == dict.fromkeys(subjects, Severity.FAILED)
    for finding in remaining_problems(prod, small).values():
        assert "copy policies/dev.json to policies/prod.json" in finding.text
    shutil.copy(prod.folder / "policies" / "dev.json", policy_file(prod))
    assert problem_states(prod, small) == {}


def test_brokers_on_dedicated_nodes_need_three_of_those(stack: Stacks) -> None:
    prod = stack("prod", example="queues", rabbitmqNodeDomain="data")
    assert "The cluster has 1 of 3" in remaining_problems(prod, clusters.k3s())["data nodes"].text


def test_existing_broker_needs_no_nodes(stack: Stacks) -> None:
    prod = stack("prod", example="queues")
    (prod.folder / "stacks" / "__main__.py").write_text('RabbitMQ.existing("mq", namespace="mq")')
    assert "data nodes" not in problem_states(prod, clusters.kind())


@pytest.mark.parametrize(
    "rules",
    [
        '{"all": "advisory", "require-broker-majority": {"least": 3}}',
        '{"require-store-replicas": {"enforcementLevel": "disabled", "least": 3}}',
        '{"all": "mandatory"}',
        '{"require-broker-majority": {"least": 3, "exempt": {"RabbitmqCluster mq-prod/mq": "One is enough."}}}',
    ],
)
def test_rule_that_cannot_block_needs_no_nodes(stack: Stacks, rules: str) -> None:
    prod = stack("prod", example="django")
    policy_file(prod).write_text(rules)
    assert problem_states(prod, clusters.kind()) == {}


def test_prod_warns_about_nodes_with_too_little_memory(stack: Stacks) -> None:
    cluster = clusters.kind(workers=3)
    for node in cluster.objects["nodes"]:
        node["status"]["allocatable"]["memory"] = "2Gi"
    finding = remaining_problems(stack("prod", example="django"), cluster)["memory"]
    assert finding.state is Severity.WARNING
    assert "needs about 10.8 GiB, and the application's nodes have 6.0 GiB" in finding.text
