"""Erases users' scans, photos, steps, idempotency keys, waiting webhooks and webhook keys from Redis.

There is no index of a user's scans, so an erasure scans all keys in batches. This adds no work to a scan, and also
finds scans that an earlier release accepted.
"""

import asyncio
import json
from collections.abc import Collection
from typing import Any

from redis.asyncio import Redis

from app.domain.languages import get_stored_language
from app.state.connection import LuaScript
from app.state.record import (
    LANGUAGE_FIELD,
    WEBHOOKS,
    WORKER_STEPS,
    Reason,
    encode_error_field,
    erased_scan_key,
    hash_user,
    idempotency_key,
    photo_key,
    step_key,
    task_key,
    user_webhooks_key,
)
from app.state.webhook_keys import KEEP_SECONDS

_WEBHOOK_CONCURRENCY = 200


class ErasureStore:
    """Use it from one event loop. Calls raise ``redis.RedisError`` if Redis is unavailable, and can be retried."""

    def __init__(self, redis: Redis, *, ttl_seconds: int) -> None:
        self._redis = redis
        # A message may wait for a retry, and then in its queue for as long as a record lives.
        self._mark_seconds = 2 * ttl_seconds
        self._find = LuaScript(redis, "find_of_users")
        self._erase_scan = LuaScript(redis, "erase_scan")
        self._erase_webhook_key = LuaScript(redis, "erase_webhook_key")
        self._run_id = LuaScript(redis, "run_id")
        self._scan_lock = asyncio.Lock()
        self._waiting: dict[object, str] = {}

    async def erase_user(self, user: str) -> None:
        """Erases a user. Concurrent calls share one pass over the keys, so they do not multiply the load on Redis."""
        call = object()
        self._waiting[call] = user
        try:
            async with self._scan_lock:
                if call in self._waiting:
                    served = dict(self._waiting)
                    await self._erase_all(set(served.values()))
                    self._waiting = {request: user for request, user in self._waiting.items() if request not in served}
        finally:
            self._waiting.pop(call, None)

    async def _erase_all(self, users: Collection[str]) -> None:
        """Erases the users, and starts again after a failover, because a SCAN cursor is valid on one server only.

        The final check is a script, so it also waits until the replicas have all deletions.
        """
        before = None
        after = await self._run_id()
        while before != after:
            await self._erase_keys(users)
            # Webhooks are erased last, because a scan adds one when it ends.
            await self._erase_webhooks(users)
            before = after
            after = await self._run_id()

    async def _erase_keys(self, users: Collection[str]) -> None:
        prefixes = {idempotency_key(user, ""): True for user in users}
        cursor = b""
        while cursor != b"0":
            cursor, scans, keys = await self._find(
                cursor=cursor.decode() or "0", users=dict.fromkeys(users, True), idempotency_prefixes=prefixes
            )
            if keys:
                await self._redis.delete(*keys)
            for task_id in scans:
                await self._erase_scan_keys(task_id.decode())

    async def _erase_scan_keys(self, task_id: str) -> None:
        contents = [photo_key(task_id), *(step_key(task_id, step) for step in WORKER_STEPS)]
        language = get_stored_language(await self._redis.hget(task_key(task_id), LANGUAGE_FIELD))
        await self._erase_scan(
            {"task": task_key(task_id), "mark": erased_scan_key(task_id), "contents": contents},
            error=json.dumps(encode_error_field(Reason.ERASED, language), ensure_ascii=False),
            ttl=self._mark_seconds,
        )

    async def _erase_webhooks(self, users: Collection[str]) -> None:
        """Deletes the entries before the keys, because the relay creates a key for each entry that still exists."""
        await self._erase_webhook_entries(users)
        for user in users:
            await self._erase_webhook_key({"user": user_webhooks_key(hash_user(user))}, ttl=KEEP_SECONDS)

    async def _erase_webhook_entries(self, users: Collection[str]) -> None:
        start = b"-"
        while True:
            entries: Any = await self._redis.xrange(WEBHOOKS, start, count=_WEBHOOK_CONCURRENCY)
            if entry_ids := [number for number, fields in entries if fields[b"user_id"].decode() in users]:
                await self._redis.xdel(WEBHOOKS, *entry_ids)
            if len(entries) < _WEBHOOK_CONCURRENCY:
                return
            start = b"(" + entries[-1][0]
