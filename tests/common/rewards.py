"""Helpers for the reward tests: scans that earn a character, and the resulting rows."""

import json
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Self

from app import topology
from app.domain.rewards import Character
from app.events import CONTENT_TYPE, RewardGranted, ScanCompleted, write_event
from lab.clients.rewards import Pair, RewardRows
from tests.common.clients import Json, Scans, wait_for

CAN = "https://photos.example.com/can.jpg"
"""An image URL that earns a character."""
EVENT = {"content_type": CONTENT_TYPE, "content_encoding": "utf-8"}
"""The AMQP properties of an event."""
CELERY = {"content_type": "application/json", "content_encoding": "utf-8"}
"""The AMQP properties of a task."""
UNKNOWN = "https://photos.example.com/unknown.jpg"
"""An image URL that the model cannot classify."""


@dataclass
class Arrivals:
    """Records when each user's rows appear in both tables during the block."""

    rows: RewardRows
    _seen: dict[str, datetime] = field(default_factory=dict)

    def __enter__(self) -> Self:
        self._done = threading.Event()
        self._watching = threading.Thread(target=self._watch)
        self._watching.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()
        self._watching.join()

    def seconds_since(self, moments: Mapping[str, datetime]) -> list[float]:
        """Returns, for each user, the seconds from the given time until both rows appeared."""
        return [(self._seen[user] - moment).total_seconds() for user, moment in moments.items()]

    def _watch(self) -> None:
        both = "SELECT user_id FROM character_ownerships JOIN user_characters USING (user_id, character_code)"
        is_over = False
        while not is_over:
            is_over = self._done.wait(0.1)  # check once more after the end
            found = self.rows.query(f"{both} WHERE user_id LIKE '{self.rows.prefix}-%'")
            now = datetime.now(UTC)
            for (user,) in found:
                self._seen.setdefault(user, now)


def assert_every_event_once(rows: RewardRows, tasks: list[str], published: Callable[[], Iterable[Pair]]) -> None:
    """Asserts that each event is stored exactly once.

    A topic may contain duplicates. ``tasks`` must be all scans of the rows' users, and each must earn a character.
    ``published`` reads the topics.
    """
    events = {(kind, task) for kind in (ScanCompleted.type, RewardGranted.type) for task in tasks}
    stored = rows.query(f"SELECT type, id FROM events WHERE subject LIKE '{rows.prefix}-%'")
    assert sorted(stored) == sorted(events)
    wait_for("all events in their topics", lambda: set(published()) == events, 60, every_seconds=5)
    user_scans = f"SELECT task_id::text FROM my_scans WHERE user_id LIKE '{rows.prefix}-%'"
    wait_for("what users see", lambda: sorted(task for (task,) in rows.query(user_scans)) == sorted(tasks), 60)


def reward_of(state: Json) -> Json:
    reward: Json = state["result"]["reward"]
    return reward


def event(user: str, **changes: Any) -> str:
    """Returns the event that reward-worker publishes for a grant, with optional field overrides."""
    character = Character(code="char-event", name="이벤트", type="이벤트", dialog="이벤트")
    granted = RewardGranted(task_id=str(uuid.uuid4()), user_id=user, character=character, granted_at=datetime.now(UTC))
    return json.dumps(json.loads(write_event(granted)) | changes)


def celery_headers() -> Json:
    """Returns the headers of a reward task's message."""
    task_id = str(uuid.uuid4())
    return {"task": topology.REWARD_TASK.name, "id": task_id, "root_id": task_id, "lang": "py", "retries": 0}


def task_body(argument: Any) -> str:
    """Returns the body of a task's message."""
    return json.dumps([[argument], {}, {"callbacks": None, "errbacks": None, "chain": None, "chord": None}])


def submit(scans: Scans, rows: RewardRows, count: int, per_second: float = 20, first: int = 0) -> list[str]:
    """Submits one scan per user, each of which earns a character. Users are numbered from ``first``."""
    start = time.monotonic()
    tasks = []
    for position in range(count):
        tasks.append(scans.submit_url(CAN, user=rows.user_id_at(first + position)))
        time.sleep(max(0.0, start + (position + 1) / per_second - time.monotonic()))
    return tasks


def assert_granted(scans: Scans, tasks: list[str], timeout_seconds: float) -> None:
    ends = [scans.settle(task, timeout_seconds) for task in tasks]
    assert {reward_of(end)["status"] for end in ends} == {"granted"}


def assert_all_granted_once(scans: Scans, rows: RewardRows, tasks: list[str], timeout_seconds: float) -> None:
    """Asserts that each scan is rewarded exactly once. ``tasks`` must be all scans of the rows' users."""
    assert_granted(scans, tasks, timeout_seconds)
    wait_for("rows of all that was granted", lambda: rows.are_complete() and len(rows.granted) == len(tasks), 60)


def submit_until_accepted(scans: Scans, user: str) -> str:
    """Resends a scan with the same idempotency key until it is accepted, as a well-behaved client does."""
    headers = {"X-User-ID": user, "Idempotency-Key": uuid.uuid4().hex}

    def task_id() -> str:
        response = scans.http.post("/classify/async", json={"image_url": CAN}, headers=headers)
        assert response.status_code in (202, 503), response.text
        return str(response.json().get("task_id", ""))

    return wait_for("the scan to be accepted", task_id, 60)
