"""Tests which queues doctor reports as lacking their policy. tests/containers runs the check and fix on a broker."""

import pytest

from eco2._cli.broker_pod import BrokerPod
from eco2._engine.kubectl import ClusterError
from tests.common.cli.deployed_cluster import VISION, DeployedCluster
from tests.common.cli.deployed_topology import cluster as cluster
from tests.common.cli.deployed_topology import declare

ROUTE = {"dead-letter-exchange": "dlx"}
APPLIED = {"policy": "route", "operator_policy": "", "effective_policy_definition": ROUTE}


@pytest.fixture(autouse=True)
def queue_with_policies(cluster: DeployedCluster) -> None:
    declare(cluster, "Queue", VISION, durable=True, vhost="/")
    cluster.definitions["vhosts"] = [{"name": "/"}, {"name": "eco2"}]
    scope = {"vhost": "/", "pattern": "^scan", "apply-to": "queues"}
    cluster.definitions["policies"] = [
        {"name": "fallback", "priority": 0, "definition": ROUTE, **scope},
        {"name": "route", "priority": 1, "definition": ROUTE, **scope},
        {"name": "tied", "priority": 1, "definition": ROUTE, **scope},
        {"name": "only-for-streams", "priority": 2, "definition": {"max-age": "1D"}, **scope},
    ]


@pytest.mark.parametrize(
    "listed",
    [
        pytest.param({"policy": "", "effective_policy_definition": {}}, id="no policy"),
        pytest.param({"policy": "fallback"}, id="lower priority"),
        pytest.param({"effective_policy_definition": {"dead-letter-exchange": "old"}}, id="previous definition"),
    ],
)
def test_missed_policy_fails_with_the_fix(cluster: DeployedCluster, listed) -> None:
    cluster.queues[VISION] |= APPLIED | listed
    cluster.failure(f"the policy of {VISION} in the vhost /,", "rabbitmqctl set_policy", "rabbitmqctl clear_policy")


@pytest.mark.parametrize(
    "listed",
    [
        {},
        {"policy": "tied"},
        {"effective_policy_definition": list(ROUTE.items())},
        {"operator_policy": "cap", "effective_policy_definition": ROUTE | {"max-length": 9}},
    ],
)
def test_applied_policy_passes(cluster: DeployedCluster, listed) -> None:
    cluster.queues[VISION] |= APPLIED | listed
    assert cluster.problems() == []


def test_unreadable_policies_are_a_warning(cluster: DeployedCluster, monkeypatch) -> None:
    def refuse(*_: object) -> None:
        raise ClusterError("The request timed out.")

    monkeypatch.setattr(BrokerPod, "list_queues", refuse)
    assert cluster.problems()[0].startswith("warning topology: Doctor cannot tell which policies apply")
