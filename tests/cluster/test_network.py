"""The network allows only the connections in this table.

The table deliberately duplicates the program's own (infra/services/flows.py), so that a missing or extra row there is
reported.

Every test runs twice, because some network plugins apply policies after a Service's address is translated, and others
before.
"""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from app import topology
from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT
from eco2._cli.doctor.isolation import check_isolation
from eco2._cli.findings import Severity
from eco2._engine.kubectl import ClusterClient
from infra.services import namespaces
from lab.clients.brokers import run_rabbitmqctl
from lab.clients.shell import Shell
from tests.cluster.brokers import connect_broker
from tests.cluster.reachability import Pod, Row, enforces_before_nat, mismatches, probe_all_pairs, running_pods
from tests.common.additions import ADDED_WORKERS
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
    ("redis/redis", 6379): "scan/scan-api scan/scan-worker scan/reward-worker scan/webhook-worker auth/authz",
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
    ("monitoring/prometheus-operator", 8080): "monitoring/prometheus",
    ("character/character", 50051): "scan/scan-api scan/reward-worker",
    ("scan/scan-api", 8000): "scan/gateway monitoring/prometheus",
    ("model/model", 8000): "scan/scan-worker",
}
"""The allowed clients, by server and port.

Without a token issuer, no pod may call the gateway. The lab admits only its host, with the setting clientCidrs.
"""
ROW_OF_SERVER = {
    topology.Server.REDIS: ("redis/redis", 6379),
    topology.Server.POSTGRES: ("postgres/postgres", 5432),
    topology.Server.CHARACTER: ("character/character", 50051),
    topology.Server.MODEL: ("model/model", 8000),
}
for worker in ADDED_WORKERS:
    CLIENTS_OF[f"{worker.namespace}/{worker.name}", 9000] = "monitoring/prometheus"
    for used in (("rabbitmq/rabbitmq", 5672), *(ROW_OF_SERVER[server] for server in worker.uses)):
        CLIENTS_OF[used] += f" {worker.namespace}/{worker.name}"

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


@pytest.fixture(scope="module", params=["after", pytest.param("before", marks=pytest.mark.long)], autouse=True)
def nat_mode(shell: Shell, request: pytest.FixtureRequest) -> Iterator[None]:
    """Selects whether the lab applies policies before or after address translation. See lab/addons/netpol.yaml."""
    if request.param == "after":
        yield
        return
    shell.kubectl("label", "namespace", "kube-system", "eco2-lab/egress=before-translation")
    try:
        wait_for("the nodes to judge before the translation", lambda: enforces_before_nat() == {True})
        yield
    finally:
        shell.kubectl("label", "namespace", "kube-system", "eco2-lab/egress-")
        wait_for("the nodes to judge after the translation", lambda: enforces_before_nat() == {False})


@pytest.fixture(scope="module")
def pods(shell: Shell) -> list[Pod]:
    return running_pods(shell.get("pods")["items"])


def allowed_flows(pods: list[Pod]) -> set[Row]:
    rows = {(client, server, port) for (server, port), clients in CLIENTS_OF.items() for client in clients.split()}
    # The newer topology operator serves its metrics over HTTPS.
    metrics_port = 8443 if any(TOPOLOGY_OPERATOR_NEXT in pod.image for pod in pods) else 8080
    rows.add(("monitoring/prometheus", "rabbitmq-system/messaging-topology-operator", metrics_port))
    rows |= {(pod.kind, *DNS_ROW) for pod in pods}
    return rows | {
        (client.kind, server.kind, port)
        for client in pods
        for server in pods
        for port in server.listens_on()
        if {client.kind, server.kind} <= OUTSIDE
    }


def test_pod_connectivity_matches_flow_table(pods: list[Pod]) -> None:
    connectivity = probe_all_pairs(pods)
    assert {pod.kind.partition("/")[0] for pod in pods} >= set(namespaces.ALL)
    unseen = {row for row in allowed_flows(pods) if row not in connectivity and row[0] != row[1]}
    assert not unseen, f"these flows have no running pod or no listening port: {unseen}"
    assert not mismatches(connectivity, allowed_flows(pods))
    assert sum(results == {False} for results in connectivity.values()) > 100, "too few connections were blocked"


