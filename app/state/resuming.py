"""Tracks where the message of each unfinished scan should be, and resumes scans whose message is lost.

There is no index of unfinished scans, so a search reads all records in batches. This adds no work to a scan, and also
finds scans that an earlier release accepted.
"""

from collections.abc import Iterable, Iterator, Mapping
from enum import StrEnum
from typing import Any, NamedTuple

from redis import Redis

from app.state.connection import LuaBatch, LuaScript, split_into_batches
from app.state.record import OUTBOX, OUTBOX_FIELD, WORKER_STEPS, task_key
from app.topology import CHAIN

SEARCH_LOCK = "lost-scans-search"
"""This key exists while no new search for lost messages may start."""

MAX_RESUMPTIONS = 3
"""The limit for an unfinished scan. It bounds the duplicates if a message only seems to be lost."""


class ResumeResult(StrEnum):
    """The result of resuming a scan. The script returns these values."""

    RESUMED = "resumed"
    MOVED = "moved"
    """The scan's message has shown up since."""
    EXHAUSTED = "exhausted"
    """The scan is unfinished, and was already resumed ``MAX_RESUMPTIONS`` times."""


class ScanMessage(NamedTuple):
    """A scan's message for the task ``CHAIN[position - 1]``."""

    task_id: str
    position: int


class QueuedScan(NamedTuple):
    """A scan whose message should be in the queue of ``CHAIN[position - 1]``. These tuples sort oldest first."""

    since_ms: int
    position: int
    task_id: str

    @property
    def queue(self) -> str:
        return CHAIN[self.position - 1].queue


class ResumingStore:
    """Unfinished scans in Redis. All calls raise ``redis.RedisError`` if Redis is unavailable or full."""

    def __init__(self, redis: Redis) -> None:
        self._redis = redis
        self._find_queued = LuaScript(redis, "positions", "find_queued")
        self._report_absences = LuaScript(redis, "positions", "report_absences")
        self._resume = LuaBatch(redis, "positions", "resume")

    def report_absences(self, seconds_by_message: Mapping[ScanMessage, float]) -> None:
        """Records for how long each message will stay outside its work queue."""
        absences = [(*message, seconds) for message, seconds in seconds_by_message.items()]
        self._report_absences(steps=WORKER_STEPS, absences=absences)

    def claim_search(self, seconds: int) -> bool:
        """Returns True for one caller every ``seconds``."""
        return bool(self._redis.set(SEARCH_LOCK, 1, nx=True, ex=seconds))

    def list_queued(self) -> list[QueuedScan]:
        """Returns the scans whose message should be in a work queue, oldest first."""
        rows = self._find_queued.search(steps=WORKER_STEPS)
        found = {task_id: QueuedScan(since, position, task_id.decode()) for task_id, position, since in rows}
        entries: Any = self._redis.xrange(OUTBOX)
        unpublished = {fields[OUTBOX_FIELD.encode()] for _, fields in entries}
        return sorted(scan for task_id, scan in found.items() if task_id not in unpublished)

    def resume_each(self, scans: Iterable[QueuedScan]) -> Iterator[tuple[QueuedScan, ResumeResult]]:
        """Adds each scan to the outbox again, and yields it with the result."""
        args = {"steps": WORKER_STEPS, "limit": MAX_RESUMPTIONS}
        for batch in split_into_batches(scans):
            calls = [({"task": task_key(scan.task_id), "outbox": OUTBOX}, args | scan._asdict()) for scan in batch]
            for scan, result in zip(batch, self._resume(calls), strict=True):
                yield scan, ResumeResult(result.decode())
