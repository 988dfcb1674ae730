"""Makes the broker or Redis unavailable, and waits until the stack has recovered."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import httpx
import redis

from app import topology
from lab.clients import database
from lab.clients.apis import BrokerApi, Json
from lab.clients.brokers import BROKER, count_expected_listeners, count_listeners, run_rabbitmqctl
from lab.clients.processes import find_processes, kill_processes
from lab.clients.sentinels import RedisGroup
from lab.clients.shell import Shell
from lab.clients.waiting import wait_for

API = "scan-api"
WORKER = "scan-worker"
BROKER_PROGRAM = "beam.smp"
REDIS_PROGRAM = "redis-server"
RECOVERY_SECONDS = 300
"""After its node was dead or disconnected, a broker must read its volume and catch up with the others."""


@dataclass(frozen=True)
class Lab:
    """The deployed stack, with the clients that tell whether it is healthy."""

    shell: Shell
    api: httpx.Client
    broker: BrokerApi

    def redis_processes(self) -> list[int]:
        return find_processes(REDIS_PROGRAM, self._get_pod_uid("redis", RedisGroup(self.shell).primary_name()))

    def kill_redis(self) -> None:
        kill_processes(self.redis_processes())

    def wait_until_healthy(self) -> None:
        """Wait until Redis and all brokers answer, all pods are ready, and all consumers are connected."""
        wait_for("the API to reach Redis", lambda: self.api.get("/readyz").status_code == 200, 120)
        wait_for("the broker to answer", self.is_broker_responding, 120)
        wait_for("all pods to be ready", lambda: not self.find_unready_workloads(), RECOVERY_SECONDS, every_seconds=1)
        wait_for("Redis to have its replicas", RedisGroup(self.shell).is_healthy, RECOVERY_SECONDS, every_seconds=1)
        wait_for(
            "PostgreSQL to have its standbys",
            lambda: database.is_healthy(self.shell),
            RECOVERY_SECONDS,
            every_seconds=1,
        )
        wait_for("a member of every queue on every broker", self._is_replicated, RECOVERY_SECONDS)
        wait_for("consumers on every queue", self._is_consumed, 120)
        wait_for("a queue for each listener", self._is_listened_to, 120)

    @contextmanager
    def trigger_disk_alarm(self) -> Iterator[None]:
        """Raise a disk alarm within the block, so that the broker accepts no messages."""
        # The management API's value is a few seconds old, and may come from an earlier alarm.
        limit = run_rabbitmqctl(self.shell, "eval", "rabbit_disk_monitor:get_disk_free_limit().").strip()
        try:
            run_rabbitmqctl(self.shell, "set_disk_free_limit", "100000GB")
            yield
        finally:
            run_rabbitmqctl(self.shell, "set_disk_free_limit", limit)

    def is_broker_responding(self) -> bool:
        try:
            return self.broker.http.get("/api/overview", timeout=5).status_code == 200
        except httpx.HTTPError:
            return False

    def _is_replicated(self) -> bool:
        replicas = self.shell.get("rabbitmqclusters", BROKER, namespace="rabbitmq")["spec"]["replicas"]
        queues = [queue for queue in self.broker.list_in_vhost("queues") if queue["type"] == "quorum"]
        return bool(queues) and all(len(queue.get("online", ())) == replicas for queue in queues)

    def _is_listened_to(self) -> bool:
        return count_listeners(self.broker.list_in_vhost("queues")) == count_expected_listeners(self.shell)

    def _is_consumed(self) -> bool:
        tasks = {task.queue for task in topology.TASKS}
        return self._list_consumed_queues() >= tasks | {topology.SAVE_OWNERSHIP, topology.SAVE_CHARACTER}

    def _list_consumed_queues(self) -> set[str]:
        return {item["queue"]["name"] for item in self.broker.list_in_vhost("consumers")}

    def find_unready_workloads(self) -> list[str]:
        """Return the Deployments and StatefulSets whose pods are not all ready and up to date."""
        items = [item for kind in ("deployments", "statefulsets") for item in self.shell.get(kind)["items"]]
        return [item["metadata"]["name"] for item in items if not _is_ready(item)]

    def connect_redis(self) -> redis.Redis:
        """Return an administrator's client for the Redis primary."""
        return RedisGroup(self.shell).connect_primary()

    def _get_pod_uid(self, namespace: str, pod: str) -> str:
        return str(self.shell.get("pods", pod, namespace=namespace)["metadata"]["uid"])


def _is_ready(item: Json) -> bool:
    wanted = item["spec"]["replicas"]
    status = item["status"]
    return status.get("observedGeneration") == item["metadata"]["generation"] and all(
        status.get(count, 0) == wanted for count in ("replicas", "readyReplicas", "updatedReplicas")
    )
