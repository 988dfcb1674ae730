"""Dead letters, and a fake broker that holds them."""

import json
from collections.abc import Iterator, Sequence
from datetime import datetime
from types import SimpleNamespace
from typing import Any
from uuid import uuid4

from app import topology
from app.deadletters.broker import BrokerUnavailable
from app.deadletters.message import DeadLetter
from app.messaging.confirms import Publication

REWARD = topology.REWARD_TASK.queue
DIED_AT = datetime(2026, 1, 1, 12)


def death(queue: str, reason: str = "rejected", **more: Any) -> dict[str, Any]:
    return {"queue": queue, "reason": reason, "count": 1, "time": DIED_AT, "routing-keys": [queue], **more}


def task_body(task_id: str | None = None) -> bytes:
    seen = {"major_category": "재활용폐기물", "middle_category": "금속류"}
    argument = dict(
        task_id=task_id or str(uuid4()), user_id="u1", classification=seen, has_rules=True, insufficient=False
    )
    return json.dumps([[argument], {}, {}]).encode()


def reward_letter(*, body: bytes | None = None, headers: dict[str, Any] | None = None, **changes: Any) -> DeadLetter:
    """Returns a scan.reward dead letter that was rejected after its last retry."""
    fields: dict[str, Any] = {
        "queue": topology.dead_letter_queue(REWARD),
        "body": task_body() if body is None else body,
        "properties": {"content_type": "application/json", "content_encoding": "utf-8"},
        "headers": {"task": REWARD, "id": str(uuid4()), "retries": 3, "x-death": [death(REWARD)], **(headers or {})},
        "routing_key": topology.dead_letter_queue(REWARD),
    }
    return DeadLetter(**fields | changes)


class FakeBroker:
    """A fake broker with in-memory queues. It records publishes in order, and can be set to fail."""

    def __init__(self) -> None:
        self.queues: dict[str, list[DeadLetter]] = {queue.name: [] for queue in topology.QUEUES}
        self.counts = {queue.name: (0, 1) for queue in topology.QUEUES}
        self.published: list[Publication] = []
        self.full: set[str] = set()
        self.gaps: dict[str, list[str]] = {}
        self.is_down = False

    def browse(self, queue: str) -> "FakeBrowser":
        return FakeBrowser(self, queue)


class FakeBrowser:
    def __init__(self, broker: FakeBroker, queue: str) -> None:
        self._broker = broker
        self._queue = self.queue = queue
        self.gaps = broker.gaps.get(queue, [])
        self.length = len(broker.queues[queue])
        self.publisher = SimpleNamespace(count=broker.counts.__getitem__)

    def __enter__(self) -> "FakeBrowser":
        return self

    def __exit__(self, *_: object) -> None: ...

    def pages(self, size: int) -> Iterator[list[DeadLetter]]:
        letters = list(self._broker.queues[self._queue])
        for start in range(0, len(letters), size):
            yield letters[start : start + size]

    def delete(self, letters: Sequence[DeadLetter]) -> None:
        for letter in letters:
            self._broker.queues[self._queue].remove(letter)

    def move(self, moves: Sequence[tuple[DeadLetter, Publication]]) -> list[bool]:
        if self._broker.is_down:
            raise BrokerUnavailable("away")
        taken = [item.routing_key not in self._broker.full for _, item in moves]
        self._broker.published += [item for (_, item), is_taken in zip(moves, taken, strict=True) if is_taken]
        self.delete([letter for (letter, _), is_taken in zip(moves, taken, strict=True) if is_taken])
        return taken
