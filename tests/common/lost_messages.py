"""Leaves scans waiting in chosen queues, for the tests in which the broker loses their messages."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from uuid import uuid4

from app import topology
from app.steps.chain import ANSWER_FORM, CLASSIFICATION_FORM
from lab.clients.rewards import RewardRows
from tests.common.clients import Broker, ModelControl, Scans, wait_for
from tests.common.rewards import CAN, assert_all_granted_once

RESUME_SECONDS = 300
"""The documented time within which a scan resumes."""


@dataclass
class WaitingScans:
    """Scans that each earn a character. ``count`` returns a queue's numbers of ready messages and consumers."""

    scans: Scans
    broker: Broker
    model: ModelControl
    rows: RewardRows
    count: Callable[[str], tuple[int, int]]
    markers: dict[str, str] = field(default_factory=dict)
    """For each scan, the word by which the model's stand-in counts its calls."""
    refused: set[str] = field(default_factory=set)
    """The scans whose first call the model has refused."""

    def submit(self, marker: str = "", query: str = "") -> str:
        marker = marker or f"marker-{uuid4().hex}"
        user = self.rows.user_id_at(len(self.markers))
        response = self.scans.post_url(f"{CAN}?{query}", user, user_input=marker)
        self.markers[task_id := response.raise_for_status().json()["task_id"]] = marker
        return task_id

    def add_to_queue(self, task: topology.Task, count: int) -> None:
        """Submits scans, and waits until they are in the queue, which must have no consumer."""
        wanted = self.count(task.queue)[0] + count
        for _ in range(count):
            self.submit()
        wait_for(f"{wanted} messages in {task.queue}", lambda: self.count(task.queue)[0] == wanted)

    def add_waiting_for_model(self, seconds: int) -> None:
        """Submits a scan that the model tells to come back after ``seconds``."""
        marker = f"marker-{uuid4().hex}"
        with self.model.set(fault="error429", fault_marker=marker, retry_after_seconds=seconds):
            task_id = self.submit(marker)
            wait_for("the scan to wait for the model", lambda: self.scans.status(task_id)["waiting"])
        self.refused.add(task_id)

    @contextmanager
    def unconsumed(self, task: topology.Task) -> Iterator[None]:
        """Withdraws the worker's permission to read the task's queue during the block."""
        path = f"/api/permissions/{self.broker.vhost}/{task.worker}"
        granted = self.broker.http.get(path).raise_for_status().json()
        self.broker.http.put(path, json=granted | {"read": f"^(?!{task.queue}$){granted['read']}"}).raise_for_status()
        try:
            self.broker.http.delete(f"/api/connections/username/{task.worker}").raise_for_status()
            wait_for(f"{task.queue} to have no consumer", lambda: self.count(task.queue)[1] == 0)
            yield
        finally:
            self.broker.http.put(path, json=granted).raise_for_status()

    @contextmanager
    def at_every_step(self, count: int) -> Iterator[None]:
        """Leaves ``count`` scans in the queue of each task of the chain. The queues have no consumers in the block."""
        with ExitStack() as stack:
            for task in reversed(topology.CHAIN):
                stack.enter_context(self.unconsumed(task))
                self.add_to_queue(task, count)
            yield

    def assert_each_finishes_once(self) -> None:
        """Asserts that every scan is rewarded once, and that no model call was repeated."""
        assert_all_granted_once(self.scans, self.rows, list(self.markers), RESUME_SECONDS)
        counted = self.model.read_counters()["counters"]["markers"]
        calls = {task_id: counted[marker] for task_id, marker in self.markers.items()}
        assert calls == {
            task_id: {CLASSIFICATION_FORM: 1 + (task_id in self.refused), ANSWER_FORM: 1} for task_id in calls
        }
