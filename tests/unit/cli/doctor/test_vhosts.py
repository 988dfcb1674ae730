"""Tests doctor's checks of a Vhost component. It uses the vhost "/", which has no object."""

import pytest

from eco2._cli.doctor import command
from tests.common.cli.deployed_cluster import BROKER, READY, DeployedCluster

URN = "urn:pulumi:dev::shop::eco2:rabbitmq:Vhost$eco2:topology:Topology$kubernetes"


def declare(cluster: DeployedCluster, kind: str, name: str, **spec) -> None:
    cluster.add(kind, f"rabbitmq/{name}", {"name": name, "vhost": "/", "durable": True, **BROKER, **spec}, READY)
    cluster.resources.append({"urn": URN, "type": f"kubernetes:rabbitmq.com/v1beta1:{kind}", "id": f"rabbitmq/{name}"})


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> DeployedCluster:
    monkeypatch.setattr(command, "check_all", lambda stack, cluster: [])
    cluster = DeployedCluster()
    cluster.objects.remove(cluster.find("Vhost", "eco2"))
    for name, consumers in {"orders": 1, "dlq.orders": 0, "retry.orders": 0, "adopted": 1, "parked": 0}.items():
        declare(cluster, "Queue", name)
        cluster.queues[name] = {"name": name, "messages": 0, "consumers": consumers}
    declare(cluster, "Permission", "shop.api", permissions={"read": "^(adopted)$"})
    return cluster


def test_queues_that_need_no_consumer_or_belong_to_others_are_no_problem(cluster: DeployedCluster) -> None:
    declare(cluster, "Queue", "temporary", autoDelete=True)
    for name in ("retry.orders", "parked", "dlq.theirs"):
        cluster.queues[name] = {"name": name, "messages": 9, "consumers": 0}
    assert cluster.problems() == []
    assert "All 2 work queues have consumers" in cluster.findings()[-1].format_line("dev", "kubectl")


@pytest.mark.parametrize("queue", ["orders", "adopted"])
def test_missing_consumer_fails_only_if_messages_wait(cluster: DeployedCluster, queue: str) -> None:
    cluster.queues[queue]["consumers"] = 0
    assert [line.split()[0] for line in cluster.problems()] == ["warning"]
    cluster.queues[queue]["messages"] = 3
    cluster.failure(f"no consumer of {queue} in the vhost /", "waiting messages: 3")


def test_deleted_queue_fails(cluster: DeployedCluster) -> None:
    del cluster.queues["dlq.orders"]
    cluster.failure("The vhost / lacks the queue dlq.orders")


def test_unrouted_messages_count_as_dead_letters(cluster: DeployedCluster) -> None:
    declare(cluster, "Queue", "eco2.unrouted.events")
    cluster.queues["eco2.unrouted.events"] = {"name": "eco2.unrouted.events", "messages": 2, "consumers": 0}
    [line] = cluster.problems()
    assert "has dead letters in eco2.unrouted.events (2)" in line


def test_dead_letters_link_to_the_guide(cluster: DeployedCluster) -> None:
    cluster.queues["dlq.orders"]["messages"] = 2
    [line] = cluster.problems()
    assert "dlq.orders (2). See docs/how-to/queues.md#replay-dead-letters" in line
    assert line.endswith("Run: eco2 dead-letters list --stack dev --vhost /")
