"""Tests which outdated dead-letter routes doctor reports. tests/containers runs the query and the fix on a broker."""

import pytest

from eco2._cli.broker_pod import BrokerPod
from tests.common.cli.deployed_cluster import BROKER, READY, VISION, DeployedCluster
from tests.common.cli.deployed_cluster import cluster as cluster


@pytest.fixture(autouse=True)
def three_brokers(cluster: DeployedCluster) -> None:
    labels = cluster.find("Pod", "eco2-rabbitmq-server-0")["metadata"]["labels"]
    for number in (1, 2):
        cluster.pod(f"rabbitmq/eco2-rabbitmq-server-{number}", "eco2-rabbitmq-server", labels)
    cluster.add("Queue", "rabbitmq/vision", {"name": VISION, "durable": True, **BROKER}, READY)


def test_outdated_route_fails_with_the_fix(cluster: DeployedCluster, monkeypatch) -> None:
    monkeypatch.setattr(BrokerPod, "list_outdated_forwarders", lambda _: [("/", VISION)])
    cluster.failure(f"{VISION} (vhost /)", "kubectl -n rabbitmq exec eco2-rabbitmq-server-0 ", "policy_changed")


def test_queues_of_other_stacks_are_ignored(cluster: DeployedCluster, monkeypatch) -> None:
    monkeypatch.setattr(BrokerPod, "list_outdated_forwarders", lambda _: [("shop", VISION), ("/", "invoices")])
    assert cluster.problems() == []


def test_unreadable_answer_is_a_warning(cluster: DeployedCluster) -> None:
    [line] = cluster.problems()
    assert line.startswith("warning dead-letter routes: Doctor cannot tell")
