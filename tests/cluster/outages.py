"""Takes the broker or Redis away, and brings the lab back to health."""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

import httpx
import redis

from app import topology
from tests.cluster import database
from tests.cluster.brokers import wanted_listeners
from tests.cluster.clients import Shell
from tests.cluster.sentinels import RedisGroup
from tests.common.brokers import listeners
from tests.common.clients import Broker, Json, Scans, wait_for
from tests.common.processes import kill, running

API = "scan-api"
WORKER = "scan-worker"
BROKER = "eco2-rabbitmq"
BROKER_PODS = f"{BROKER}-server"
BROKER_PROGRAM = "beam.smp"
REDIS_PROGRAM = "redis-server"
WELL_SECONDS = 300
"""A broker whose node was dead or cut off has its volume to read, and its members to catch up."""


@dataclass(frozen=True)
class Lab:
    """What can be broken, and who tells whether it is well."""

    shell: Shell
    scans: Scans
    broker: Broker

    def redis_processes(self) -> list[int]:
        return running(REDIS_PROGRAM, self._uid("redis", RedisGroup(self.shell).primary_name()))

    def kill_redis(self) -> None:
        """Once its file has all that it has answered: with a slow disk, two seconds of it are in its memory alone.

        docs/cluster.md tells of that limit.
        """
        processes, store = self.redis_processes(), self.redis()

        def has_written() -> bool:
            about = store.info("persistence")
            return not about["aof_buffer_length"] and not about["aof_pending_bio_fsync"]

        wait_for("Redis to have written all", has_written, every_seconds=0.005)
        kill(processes)

    @contextmanager
    def well_afterwards(self) -> Iterator[None]:
        """Whatever the block does, later tests find a lab that works."""
        try:
            yield
        finally:
            self.wait_until_well()

    def wait_until_well(self) -> None:
        """Until Redis and every broker answer, all pods are ready, and whoever consumes or listens does so."""
        wait_for("the API to reach Redis", lambda: self.scans.http.get("/readyz").status_code == 200, 120)
        wait_for("the broker to answer", self.broker_answers, 120)
        wait_for("all pods to be ready", lambda: not self.unready(), WELL_SECONDS, every_seconds=1)
        wait_for("Redis to have its replicas", RedisGroup(self.shell).is_well, WELL_SECONDS, every_seconds=1)
        wait_for("PostgreSQL to have its standbys", lambda: database.is_well(self.shell), WELL_SECONDS, every_seconds=1)
        wait_for("a member of every queue on every broker", self._is_replicated, WELL_SECONDS)
        wait_for("consumers on every queue", self._is_consumed, 120)
        wait_for("a queue for each listener", self._is_listened_to, 120)

    @contextmanager
    def without_workers(self) -> Iterator[None]:
        """No worker within the block: messages wait in their queues."""
        before = len(self.shell.pods("scan", WORKER))
        try:
            self._scale("scan", f"deployment/{WORKER}", 0)
            # One that was about to start consumes nothing yet, and still takes a message before it goes.
            wait_for("the workers to be gone", lambda: not self.shell.all_pods("scan", WORKER))
            yield
        finally:
            self._scale("scan", f"deployment/{WORKER}", before)
            self.wait_until_well()

    @contextmanager
    def without(self, namespace: str, deployment: str) -> Iterator[None]:
        """No pod of a Deployment within the block."""
        before = self.shell.get("deployments", deployment, namespace=namespace)["spec"]["replicas"]
        try:
            self._scale(namespace, f"deployment/{deployment}", 0)
            wait_for(f"{deployment} to be gone", lambda: not self.shell.all_pods(namespace, deployment))
            yield
        finally:
            self._scale(namespace, f"deployment/{deployment}", before)

    @contextmanager
    def env(self, *deployments: str, **values: str) -> Iterator[None]:
        """The pods of these Deployments run with other values of these variables within the block."""
        before = {deployment: self._env(deployment) for deployment in deployments}
        try:
            self._set_env(dict.fromkeys(deployments, values))
            yield
        finally:
            self._set_env({one: {name: had.get(name) for name in values} for one, had in before.items()})

    def _env(self, deployment: str) -> dict[str, str]:
        pod = self.shell.get("deployments", deployment, namespace="scan")["spec"]["template"]["spec"]
        [container] = pod["containers"]
        return {variable["name"]: variable["value"] for variable in container["env"] if "value" in variable}

    def _set_env(self, wanted: Mapping[str, Mapping[str, str | None]]) -> None:
        """Of each Deployment; None takes a variable away."""
        for deployment, values in wanted.items():
            words = [f"{name}-" if value is None else f"{name}={value}" for name, value in values.items()]
            self.shell.kubectl("set", "env", f"deployment/{deployment}", "--namespace=scan", *words)
        for deployment in wanted:
            self._wait_for_pods(deployment)

    @contextmanager
    def disk_alarm(self) -> Iterator[None]:
        """The broker takes no message within the block: it believes that its disk is nearly full."""
        # The management API's figure is some seconds old: it may be that of an alarm before.
        limit = self._rabbitmqctl("eval", "rabbit_disk_monitor:get_disk_free_limit().").strip()
        try:
            self._rabbitmqctl("set_disk_free_limit", "100000GB")
            yield
        finally:
            self._rabbitmqctl("set_disk_free_limit", limit)

    @contextmanager
    def memory_alarm(self) -> Iterator[None]:
        """The broker takes no message within the block: it believes that its memory is nearly full."""
        share = self._rabbitmqctl("eval", "vm_memory_monitor:get_vm_memory_high_watermark().").strip()
        try:
            self._rabbitmqctl("set_vm_memory_high_watermark", "absolute", "1MB")
            yield
        finally:
            self._rabbitmqctl("set_vm_memory_high_watermark", share)

    def _rabbitmqctl(self, *words: str) -> str:
        pod = f"{BROKER_PODS}-0"
        return self.shell.kubectl("exec", pod, "--namespace=rabbitmq", "--", "rabbitmqctl", "--quiet", *words)

    @contextmanager
    def api_pods(self, count: int) -> Iterator[list[Json]]:
        """So many API pods within the block, all ready."""
        before = len(self.shell.pods("scan", API))
        try:
            self._scale_api(count)
            yield self.shell.ready_pods("scan", API)
        finally:
            self._scale_api(before)

    def _scale_api(self, replicas: int) -> None:
        self._scale("scan", f"deployment/{API}", replicas)
        self._wait_for_pods(API)

    def _scale(self, namespace: str, workload: str, replicas: int) -> None:
        self.shell.kubectl("scale", workload, f"--namespace={namespace}", f"--replicas={replicas}")

    def _wait_for_pods(self, component: str) -> None:
        """Until all its pods are new and ready, and those that go are gone: they would still answer and relay."""

        def are_there() -> bool:
            pods = self.shell.all_pods("scan", component)
            return component not in self.unready() and not any("deletionTimestamp" in pod["metadata"] for pod in pods)

        wait_for(f"the pods of {component}", are_there, 120)

    def broker_answers(self) -> bool:
        try:
            return self.broker.http.get("/api/overview", timeout=5).status_code == 200
        except httpx.HTTPError:
            return False

    def _is_replicated(self) -> bool:
        replicas = self.shell.get("rabbitmqclusters", BROKER, namespace="rabbitmq")["spec"]["replicas"]
        queues = [queue for queue in self.broker.in_vhost("queues") if queue["type"] == "quorum"]
        return bool(queues) and all(len(queue.get("online", ())) == replicas for queue in queues)

    def _is_listened_to(self) -> bool:
        return listeners(self.broker.in_vhost("queues")) == wanted_listeners(self.shell)

    def _is_consumed(self) -> bool:
        tasks = {task.queue for task in topology.TASKS}
        return self._consumed() >= tasks | {topology.SAVE_OWNERSHIP, topology.SAVE_CHARACTER}

    def _consumed(self) -> set[str]:
        return {item["queue"]["name"] for item in self.broker.in_vhost("consumers")}

    def unready(self) -> list[str]:
        """Deployments and StatefulSets that have not the pods that they should have."""
        items = [item for kind in ("deployments", "statefulsets") for item in self.shell.get(kind)["items"]]
        return [item["metadata"]["name"] for item in items if not _is_ready(item)]

    def messages_in(self, queue: str) -> int:
        """All messages that the queue holds at this moment; the management API's figure may be seconds old."""
        command = ("list_queues", f"--vhost={topology.VHOST}", "name", "messages", "--formatter=json")
        listed = self._rabbitmqctl(*command)
        return {item["name"]: int(item["messages"]) for item in json.loads(listed)}[queue]

    def outbox_entries(self) -> float:
        """What the API's metric says: how many scans wait for the broker."""
        lines = self.scans.http.get("/metrics").text.splitlines()
        [value] = [line.split()[1] for line in lines if line.startswith("scan_outbox_entries ")]
        return float(value)

    def redis(self) -> redis.Redis:
        """A client with all rights, for what only Redis itself can tell or set."""
        return RedisGroup(self.shell).primary()

    def _uid(self, namespace: str, pod: str) -> str:
        return str(self.shell.get("pods", pod, namespace=namespace)["metadata"]["uid"])


def _is_ready(item: Json) -> bool:
    wanted = item["spec"]["replicas"]
    status = item["status"]
    return status.get("observedGeneration") == item["metadata"]["generation"] and all(
        status.get(count, 0) == wanted for count in ("replicas", "readyReplicas", "updatedReplicas")
    )
