"""The API's side of the state: taking scans in, and reading what has become of them."""

import json
import math
import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple, cast

from redis.asyncio import Redis

from app._languages import DEFAULT_LANGUAGE, Language, stored_language
from app.state.connection import script
from app.state.record import (
    CALLBACK_FIELD,
    LANGUAGE_FIELD,
    OUTBOX,
    TRACE_PARENT_FIELD,
    Ending,
    Reason,
    Record,
    Status,
    Step,
    error_of,
    idempotency_key,
    limit_keys,
    photo_key,
    read_record,
    step_key,
    task_key,
)
from app.state.replicas import AsyncReplicatedRedis, outlasting_handover

_WAITAOF_MS = 2000

_FAILOVER_SECONDS = 30
"""The Sentinels have replaced a primary well before so much time has passed."""


class OutboxFull(Exception):
    """As many scans wait for the broker as may."""


class KeyReused(Exception):
    """The idempotency key was used before, for a request with another content."""


class NotOnDisk(Exception):
    """Redis took the scan in, but could not bring it to its disk in time."""


class TooManyOpenScans(Exception):
    """As many scans of the user wait or run as may."""


class TooManyScansPerDay(Exception):
    """The user has had as many scans in the last 24 hours as they may. The next one is taken after ``wait_seconds``."""

    def __init__(self, wait_seconds: int) -> None:
        super().__init__(wait_seconds)
        self.wait_seconds = wait_seconds


class UserLimits(NamedTuple):
    """Of each user, in the order in which the scripts take them. 0 is no limit."""

    open_scans: int = 0
    scans_per_day: int = 0


_NO_LIMITS = UserLimits()


@dataclass(frozen=True, kw_only=True)
class NewScan:
    """A scan to be taken in. Exactly one of ``photo`` and ``image_url`` is set."""

    user: str
    digest: str
    photo: bytes | None = None
    image_url: str | None = None
    user_input: str | None = None
    callback_url: str | None = None
    language: Language = DEFAULT_LANGUAGE


class ScanStore:
    """Scans in Redis, for an event loop. All calls raise ``redis.RedisError`` when Redis is away or full."""

    def __init__(
        self,
        redis: Redis,
        *,
        ttl_seconds: int,
        outbox_max_entries: int,
        waits_for_disk: bool,
        limits: UserLimits = _NO_LIMITS,
    ) -> None:
        self.limits = limits
        self._redis = redis
        self._ttl_seconds = ttl_seconds
        self._outbox_max_entries = outbox_max_entries
        self._waits_for_disk = waits_for_disk
        self._has_replicas = isinstance(redis, AsyncReplicatedRedis)
        self._answered_at = -math.inf
        self._accept = redis.register_script(script("limits", "accept"))
        self._check_limits = redis.register_script(script("limits", "check_limits"))
        self._fail_scan = redis.register_script(script("fail_scan"))

    async def check_limits(self, user: str, key: str | None) -> None:
        """Raises ``TooManyOpenScans`` or ``TooManyScansPerDay`` if ``accept`` would at this moment. Counts nothing."""
        if any(self.limits):
            _unless_refused(await self._patiently(partial(self._check_limits, _keys_of_user(user, key), self.limits)))

    async def accept(
        self, task_id: str, scan: NewScan, key: str | None = None, *, traceparent: str | None = None
    ) -> str:
        """Takes a scan in, with its entry in the outbox, which goes on with the trace of ``traceparent``.

        Its id, or that of the scan which the user's idempotency key has already made. Raises ``OutboxFull``,
        ``KeyReused``, ``TooManyOpenScans``, ``TooManyScansPerDay``, or ``NotOnDisk`` if that was asked for and failed.
        Where Redis has replicas, one of them has the scan when this returns.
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
        keys = [*_keys_of_user(scan.user, key), task_key(task_id), photo_key(task_id), OUTBOX]
        args: list[Any] = [*self.limits, task_id, self._ttl_seconds, self._outbox_max_entries]
        args += [scan.photo or b"", scan.digest]
        args += [part for field in fields.items() if field[1] is not None for part in field]
        return _unless_refused(await self._patiently(partial(self._accept_once, keys, args)))

    def _patiently(self, call: Callable[[], Awaitable[bytes]]) -> Awaitable[bytes]:
        return outlasting_handover(call) if self._has_replicas else call()

    async def _accept_once(self, keys: list[str], args: list[Any]) -> bytes:
        if self._waits_for_disk:
            answer = await self._accept_on_disk(keys, args)
            # A pipeline waits for no replica. The script does, and finds the scan that it has just made.
            if not self._has_replicas:
                return answer
        return cast(bytes, await self._accept(keys=keys, args=args))

    async def _accept_on_disk(self, keys: list[str], args: list[Any]) -> bytes:
        """WAITAOF waits for what its own connection wrote. If that is lost, a pipeline is repeated as a whole.

        The script goes as text, because a Redis that has just started again does not know it.
        """
        pipeline = self._redis.pipeline(transaction=False)
        pipeline.eval(cast(str, self._accept.script), len(keys), *keys, *args)
        pipeline.waitaof(1, 0, _WAITAOF_MS)
        answer, (is_on_disk, _) = await pipeline.execute()
        _unless_refused(answer)
        if not is_on_disk:
            raise NotOnDisk
        return cast(bytes, answer)

    async def fail_scan(self, task_id: str, step: Step, reason: Reason) -> Ending:
        """Fails a scan whose message for ``step`` has died, unless another message carries the scan on."""
        later = list(Step)[list(Step).index(step) + 1 :]
        language = stored_language(await self._redis.hget(task_key(task_id), LANGUAGE_FIELD))
        answer = await self._fail_scan(
            keys=[task_key(task_id), step_key(task_id, step)],
            args=["", json.dumps(error_of(reason, language), ensure_ascii=False), self._ttl_seconds, *later],
        )
        return Ending(answer.decode())

    async def read(self, task_id: str) -> Record | None:
        """A scan's record; None for an id that nobody was given, or whose record has expired."""
        fields = cast(Mapping[bytes, bytes], await self._redis.hgetall(task_key(task_id)))
        return read_record(fields) if fields else None

    async def outbox_length(self) -> int:
        return await self._redis.xlen(OUTBOX)

    async def outbox_age_seconds(self) -> float:
        """Age of the outbox's oldest entry, 0 when it is empty. A stream's ids begin with Redis' own time."""
        oldest = cast(list[tuple[bytes, object]], await self._redis.xrange(OUTBOX, count=1))
        if not oldest:
            return 0.0
        seconds, microseconds = await self._redis.time()
        entry, _ = oldest[0]
        return max(0.0, seconds + microseconds / 1e6 - int(entry.split(b"-")[0]) / 1e3)

    async def memory_share(self) -> float:
        """The share of Redis' memory bound that is taken; 0 where there is no bound."""
        memory = await self._redis.info("memory")
        self._answered_at = time.monotonic()
        bound = int(memory["maxmemory"])
        return int(memory["used_memory"]) / bound if bound else 0.0

    async def ping(self) -> None:
        """Raises if Redis is away, but not for the time of a failover after ``memory_share`` was last answered.

        All pods would leave their Service then, and be back only some probes after the new primary is there.
        """
        if not self._has_replicas or time.monotonic() - self._answered_at > _FAILOVER_SECONDS:
            await self._redis.ping()


def _keys_of_user(user: str, key: str | None) -> list[str]:
    return [*limit_keys(user), idempotency_key(user, key) if key else "-"]


def _unless_refused(answer: bytes) -> str:
    """A script's answer. Raises the exception of a refusal."""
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
