"""Tests the placement of prod's pods, the constraints that enforce it, and replication between its brokers."""

from collections import Counter

import pytest

from lab.clients.brokers import BROKER
from lab.clients.shell import Shell
from tests.cluster.brokers import assert_stream_replicates
from tests.common.clients import Broker, Json

pytestmark = pytest.mark.prod

SPREAD = {
    ("scan", "gateway"),
    ("scan", "scan-api"),
    ("scan", "scan-worker"),
    ("character", "character"),
    ("auth", "authz"),
}


def data_nodes(shell: Shell) -> set[str]:
    return {node["metadata"]["name"] for node in shell.get("nodes", selector="domain=data")["items"]}


def test_each_broker_has_dedicated_data_node(shell: Shell) -> None:
    pods: list[Json] = shell.get("pods")["items"]
    on_data_nodes = [pod for pod in pods if pod["spec"]["nodeName"] in data_nodes(shell)]
    assert {pod["metadata"]["labels"]["app.kubernetes.io/name"] for pod in on_data_nodes} == {BROKER}
    assert Counter(pod["spec"]["nodeName"] for pod in on_data_nodes) == dict.fromkeys(data_nodes(shell), 1)
    assert len(data_nodes(shell)) == 3


def test_user_facing_workloads_span_two_nodes(shell: Shell) -> None:
    for namespace, component in SPREAD:
        nodes = {pod["spec"]["nodeName"] for pod in shell.ready_pods(namespace, component)}
        assert len(nodes) >= 2, f"{component} runs on fewer than two nodes"


def test_disruption_budgets_allow_one_eviction(shell: Shell) -> None:
    budgets = {
        (item["metadata"]["namespace"], item["metadata"]["name"]): item["status"]
        for item in shell.get("poddisruptionbudgets")["items"]
    }
    assert set(budgets) == SPREAD | {("rabbitmq", BROKER), ("kube-system", "coredns")}
    for name, status in budgets.items():
        assert status["disruptionsAllowed"] == 1, f"the budget {name} does not allow exactly one eviction"
        assert status["desiredHealthy"] == status["expectedPods"] - 1


def test_broker_volumes_use_configured_storage_class(shell: Shell) -> None:
    claims = shell.get("persistentvolumeclaims", namespace="rabbitmq")["items"]
    assert {claim["spec"]["storageClassName"] for claim in claims} == {"gp3"}
    assert {claim["status"]["capacity"]["storage"] for claim in claims} == {"50Gi"}
    assert len(claims) == 3


def test_stream_replicates_under_network_policies(shell: Shell, broker: Broker) -> None:
    assert_stream_replicates(shell, broker)
