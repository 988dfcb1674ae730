"""Accepts scans into Redis and reads their records, for the API."""

import json
import math
import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple, cast

from redis.asyncio import Redis

from app.domain.languages import DEFAULT_LANGUAGE, Language, get_stored_language
from app.state.connection import Keys, LuaScript
from app.state.record import (
    CALLBACK_FIELD,
    LANGUAGE_FIELD,
    OUTBOX,
    TRACE_PARENT_FIELD,
    FinishResult,
    Reason,
    Record,
    Status,
    Step,
    encode_error_field,
    idempotency_key,
    list_later_stages,
    photo_key,
    read_record,
    step_key,
    task_key,
    user_limit_keys,
)
from app.state.replicas import AsyncReplicatedRedis, retry_during_failover

_FAILOVER_SECONDS = 30
"""A failover finishes well within this time."""


class OutboxFull(Exception):
    """Too many scans wait for the broker, or too many webhooks do and the scan would add one."""


class KeyReused(Exception):
    """The idempotency key was already used for a request with different content."""


class TooManyOpenScans(Exception):
    """The user has reached the limit of open scans."""


class TooManyScansPerDay(Exception):
    """The user has reached the limit of scans in 24 hours. The next one is allowed after ``wait_seconds``."""

    def __init__(self, wait_seconds: int) -> None:
        super().__init__(wait_seconds)
        self.wait_seconds = wait_seconds


class UserLimits(NamedTuple):
    """The limits per user. 0 means no limit."""

    open_scans: int = 0
    scans_per_day: int = 0


_NO_LIMITS = UserLimits()


@dataclass(frozen=True, kw_only=True)
class NewScan:
    """A scan to accept. Exactly one of ``photo`` and ``image_url`` is set."""

    user: str
    digest: str
    photo: bytes | None = None
    image_url: str | None = None
    user_input: str | None = None
    callback_url: str | None = None
    language: Language = DEFAULT_LANGUAGE