@pytest.mark.long
def test_connectivity_check_reports_missing_and_extra_flows(pods: list[Pod], shell: Shell) -> None:
    beat = next(pod for pod in pods if pod.kind == "scan/celery-beat")
    server = next(pod for pod in pods if pod.kind == "redis/redis")
    too_many = "scan/celery-beat gets through to redis/redis at 6379"
    with extra_policy(shell, "redis", "Ingress"), extra_policy(shell, "scan", "Egress"):
        wait_for("the new policies to hold", lambda: beat.reaches([(server.address, 6379)]) == [True], 10)
        connectivity = probe_all_pairs([beat, server])
        assert too_many in mismatches(connectivity, allowed_flows(pods))
        assert not mismatches(
            connectivity, allowed_flows(pods) | {row for row, results in connectivity.items() if results == {True}}
        )
    wait_for("the policies to be gone", lambda: beat.reaches([(server.address, 6379)]) == [False], 10)
    too_few = {("scan/celery-beat", "redis/redis", 6379)}
    assert mismatches(probe_all_pairs([beat, server]), allowed_flows(pods) | too_few) == [
        "scan/celery-beat is refused by redis/redis at 6379"
    ]


def test_doctor_fails_only_if_a_forbidden_connection_succeeds(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    for variable, value in shell.environment.items():
        monkeypatch.setenv(variable, value)

    def wait_for_state(state: Severity) -> None:
        deadline = time.monotonic() + 60
        scan_pods = [*shell.ready_pods("scan", "celery-beat"), *shell.ready_pods("scan", "scan-api")]
        while (finding := check_isolation(ClusterClient(), scan_pods)).state is not state:
            assert time.monotonic() < deadline, finding.text

    with extra_policy(shell, "scan", "Ingress"), extra_policy(shell, "scan", "Egress"):
        wait_for_state(Severity.FAILED)
    wait_for_state(Severity.OK)


@contextmanager
def extra_policy(shell: Shell, namespace: str, side: str) -> Iterator[None]:
    """Adds a policy during the block that opens this direction for all pods in a namespace."""
    name = f"a-row-too-many-{side.lower()}"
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
@pytest.mark.long
def test_service_ip_follows_policies_of_its_pods(
    namespace: str, service: str, port: int, pods: list[Pod], shell: Shell
) -> None:
    server = f"{namespace}/{namespace}"
    address = shell.get_cluster_ip(namespace, service)
    reached = {pod.kind for pod in pods if pod.reaches([(address, port)]) == [True]}
    assert reached - {server} == set(CLIENTS_OF[server, port].split())


def test_broker_lists_queues_led_by_other_nodes(shell: Shell) -> None:
    listed = run_rabbitmqctl(shell, "list_queues", f"--vhost={topology.VHOST}", "name", "--formatter=json")
    with connect_broker(shell) as broker:
        queues = {queue["name"] for queue in broker.list_in_vhost("queues") if queue["type"] == "quorum"}
    assert queues <= {queue["name"] for queue in json.loads(listed)}


def test_all_pods_reach_dns_but_only_operators_and_brokers_reach_api_server(pods: list[Pod], shell: Shell) -> None:
    dns = shell.get_cluster_ip("kube-system", "kube-dns")
    redis = shell.get_cluster_ip("redis", "redis")
    ours = [pod for pod in pods if pod.kind not in OUTSIDE]
    assert {pod.resolves("redis.redis.svc.cluster.local", dns) for pod in ours} == {redis}
    assert {pod.kind for pod in ours if pod.reaches([(API_SERVER, 443)]) == [True]} == USE_KUBERNETES


def test_external_clients_and_kubelet_probes_are_allowed(scans: Scans, shell: Shell) -> None:
    assert scans.http.get("/livez").status_code == 200
    not_ready = [
        pod["metadata"]["name"]
        for pod in shell.get("pods")["items"]
        if pod["status"]["phase"] == "Running"
        and not all(status["ready"] for status in pod["status"]["containerStatuses"])
    ]
    assert not not_ready, "pods are not ready; the policies may block kubelet's probes"
