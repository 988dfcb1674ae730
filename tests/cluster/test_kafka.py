"""With Kafka, no event is lost and no reward is granted twice when its components or PostgreSQL's nodes fail."""

import json
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

import pytest

from lab.clients import database
from lab.clients.processes import find_cgroup_processes, kill_processes
from lab.clients.rewards import Pair, RewardRows
from lab.clients.shell import Shell
from tests.cluster.lab_settings import run_lab
from tests.cluster.outages import Lab
from tests.cluster.profiles import PROD_OPTIONS
from tests.common import manual, topics
from tests.common.clients import ModelControl, Scans, wait_for
from tests.common.collector import SETTINGS as TRACING
from tests.common.rewards import CAN, assert_all_granted_once, assert_every_event_once, submit

pytestmark = pytest.mark.long

DOCUMENTED_COMMAND = "eco2 lab up --set eventBus=kafka"
SERVERS = "kafka.kafka.svc:9092"
PARTS = {
    "kafka-connect": ("events", "app.kubernetes.io/component=kafka-connect"),
    "kafka": ("kafka", "app=kafka"),
    "postgres": ("postgres", "app.kubernetes.io/component=postgres"),
    "events-worker": ("events", "app.kubernetes.io/component=events-worker"),
}
"""The namespace and labels of each component's pod."""
SCANS = 500
PER_SECOND = 5
FAILOVERS = 2
AROUND_FAILOVER = 15
"""The number of scans before each node failure, and again after it."""


@pytest.fixture(scope="module")
def kafka_enabled(lab: Lab, pytestconfig: pytest.Config) -> Iterator[None]:
    """Enables Kafka in the lab's stack for the tests in this module."""
    traced = [f"--set={key}={value}" for key, value in TRACING.items()]
    is_prod = pytestconfig.getoption("--high-availability")
    stack = [*PROD_OPTIONS, "--set=highAvailability=true"] if is_prod else traced
    try:
        run_lab(*DOCUMENTED_COMMAND.split()[2:], *stack)
        lab.wait_until_healthy()
        yield
    finally:
        run_lab(*DOCUMENTED_COMMAND.split()[2:], *stack, "--set=unprotect=kafka")
        run_lab("up", *stack)
        lab.wait_until_healthy()


def published(shell: Shell, rows: RewardRows) -> list[Pair]:
    pod = ("exec", "--stdin", "--namespace=events", "deploy/events-worker", "--")
    with open(topics.__file__) as program:
        printed = shell.kubectl(*pod, "python", "-", SERVERS, rows.prefix, stdin=program.read())
    return [(kind, task) for kind, task in json.loads(printed)]


def kill_component(shell: Shell, part: str) -> None:
    namespace, selector = PARTS[part]
    [pod] = shell.get("pods", namespace=namespace, selector=selector)["items"]
    processes = find_cgroup_processes(pod["metadata"]["uid"])
    assert processes, f"{part} is not running"
    kill_processes(processes)


@pytest.mark.usefixtures("kafka_enabled")
def test_kafka_runbook_commands_give_output(shell: Shell) -> None:
    logs = "eco2 logs --stack STACK"
    for command in manual.read_only(("kubectl -n events ", f"{logs} events-worker", f"{logs} outbox")):
        assert shell("bash", "-c", command).stdout.strip(), command


@pytest.mark.usefixtures("kafka_enabled")
def test_events_apply_exactly_once_when_components_crash(
    shell: Shell, lab: Lab, scans: Scans, rows: RewardRows, model: ModelControl
) -> None:
    tasks: list[str] = []
    per_part = SCANS // (len(PARTS) + 1)
    for part in PARTS:
        tasks += submit(scans, rows, per_part, PER_SECOND, first=len(tasks))
        kill_component(shell, part)
    tasks += submit(scans, rows, SCANS - len(tasks), PER_SECOND, first=len(tasks))
    assert_all_granted_once(scans, rows, tasks, 300)
    wait_for("all pods to be ready", lambda: not lab.find_unready_workloads(), 120)
    assert_every_event_once(rows, tasks, lambda: published(shell, rows))


@contextmanager
def node_down(node: str) -> Iterator[None]:
    """Kills a node during the block. The node is disconnected first, so that its peers are not notified."""
    run_lab("node", "cut", node)
    try:
        run_lab("node", "kill", node)
        yield
    finally:
        run_lab("node", "heal", node)
        run_lab("node", "start", node)


def submit_until_accepted(scans: Scans, user: str) -> str:
    """Resends a scan with the same idempotency key until it is accepted.

    The node may also have run the Redis primary.
    """
    headers = {"X-User-ID": user, "Idempotency-Key": uuid.uuid4().hex}

    def task_id() -> str:
        response = scans.http.post("/classify/async", json={"image_url": CAN}, headers=headers, timeout=5)
        return str(response.json()["task_id"]) if response.status_code == 202 else ""

    return wait_for("the scan to be accepted", task_id, 120, every_seconds=1)


def has_reward(scans: Scans, task: str) -> bool:
    state = scans.http.get(f"/task/{task}/status", timeout=5).raise_for_status().json()
    return state["status"] == "completed" and state["result"]["reward"]["status"] != "pending"


@pytest.mark.high_availability
@pytest.mark.usefixtures("kafka_enabled")
def test_events_apply_exactly_once_across_two_failovers(
    shell: Shell, lab: Lab, scans: Scans, rows: RewardRows, model: ModelControl
) -> None:
    tasks: list[str] = []
    for _ in range(FAILOVERS):
        primary = database.find_primary_pod(shell)
        tasks += submit(scans, rows, AROUND_FAILOVER, PER_SECOND, first=len(tasks))
        died = datetime.now(UTC)
        with node_down(primary["spec"]["nodeName"]):
            for _ in range(AROUND_FAILOVER):
                tasks.append(submit_until_accepted(scans, rows.user_id_at(len(tasks))))
                time.sleep(2)
            for task in tasks:
                wait_for(f"the reward of {task}", lambda task=task: has_reward(scans, task), 300, every_seconds=1)
            assert database.find_primary_pod(shell)["metadata"]["name"] != primary["metadata"]["name"]
            seconds = (max(rows.decided.values()) - died).total_seconds()
            sys.stdout.write(f"all rewards were decided {seconds:.0f} s after the death of the primary's node\n")
        wait_for("the former primary to be a standby", lambda: database.is_healthy(shell), 300, every_seconds=2)
        lab.wait_until_healthy()
    assert_all_granted_once(scans, rows, tasks, 60)
    assert_every_event_once(rows, tasks, lambda: published(shell, rows))
