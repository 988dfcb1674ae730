"""Tests the library's ``Redis`` in its own stack and namespace. Each test continues from the previous one's state."""

import json
import os
import secrets
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path

import pytest
import redis

from lab.clients.sentinels import RedisGroup
from lab.clients.shell import Shell
from tests.cluster.store_contents import assert_moved, write_before_move
from tests.common.clients import ROOT, wait_for

pytestmark = [pytest.mark.long, pytest.mark.high_availability]

NAME = "test-redis"
WELL_SECONDS = 240
PROGRAM = f"""
import json, os
from infra.library.kubernetes.cluster import Cluster, Images
from infra.library.stores.component import Redis

given = json.loads(os.environ["ARGUMENTS"])
cluster = Cluster(images=Images(**given.pop("images")), storage_class=given.pop("storage_class"))
Redis("{NAME}", cluster=cluster, clients=["default"], memory="128Mi", **given)
"""


@dataclass
class RedisStack:
    shell: Shell
    folder: Path
    password: str = field(default_factory=lambda: secrets.token_hex(16))
    confirmed: list[int] = field(default_factory=list)
    """The members of the set ``numbers`` that a replica has confirmed."""

    @property
    def group(self) -> RedisGroup:
        return RedisGroup(self.shell, NAME)

    def pulumi(self, *words: str, **arguments: object) -> None:
        """Runs Pulumi with the images and the StorageClass of Eco²'s Redis."""
        ours = self.shell.get("statefulsets", "redis", namespace="redis")["spec"]
        server, exporter = (container["image"] for container in ours["template"]["spec"]["containers"])
        arguments |= {
            "images": {"redis": server, "redis_exporter": exporter, "pull_policy": "IfNotPresent"},
            "storage_class": ours["volumeClaimTemplates"][0]["spec"].get("storageClassName", ""),
            "password": self.password,
        }
        variables = {"ARGUMENTS": json.dumps(arguments), "PULUMI_BACKEND_URL": f"file://{self.folder}"}
        shell = Shell(self.shell.environment | variables | {"PYTHONPATH": os.fspath(ROOT)})
        shell("pulumi", *words, "--stack=test", "--non-interactive", cwd=self.folder, timeout_seconds=900)

    def up(self, *, high_availability: bool = True) -> None:
        self.pulumi("up", "--yes", "--skip-preview", high_availability=high_availability)

    def kubectl(self, *words: str) -> str:
        return self.shell.kubectl(f"--namespace={NAME}", *words)

    def assert_data_intact(self) -> None:
        wait_for("one primary and all replicas", self.group.is_healthy, WELL_SECONDS)
        with self.group.connect_primary() as primary:
            assert set(self.confirmed) - set(map(int, primary.smembers("numbers"))) == set()

    @contextmanager
    def continuous_writes(self) -> Iterator[list[float]]:
        """Writes 20 times per second during the block. Yields a list of the times of the replica-confirmed writes."""
        times = [time.monotonic()]
        over = threading.Event()
        writer = threading.Thread(target=self._write, args=(times, over))
        writer.start()
        try:
            yield times
        finally:
            over.set()
            writer.join()
            times.append(time.monotonic())
        assert len(times) > 2, "no write was confirmed"

    def _write(self, times: list[float], over: threading.Event) -> None:
        primary = None
        while not over.wait(0.05):
            number = time.time_ns()
            try:
                primary = primary or self.group.connect_primary()
                _, replicas = primary.pipeline(transaction=False).sadd("numbers", number).wait(1, 1000).execute()
            except (redis.RedisError, AssertionError):
                replicas = 0
            if replicas:
                self.confirmed.append(number)
                times.append(time.monotonic())
            else:
                primary = None

    def switch_over(self) -> None:
        self.kubectl("delete", "pod", self.group.primary_name())
        self.assert_data_intact()


@pytest.fixture(scope="module")
def store(shell: Shell, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RedisStack]:
    store = RedisStack(shell, tmp_path_factory.mktemp("redis"))
    (store.folder / "Pulumi.yaml").write_text(f"name: {NAME}\nruntime: python\n")
    (store.folder / "__main__.py").write_text(PROGRAM)
    store.pulumi("stack", "init")
    try:
        store.up(high_availability=False)
        yield store
    finally:
        shell.kubectl("delete", "namespace", NAME, "--ignore-not-found", "--wait=false")


def longest_pause(times: list[float]) -> float:
    return max(later - earlier for earlier, later in pairwise(times))


def test_standalone_redis_stays_primary_when_replicas_are_added(store: RedisStack) -> None:
    written = write_before_move(store.shell, NAME)
    store.up()
    assert_moved(written)
    assert store.group.primary_name() == f"{NAME}-0"
    assert len({pod["spec"]["nodeName"] for pod in store.shell.list_pods(NAME, "redis")}) == 3


def test_deleted_primary_fails_over_gracefully(store: RedisStack) -> None:
    before = store.group.primary_name()
    with store.continuous_writes() as times:
        store.switch_over()
    store.assert_data_intact()
    assert store.group.primary_name() != before
    assert longest_pause(times) < 5


def test_redis_survives_recreating_all_pods_after_failover(store: RedisStack) -> None:
    primary = store.group.primary_name()
    assert primary != f"{NAME}-0"
    # The grace period is too short for a handover.
    store.kubectl("delete", "pods", "--all", "--grace-period=1")
    store.assert_data_intact()


def test_primary_with_empty_volume_rejoins_as_replica(store: RedisStack) -> None:
    primary = store.group.primary_name()
    store.kubectl("delete", "pvc", f"data-{primary}", "--wait=false")
    store.kubectl("delete", "pod", primary, "--grace-period=1")
    store.assert_data_intact()
    assert store.group.primary_name() != primary


def test_password_rotation_keeps_old_password_valid(store: RedisStack) -> None:
    old = store.password
    store.password = secrets.token_hex(16)
    with store.continuous_writes():
        store.up()
    store.assert_data_intact()
    for client in (*store.group.connect_servers().values(), *store.group.connect_sentinels()):
        with client:
            assert client.auth(old)
            assert client.auth(store.password)


def test_return_to_standalone_keeps_data_and_ignores_stale_volumes(store: RedisStack) -> None:
    if store.group.primary_name() == f"{NAME}-0":
        store.switch_over()
    written = write_before_move(store.shell, NAME)
    store.up(high_availability=False)
    assert_moved(written, servers=1)
    written = write_before_move(store.shell, NAME)
    store.up()
    assert_moved(written)
    store.assert_data_intact()


def test_sentinels_stay_idle_after_pod_recreation(store: RedisStack) -> None:
    def are_idle() -> bool:
        """An idle Sentinel wakes a few dozen times per second, and a spinning one thousands of times."""
        return all(
            sentinel.info("stats")["instantaneous_eventloop_cycles_per_sec"] < 500
            for sentinel in store.group.connect_sentinels()
        )

    wait_for("idle Sentinels", are_idle, 30)
