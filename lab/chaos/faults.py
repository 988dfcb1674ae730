"""Defines the faults of `make chaos`. Each breaks a part of the running prod stack, and then undoes the damage."""

import operator
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

import httpx
import psycopg
import redis

from app import topology
from eco2._base.console import say
from lab.clients import database, sentinels
from lab.clients.apis import Json
from lab.clients.brokers import BROKER_PODS
from lab.clients.health import API, BROKER_PROGRAM, WORKER, Lab
from lab.clients.processes import kill_in
from lab.clients.shell import ROOT, Shell
from lab.clients.waiting import wait_for
from lab.kubernetes.nodes import WORKERS

APPS = tuple((service.namespace, service.name) for service in topology.SERVICES)
ROLLOUT_SECONDS = 600
DRAIN_SECONDS = 900
"""EKS fails an update when a node is not empty after this time."""
TAKEOVER_SECONDS = 240
DRAIN_SELECTOR = "app notin (model, s3), k8s-app notin (metrics-server)"
"""Drains skip the model stand-in and S3, which represent services outside the cluster.

They also skip metrics-server, whose image a worker node may lack.
"""


@dataclass(frozen=True)
class FaultDurations:
    """The duration of each fault in seconds. `make chaos` uses long ones, and tests use short ones."""

    node_death: float
    network_cut: float
    disk_alarm: float
    primary_death: float
    """This is a minimum: the node stays dead until scans are rewarded without it."""


LONG = FaultDurations(node_death=60, network_cut=90, disk_alarm=60, primary_death=100)
SHORT = FaultDurations(node_death=15, network_cut=40, disk_alarm=10, primary_death=15)


Fault = Callable[[Lab, FaultDurations], None]
"""A fault returns when it has stopped interfering. The stack must then recover by itself."""


def queue_leader_pod(lab: Lab) -> str:
    """Return the pod of the broker that leads the chain's first queue."""
    answer = lab.broker.http.get(f"/api/queues/{topology.VHOST}/{topology.VISION.queue}")
    answer.raise_for_status()
    return str(answer.json()["leader"]).removeprefix("rabbit@").partition(".")[0]


def list_broker_pods(lab: Lab) -> list[Json]:
    return lab.shell.list_pods("rabbitmq", "rabbitmq")


def get_broker_node(lab: Lab, pod: str) -> str:
    return str(lab.shell.get("pods", pod, namespace="rabbitmq")["spec"]["nodeName"])


def run_node_command(fault: str, name: str) -> None:
    subprocess.run([sys.executable, "-m", "eco2._cli.main", "lab", "node", fault, name], cwd=ROOT, check=True)


def kill_and_wait(lab: Lab, pods: list[Json], kill: Callable[[], None]) -> None:
    """Call ``kill`` and wait until Kubernetes notices, because the pods count as ready until then."""

    def pod_statuses() -> list[Json]:
        return [
            lab.shell.get("pods", metadata["name"], namespace=metadata["namespace"])["status"]
            for metadata in pod_metadata
        ]

    pod_metadata = [pod["metadata"] for pod in pods]
    before = pod_statuses()
    kill()
    wait_for("Kubernetes to know", lambda: all(map(operator.ne, before, pod_statuses())), 60)


def kill_programs(lab: Lab, pods: list[Json], program: str) -> None:
    kill_and_wait(lab, pods, lambda: kill_in(pods, program))


def kill_one(lab: Lab, component: str) -> None:
    pod = lab.shell.ready_pods("scan", component)[0]
    program = pod["spec"]["containers"][0]["command"][0]
    kill_programs(lab, [pod], program)


def kill_leader(lab: Lab, times: FaultDurations) -> None:
    name = queue_leader_pod(lab)
    kill_programs(lab, [pod for pod in list_broker_pods(lab) if pod["metadata"]["name"] == name], BROKER_PROGRAM)


def kill_all_brokers(lab: Lab, times: FaultDurations) -> None:
    kill_programs(lab, list_broker_pods(lab), BROKER_PROGRAM)


def kill_redis(lab: Lab, times: FaultDurations) -> None:
    kill_and_wait(lab, [sentinels.find_primary_pod(lab.shell)], lab.kill_redis)


def kill_node_temporarily(lab: Lab, times: FaultDurations) -> None:
    node = get_broker_node(lab, queue_leader_pod(lab))
    run_node_command("kill", node)
    try:
        time.sleep(times.node_death)
    finally:
        run_node_command("start", node)


def cut_node_network(lab: Lab, times: FaultDurations) -> None:
    node = get_broker_node(lab, queue_leader_pod(lab))
    run_node_command("cut", node)
    try:
        time.sleep(times.network_cut)
    finally:
        run_node_command("heal", node)


def kill_primary_node(primary_pod: Callable[[Shell], Json], lab: Lab, times: FaultDurations) -> None:
    """Cut the network before killing the node, because a real power cut closes no connections."""
    node = primary_pod(lab.shell)["spec"]["nodeName"]
    say(f"  {node} dies with {', '.join(pods_on_node(lab, node))}")
    run_node_command("cut", node)
    try:
        run_node_command("kill", node)
        time.sleep(times.primary_death)
        wait_for(f"rewards without {node}", lambda: is_rewarding(lab), TAKEOVER_SECONDS, every_seconds=2)
    finally:
        run_node_command("heal", node)
        run_node_command("start", node)


