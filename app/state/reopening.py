"""Lets the dead-letter tools find out why scans failed, and reopen them."""

import json
from collections.abc import Sequence
from enum import StrEnum

from redis import Redis

from app.state.connection import Keys, LuaScript
from app.state.record import OUTBOX, WORKER_STEPS, Status, photo_key, step_key, task_key


class ReopenResult(StrEnum):
    """The result of reopening a scan. The script returns these values."""

    REOPENED = "reopened"
    NOT_FAILED = "not failed"
    """The scan is in progress or completed."""
    EXPIRED = "expired"
    """The scan's record or photo has expired."""


class ReopeningStore:
    """Failed scans in Redis. All calls raise ``redis.RedisError`` if Redis is unavailable or full."""

    def __init__(self, redis: Redis, *, ttl_seconds: int) -> None:
        self._redis = redis
        self._ttl_seconds = ttl_seconds
        self._reopen = LuaScript(redis, "reopen")

    def reopen(self, task_id: str) -> ReopenResult:
        """Atomically sets a failed scan to ``queued`` and adds it to the outbox.

        This is the only way out of ``failed``. It increments the attempt and resets the counts of failures.
        """
        steps = [step_key(task_id, step) for step in WORKER_STEPS]
        keys: Keys = {"task": task_key(task_id), "photo": photo_key(task_id), "outbox": OUTBOX, "steps": steps}
        return ReopenResult(self._reopen(keys, task_id=task_id, ttl=self._ttl_seconds).decode())

    def preview_reopen(self, task_id: str) -> ReopenResult:
        """Returns what ``reopen`` would return, without changing anything."""
        pipeline = self._redis.pipeline(transaction=False)
        pipeline.hmget(task_key(task_id), ["status", "image_url"])
        pipeline.exists(photo_key(task_id))
        (status, image_url), photos = pipeline.execute()
        if status is not None and status.decode() != Status.FAILED:
            return ReopenResult.NOT_FAILED
        return ReopenResult.REOPENED if status and (image_url or photos) else ReopenResult.EXPIRED

    def error_codes(self, task_ids: Sequence[str]) -> list[str | None]:
        """Returns each scan's error code, or None if the scan has not failed or has expired."""
        pipeline = self._redis.pipeline(transaction=False)
        for task_id in task_ids:
            pipeline.hget(task_key(task_id), "error")
        return [json.loads(error)["code"] if error else None for error in pipeline.execute()]
