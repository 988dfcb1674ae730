"""Erases what Redis has of users: their scans with photos and steps, idempotency keys, and webhooks that wait there.

Redis has no index of a user's scans, so an erasure walks through all keys, a piece at a time. That costs a scan
nothing, and also finds the scans that a pod of an earlier release has accepted.
"""

import asyncio
import json
from collections.abc import Collection
from typing import Any

from redis.asyncio import Redis

from app._languages import stored_language
from app.state.connection import script
from app.state.record import (
    LANGUAGE_FIELD,
    WEBHOOKS,
    WORKED_STEPS,
    Reason,
    erased_key,
    error_of,
    idempotency_key,
    photo_key,
    step_key,
    task_key,
)

_WEBHOOKS_AT_A_TIME = 200


class ErasureStore:
    """For one event loop. Calls raise ``redis.RedisError`` when Redis is away, and may then be repeated."""

    def __init__(self, redis: Redis, *, ttl_seconds: int) -> None:
        self._redis = redis
        # A message may wait for a retry, and then in its queue for as long as a record lives.
        self._mark_seconds = 2 * ttl_seconds
        self._find = redis.register_script(script("find_of_users"))
        self._erase_scan = redis.register_script(script("erase_scan"))
        self._run_id = redis.register_script(script("run_id"))
        self._walking = asyncio.Lock()
        self._waiting: dict[object, str] = {}

    async def erase(self, user: str) -> None:
        """One walk runs at a time, for all who have waited for it: many requests do not multiply Redis' work."""
        call = object()
        self._waiting[call] = user
        try:
            async with self._walking:
                if call in self._waiting:
                    served = dict(self._waiting)
                    await self._erase_all(set(served.values()))
                    self._waiting = {one: its for one, its in self._waiting.items() if one not in served}
        finally:
            self._waiting.pop(call, None)

    async def _erase_all(self, users: Collection[str]) -> None:
        """Begins anew if another server answers at the end: a walk's cursor means nothing to that one.

        The last question is a script, so it also waits until the replicas have all that was deleted.
        """
        before, after = None, await self._run_id()
        while before != after:
            await self._erase_keys(users)
            # Afterwards, because a scan that ends adds its webhook.
            await self._erase_webhooks(users)
            before, after = after, await self._run_id()

    async def _erase_keys(self, users: Collection[str]) -> None:
        wanted = [part for user in users for part in (user, idempotency_key(user, ""))]
        cursor = None
        while cursor != b"0":
            cursor, scans, keys = await self._find(args=[cursor or 0, task_key(""), *wanted])
            if keys:
                await self._redis.delete(*keys)
            for task_id in scans:
                await self._erase(task_id.decode())

    async def _erase(self, task_id: str) -> None:
        steps = [step_key(task_id, step) for step in WORKED_STEPS]
        language = stored_language(await self._redis.hget(task_key(task_id), LANGUAGE_FIELD))
        await self._erase_scan(
            keys=[task_key(task_id), erased_key(task_id), photo_key(task_id), *steps],
            args=[json.dumps(error_of(Reason.ERASED, language), ensure_ascii=False), self._mark_seconds],
        )

    async def _erase_webhooks(self, users: Collection[str]) -> None:
        start = b"-"
        while True:
            entries: Any = await self._redis.xrange(WEBHOOKS, start, count=_WEBHOOKS_AT_A_TIME)
            if theirs := [number for number, fields in entries if fields[b"user_id"].decode() in users]:
                await self._redis.xdel(WEBHOOKS, *theirs)
            if len(entries) < _WEBHOOKS_AT_A_TIME:
                return
            start = b"(" + entries[-1][0]
