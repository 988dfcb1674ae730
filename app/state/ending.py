"""Finds unfinished scans, and fails those that are overdue, lost or cancelled."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import compress
from typing import NamedTuple

from redis import Redis

from app.domain.languages import Language, get_stored_language
from app.state.connection import LuaBatch, LuaScript, split_into_batches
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
        self._fail_scan = LuaBatch(redis, "fail_scan")
        self._cancel = LuaBatch(redis, "cancel")

    def list_unfinished(self) -> list[UnfinishedScan]:
        """Returns the queued and running scans, and keeps their records from expiring in the next minutes.

        It also deletes the photos, image URLs and questions that have expired.
        """
        found = {}
        for task_id, user, idle_ms, waits in self._find_unfinished.search():
            is_overdue = idle_ms >= self._ttl_seconds * 1000
            found[task_id] = UnfinishedScan(task_id.decode(), user.decode(), is_overdue, bool(waits))
        return list(found.values())

    def fail_each(self, reasons: Mapping[str, Reason]) -> Iterator[str]:
        """Fails each scan, unless it has ended or a worker is running its step. Yields the ids of those it fails."""
        for batch in split_into_batches(reasons):
            calls = []
            for task_id, step, language in self._read_steps_and_languages(batch):
                keys = {"task": task_key(task_id), "step": step_key(task_id, step)}
                error = _encode_error(reasons[task_id], language)
                calls.append((keys, {"error": error, "ttl": self._ttl_seconds, "later": list_later_stages(step)}))
            yield from compress(batch, (result == b"failed" for result in self._fail_scan(calls)))

    def cancel_each(self, task_ids: Iterable[str]) -> Iterator[str]:
        """Fails each scan for good, even while it is running, and deletes its input.

        Yields the ids of those that had not ended yet.
        """
        for batch in split_into_batches(task_ids):
            calls = []
            for task_id, _, language in self._read_steps_and_languages(batch):
                keys = {"task": task_key(task_id), "photo": photo_key(task_id), "mark": erased_scan_key(task_id)}
                calls.append((keys, {"error": _encode_error(Reason.CANCELLED, language), "ttl": self._ttl_seconds}))
            yield from compress(batch, self._cancel(calls))

    def _read_steps_and_languages(self, task_ids: Sequence[str]) -> Iterator[tuple[str, str, Language]]:
        """Yields each scan's id, step and language."""
        pipeline = self._redis.pipeline(transaction=False)
        for task_id in task_ids:
            pipeline.hmget(task_key(task_id), ["step", LANGUAGE_FIELD])
        for task_id, (step, language) in zip(task_ids, pipeline.execute(), strict=True):
            yield task_id, (step or b"").decode(), get_stored_language(language)


def _encode_error(reason: Reason, language: Language) -> str:
    return json.dumps(encode_error_field(reason, language), ensure_ascii=False)