def is_rewarding(lab: Lab) -> bool:
    try:
        return bool(
            database.run_query(lab.shell, "SELECT 1 FROM reward_decisions WHERE decided_at > now() - '3 s'::interval")
        )
    except (LookupError, psycopg.OperationalError):
        return False


def pods_on_node(lab: Lab, node: str) -> list[str]:
    pods = [pod for pod in lab.shell.get("pods")["items"] if pod["status"]["phase"] == "Running"]
    return sorted(pod["metadata"]["name"] for pod in pods if pod["spec"]["nodeName"] == node)


def list_node_names(lab: Lab, selector: str = "") -> list[str]:
    return [node["metadata"]["name"] for node in lab.shell.get("nodes", selector=selector)["items"]]


def replace_node(lab: Lab, node: str) -> None:
    """Drain the node and uncordon it as its own replacement. Pods with a volume on it wait until then."""
    started = time.monotonic()
    drain = ("kubectl", "drain", node, "--ignore-daemonsets", "--delete-emptydir-data")
    options = (f"--pod-selector={DRAIN_SELECTOR}", f"--timeout={DRAIN_SECONDS}s")
    try:
        lab.shell(*drain, *options, timeout_seconds=DRAIN_SECONDS + 30)
    finally:
        lab.shell.kubectl("uncordon", node)
    say(f"  {node} was drained in {time.monotonic() - started:.0f} s")


def drain_nodes(lab: Lab, times: FaultDurations) -> None:
    """Replaces one node at a time, and waits for the stack to recover after each, as a careful operator does."""
    for node in list_node_names(lab):
        replace_node(lab, node)
        lab.wait_until_healthy()


def update_node_groups(lab: Lab, times: FaultDurations) -> None:
    """Updates the workers, then the data nodes. The worst node to drain is that of a primary or a leader."""
    update_group(lab, [node.name for node in WORKERS], lambda: nodes_of_primaries(lab))
    lab.wait_until_healthy()
    update_group(lab, list_node_names(lab, "domain=data"), lambda: nodes_of_leader(lab))


def update_group(lab: Lab, old: list[str], worst: Callable[[], Iterator[str]]) -> None:
    """Cordons all nodes first, as EKS does. Between the drains, only the disruption budgets hold the update back."""
    lab.shell.kubectl("cordon", *old)
    try:
        while old:
            node = next((node for node in worst() if node in old), old[0])
            replace_node(lab, node)
            old.remove(node)
    finally:
        if old:
            lab.shell.kubectl("uncordon", *old)
    # The last drain may end during a failover, so its pods get as long as a drain.
    wait_for("the evicted pods to be ready", lambda: not lab.find_unready_workloads(), DRAIN_SECONDS, every_seconds=1)


def nodes_of_primaries(lab: Lab) -> Iterator[str]:
    """Yield the nodes of the PostgreSQL and Redis primaries. Skip a store that is failing over."""
    for primary_pod in (database.find_primary_pod, sentinels.find_primary_pod):
        with suppress(LookupError, AssertionError, redis.RedisError):
            yield primary_pod(lab.shell)["spec"]["nodeName"]


def nodes_of_leader(lab: Lab) -> Iterator[str]:
    """Yield the queue leader's node, or nothing during an election."""
    with suppress(LookupError, httpx.HTTPError):
        yield get_broker_node(lab, queue_leader_pod(lab))


def trigger_disk_alarm(lab: Lab, times: FaultDurations) -> None:
    with lab.trigger_disk_alarm():
        time.sleep(times.disk_alarm)


def restart_workloads(lab: Lab, namespace: str, *workloads: str) -> None:
    """Restart the workloads with a rolling update, and wait for it."""
    lab.shell.kubectl("rollout", "restart", *workloads, f"--namespace={namespace}")
    wait = f"--timeout={ROLLOUT_SECONDS}s"
    for workload in workloads:
        command = ("kubectl", "rollout", "status", workload, f"--namespace={namespace}", wait)
        lab.shell(*command, timeout_seconds=ROLLOUT_SECONDS + 30)


def update_brokers(lab: Lab, times: FaultDurations) -> None:
    restart_workloads(lab, "rabbitmq", f"statefulset/{BROKER_PODS}")


def update_apps(lab: Lab, times: FaultDurations) -> None:
    for namespace in dict(APPS):
        restart_workloads(lab, namespace, *(f"deployment/{name}" for space, name in APPS if space == namespace))


WITH_REPLICAS: dict[str, Fault] = {
    "redis-node-death": partial(kill_primary_node, sentinels.find_primary_pod),
    "postgres-node-death": partial(kill_primary_node, database.find_primary_pod),
    "drain-nodes": drain_nodes,
    "node-group-update": update_node_groups,
}
"""Only a stack with highAvailability survives these faults."""

FAULTS: dict[str, Fault] = {
    **WITH_REPLICAS,
    "worker-pod-kill": lambda lab, _: kill_one(lab, WORKER),
    "api-pod-kill": lambda lab, _: kill_one(lab, API),
    "broker-leader-kill": kill_leader,
    "data-node-death": kill_node_temporarily,
    "network-cut": cut_node_network,
    "redis-kill": kill_redis,
    "rolling-update-brokers": update_brokers,
    "rolling-update-apps": update_apps,
    "disk-alarm": trigger_disk_alarm,
    "brokers-all-killed": kill_all_brokers,
}