class ScanStore:
    """Scans in Redis, for an event loop. All calls raise ``redis.RedisError`` if Redis is unavailable or full."""

    def __init__(
        self,
        redis: Redis,
        *,
        ttl_seconds: int,
        outbox_max_entries: int,
        limits: UserLimits = _NO_LIMITS,
    ) -> None:
        self.limits = limits
        self._redis = redis
        self._ttl_seconds = ttl_seconds
        self._outbox_max_entries = outbox_max_entries
        self._has_replicas = isinstance(redis, AsyncReplicatedRedis)
        self._answered_at = -math.inf
        self._accept = LuaScript(redis, "limits", "accept")
        self._check_limits = LuaScript(redis, "limits", "check_limits")
        self._fail_scan = LuaScript(redis, "fail_scan")

    async def check_limits(self, user: str, key: str | None) -> None:
        """Raises ``TooManyOpenScans`` or ``TooManyScansPerDay`` if ``accept`` would at this moment. Counts nothing."""
        if any(self.limits):
            check = partial(self._check_limits, _user_keys(user, key), limits=self.limits._asdict())
            _raise_if_refused(await self._with_failover_retries(check))

    async def accept(
        self, task_id: str, scan: NewScan, key: str | None = None, *, traceparent: str | None = None
    ) -> str:
        """Stores a scan and adds it to the outbox, continuing the trace of ``traceparent``.

        Returns the scan's id, or that of the earlier scan with the same idempotency key. With replicas, at least one
        has the scan when this returns. Raises ``OutboxFull``, ``KeyReused``, ``TooManyOpenScans`` or
        ``TooManyScansPerDay``.
        """
        fields = {
            "id": task_id,
            "user": scan.user,
            "status": Status.QUEUED,
            "step": Step.PENDING,
            "progress": 0,
            "version": 1,
            "attempt": 1,
            "image_url": scan.image_url,
            "user_input": scan.user_input,
            LANGUAGE_FIELD: scan.language,
            CALLBACK_FIELD: scan.callback_url,
            TRACE_PARENT_FIELD: traceparent,
        }
        keys = {**_user_keys(scan.user, key), "task": task_key(task_id), "photo": photo_key(task_id), "outbox": OUTBOX}
        args: dict[str, object] = {
            "record": {name: value for name, value in fields.items() if value is not None},
            "digest": scan.digest,
            "limits": self.limits._asdict(),
            "outbox_max": self._outbox_max_entries,
            "ttl": self._ttl_seconds,
        }
        accept = partial(self._accept, keys, scan.photo or b"", **args)
        return _raise_if_refused(await self._with_failover_retries(accept))

    def _with_failover_retries(self, call: Callable[[], Awaitable[bytes]]) -> Awaitable[bytes]:
        return retry_during_failover(call) if self._has_replicas else call()

    async def fail_scan(self, task_id: str, step: str, reason: Reason) -> FinishResult:
        """Fails a scan whose message for ``step`` was dead-lettered, unless another message is advancing it."""
        language = get_stored_language(await self._redis.hget(task_key(task_id), LANGUAGE_FIELD))
        answer = await self._fail_scan(
            {"task": task_key(task_id), "step": step_key(task_id, step)},
            error=json.dumps(encode_error_field(reason, language), ensure_ascii=False),
            ttl=self._ttl_seconds,
            later=list_later_stages(step),
        )
        return FinishResult(answer.decode())

    async def read(self, task_id: str) -> Record | None:
        """Returns a scan's record, or None if the id is unknown or the record has expired."""
        fields = cast(Mapping[bytes, bytes], await self._redis.hgetall(task_key(task_id)))
        return read_record(fields) if fields else None

    async def read_vision_output(self, task_id: str) -> dict[str, Any] | None:
        """Returns what the model saw in a scan's photo, or None if there is no output or it has expired."""
        output = await self._redis.hget(step_key(task_id, Step.VISION), "output")
        return json.loads(output) if output else None

    async def outbox_length(self) -> int:
        return await self._redis.xlen(OUTBOX)

    async def outbox_age_seconds(self) -> float:
        """Returns the age of the oldest entry, or 0 if there is none. Stream ids start with Redis' own time."""
        oldest = cast(list[tuple[bytes, object]], await self._redis.xrange(OUTBOX, count=1))
        if not oldest:
            return 0.0
        seconds, microseconds = await self._redis.time()
        entry, _ = oldest[0]
        return max(0.0, seconds + microseconds / 1e6 - int(entry.split(b"-")[0]) / 1e3)

    async def memory_usage_ratio(self) -> float:
        """Returns the used share of Redis' memory limit, or 0 if there is no limit."""
        memory = await self._redis.info("memory")
        self._answered_at = time.monotonic()
        bound = int(memory["maxmemory"])
        return int(memory["used_memory"]) / bound if bound else 0.0

    async def ping(self) -> None:
        """Raises if Redis is unavailable, except during a failover's duration after the last ``memory_usage_ratio``.

        Otherwise, all pods would leave their Service during a failover, and return only several probes after it ends.
        """
        if not self._has_replicas or time.monotonic() - self._answered_at > _FAILOVER_SECONDS:
            await self._redis.ping()


def _user_keys(user: str, key: str | None) -> Keys:
    open_scans, day_scans = user_limit_keys(user)
    idempotency = idempotency_key(user, key) if key else None
    return {"open_scans": open_scans, "day_scans": day_scans, "idempotency": idempotency}


def _raise_if_refused(answer: bytes) -> str:
    """Returns a script's result, or raises the exception for a refusal."""
    match answer.decode().split():
        case ["outbox", "full"]:
            raise OutboxFull
        case ["key", "reused"]:
            raise KeyReused
        case ["open", "limit"]:
            raise TooManyOpenScans
        case ["day", "limit", wait_ms]:
            raise TooManyScansPerDay(math.ceil(int(wait_ms) / 1000))
    return answer.decode()
