"""Finds unfinished scans, and fails those that are overdue, lost or cancelled."""

import json
from typing import NamedTuple, cast

from redis import Redis

from app.domain.languages import get_stored_language
from app.state.connection import LuaScript
from app.state.record import (
    LANGUAGE_FIELD,
    Reason,
    encode_error_field,
    erased_scan_key,
    list_later_stages,
    photo_key,
    step_key,
    task_key,
)


class UnfinishedScan(NamedTuple):
    task_id: str
    user: str
    is_overdue: bool
    """Whether its status has not changed for as long as a scan is kept."""
    waits_for_model: bool


class EndingStore:
    """Unfinished scans in Redis. All calls raise ``redis.RedisError`` if Redis is unavailable."""

    def __init__(self, redis: Redis, *, ttl_seconds: int) -> None:
        self._redis = redis
        self._ttl_seconds = ttl_seconds
        self._find_unfinished = LuaScript(redis, "find_unfinished")
        self._fail_scan = LuaScript(redis, "fail_scan")
        self._cancel = LuaScript(redis, "cancel")

    def list_unfinished(self) -> list[UnfinishedScan]:
        """Returns the queued and running scans, and keeps their records from expiring in the next minutes.

        It also deletes the photos, image URLs and questions that have expired.
        """
        found = {}
        for task_id, user, idle_ms, waits in self._find_unfinished.search():
            is_overdue = idle_ms >= self._ttl_seconds * 1000
            found[task_id] = UnfinishedScan(task_id.decode(), user.decode(), is_overdue, bool(waits))
        return list(found.values())

    def fail(self, task_id: str, reason: Reason) -> bool:
        """Fails a scan, unless it has ended or a worker is running its step. Returns whether it did."""
        step = cast(bytes, self._redis.hget(task_key(task_id), "step") or b"").decode()
        keys = {"task": task_key(task_id), "step": step_key(task_id, step)}
        error, later = self._encode_error(task_id, reason), list_later_stages(step)
        return bool(self._fail_scan(keys, error=error, ttl=self._ttl_seconds, later=later) == b"failed")

    def cancel(self, task_id: str) -> bool:
        """Fails a scan for good, even while it is running, and deletes its input. Returns False if it has ended."""
        keys = {"task": task_key(task_id), "photo": photo_key(task_id), "mark": erased_scan_key(task_id)}
        return bool(self._cancel(keys, error=self._encode_error(task_id, Reason.CANCELLED), ttl=self._ttl_seconds))

    def _encode_error(self, task_id: str, reason: Reason) -> str:
        language = get_stored_language(self._redis.hget(task_key(task_id), LANGUAGE_FIELD))
        return json.dumps(encode_error_field(reason, language), ensure_ascii=False)
