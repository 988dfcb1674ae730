"""The network allows only the connections in this table.

The table deliberately duplicates the program's own (infra/services/flows.py), so that a missing or extra row there is
reported.

Every test runs twice, because some network plugins apply policies after a Service's address is translated, and others
before.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from app import topology
from infra.services import namespaces
from lab.clients.shell import Shell
from tests.cluster.brokers import broker_of
from tests.cluster.reachability import Pod, Row, judge_before_translation, running_pods, walk, wrong
from tests.common.clients import Scans, wait_for

pytestmark = pytest.mark.every_stack

CLIENTS_OF = {
    ("rabbitmq/rabbitmq", 5672): (
        "scan/scan-api scan/scan-worker scan/reward-worker scan/webhook-worker scan/celery-beat character/character "
        "character/character-worker character/users-worker auth/authz"
    ),
    ("rabbitmq/rabbitmq", 15672): "rabbitmq-system/messaging-topology-operator",
    ("rabbitmq/rabbitmq", 4369): "rabbitmq/rabbitmq",
    ("rabbitmq/rabbitmq", 25672): "rabbitmq/rabbitmq",
    ("redis/redis", 6379): "scan/scan-api scan/scan-worker scan/reward-worker auth/authz",
    ("postgres/postgres", 5432): "character/character character/character-worker character/users-worker",
    ("rabbitmq/rabbitmq", 15692): "monitoring/prometheus",
    **{
        (server, 9000): "monitoring/prometheus"
        for server in (
            "scan/gateway",
            "scan/scan-worker",
            "scan/reward-worker",
            "scan/webhook-worker",
            "scan/celery-beat",
            "character/character",
            "character/character-worker",
            "character/users-worker",
            "auth/authz",
            "redis/redis",
            "postgres/postgres",
        )
    },
    ("rabbitmq-system/rabbitmq-cluster-operator", 9782): "monitoring/prometheus",
    ("rabbitmq-system/messaging-topology-operator", 8080): "monitoring/prometheus",
    ("monitoring/prometheus-operator", 8080): "monitoring/prometheus",
    ("character/character", 50051): "scan/scan-api scan/reward-worker",
    ("scan/gateway", 8080): "model/model kube-system/kube-dns local-path-storage/local-path-provisioner",
    ("scan/scan-api", 8000): (
        "scan/gateway monitoring/prometheus model/model kube-system/kube-dns local-path-storage/local-path-provisioner"
    ),
    ("model/model", 8000): "scan/scan-worker",
}
"""The allowed clients, by server and port.

Without a token issuer, the gateway and the API are open to all addresses, including pods outside the stack's
namespaces.
"""
OUTSIDE = {"model/model", "kube-system/kube-dns", "local-path-storage/local-path-provisioner"}
"""Pods outside the stack. They have no policies of their own, so only the other side's policies apply."""
DNS_ROW = ("kube-system/kube-dns", 53)
API_SERVER = "10.96.0.1"
USE_KUBERNETES = {
    "rabbitmq-system/rabbitmq-cluster-operator",
    "rabbitmq-system/messaging-topology-operator",
    "rabbitmq/rabbitmq",
    "monitoring/prometheus",
    "monitoring/prometheus-operator",
}


SERVICES = (("redis", "redis", 6379), ("postgres", "postgres", 5432), ("rabbitmq", "eco2-rabbitmq", 5672))
"""Namespace, name and port. The pods behind each Service are named after their namespace."""


@pytest.fixture(scope="module", params=["after", "before"], autouse=True)
def translation(shell: Shell, request: pytest.FixtureRequest) -> Iterator[None]:
    """Selects whether the lab applies policies before or after address translation. See lab/addons/netpol.yaml."""
    if request.param == "after":
        yield
        return
    shell.kubectl("label", "namespace", "kube-system", "eco2-lab/egress=before-translation")
    try:
        wait_for("the nodes to judge before the translation", lambda: judge_before_translation() == {True})
        yield
    finally:
        shell.kubectl("label", "namespace", "kube-system", "eco2-lab/egress-")
        wait_for("the nodes to judge after the translation", lambda: judge_before_translation() == {False})


@pytest.fixture(scope="module")
def pods(shell: Shell) -> list[Pod]:
    return running_pods(shell.get("pods")["items"])


def allowed(pods: list[Pod]) -> set[Row]:
    rows = {(client, server, port) for (server, port), clients in CLIENTS_OF.items() for client in clients.split()}
    rows |= {(pod.kind, *DNS_ROW) for pod in pods}
    return rows | {
        (client.kind, server.kind, port)
        for client in pods
        for server in pods
        for port in server.listens_on()
        if {client.kind, server.kind} <= OUTSIDE
    }


def test_every_pair_of_pods_connects_or_is_refused_as_the_table_says(pods: list[Pod]) -> None:
    found = walk(pods)
    assert {pod.kind.partition("/")[0] for pod in pods} >= set(namespaces.ALL)
    unseen = {row for row in allowed(pods) if row not in found and row[0] != row[1]}
    assert not unseen, f"nobody listens there, or no such pod runs: {unseen}"
    assert not wrong(found, allowed(pods))
    assert sum(results == {False} for results in found.values()) > 100, "hardly anything was refused"


def test_a_row_too_few_or_too_many_is_named(pods: list[Pod], shell: Shell) -> None:
    beat = next(pod for pod in pods if pod.kind == "scan/celery-beat")
    server = next(pod for pod in pods if pod.kind == "redis/redis")
    too_many = "scan/celery-beat gets through to redis/redis at 6379"
    with one_policy_more(shell, "redis", "Ingress"), one_policy_more(shell, "scan", "Egress"):
        wait_for("the new policies to hold", lambda: beat.reaches([(server.address, 6379)]) == [True], 10)
        found = walk([beat, server])
        assert too_many in wrong(found, allowed(pods))
        assert not wrong(found, allowed(pods) | {row for row, results in found.items() if results == {True}})
    wait_for("the policies to be gone", lambda: beat.reaches([(server.address, 6379)]) == [False], 10)
    too_few = {("scan/celery-beat", "redis/redis", 6379)}
    assert wrong(walk([beat, server]), allowed(pods) | too_few) == [
        "scan/celery-beat is refused by redis/redis at 6379"
    ]


@contextmanager
def one_policy_more(shell: Shell, namespace: str, side: str) -> Iterator[None]:
    """Adds a policy during the block that opens this direction for all pods in a namespace."""
    name = "a-row-too-many"
    policy = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"podSelector": {}, "policyTypes": [side], side.lower(): [{}]},
    }
    shell.kubectl("create", "--filename=-", stdin=json.dumps(policy))
    try:
        yield
    finally:
        shell.kubectl("delete", "networkpolicy", name, f"--namespace={namespace}")


@pytest.mark.parametrize(("namespace", "service", "port"), SERVICES)
def test_a_service_address_is_judged_by_the_pods_behind_it(
    namespace: str, service: str, port: int, pods: list[Pod], shell: Shell
) -> None:
    server = f"{namespace}/{namespace}"
    address = shell.cluster_ip(namespace, service)
    reached = {pod.kind for pod in pods if pod.reaches([(address, port)]) == [True]}
    assert reached - {server} == set(CLIENTS_OF[server, port].split()), "itself it may reach anyhow"


def test_a_broker_tells_of_the_queues_that_others_lead(shell: Shell) -> None:
    command = ("rabbitmqctl", "--quiet", "list_queues", f"--vhost={topology.VHOST}", "name", "--formatter=json")
    listed = shell.kubectl("exec", "eco2-rabbitmq-server-0", "--namespace=rabbitmq", "--", *command)
    with broker_of(shell) as broker:
        queues = {queue["name"] for queue in broker.in_vhost("queues") if queue["type"] == "quorum"}
    assert queues <= {queue["name"] for queue in json.loads(listed)}


def test_every_pod_may_ask_for_names_and_operators_and_brokers_alone_kubernetes(pods: list[Pod], shell: Shell) -> None:
    dns, redis = shell.cluster_ip("kube-system", "kube-dns"), shell.cluster_ip("redis", "redis")
    ours = [pod for pod in pods if pod.kind not in OUTSIDE]
    assert {pod.resolves("redis.redis.svc.cluster.local", dns) for pod in ours} == {redis}
    assert {pod.kind for pod in ours if pod.reaches([(API_SERVER, 443)]) == [True]} == USE_KUBERNETES


def test_what_is_outside_reaches_the_api_and_kubelet_its_probes(scans: Scans, shell: Shell) -> None:
    assert scans.http.get("/livez").status_code == 200
    not_ready = [
        pod["metadata"]["name"]
        for pod in shell.get("pods")["items"]
        if pod["status"]["phase"] == "Running"
        and not all(status["ready"] for status in pod["status"]["containerStatuses"])
    ]
    assert not not_ready, "kubelet is refused by the policies"
