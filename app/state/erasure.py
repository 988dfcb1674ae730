"""Erases users' scans, photos, steps, idempotency keys, waiting webhooks and webhook keys from Redis.

There is no index of a user's scans, so an erasure scans all keys in batches. This adds no work to a scan, and also
finds scans that an earlier release accepted.
"""

import json
from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any
from weakref import WeakValueDictionary

from redis.asyncio import Redis

from app.domain.languages import Language, get_stored_language
from app.state.connection import Keys, LuaBatch, LuaScript, split_into_batches
from app.state.record import (
    WEBHOOKS,
    WORKER_STEPS,
    Reason,
    Step,
    encode_error_field,
    erased_scan_key,
    hash_user,
    idempotency_key,
    last_completion_key,
    photo_key,
    step_key,
    task_key,
    user_webhooks_key,
)
from app.state.sharing import SharedRuns
from app.state.webhook_keys import KEEP_SECONDS

_WEBHOOKS_PER_PAGE = 200


@dataclass
class _UserKeys:
    languages: dict[str, Language] = field(default_factory=dict)
    """The language of each scan, by its id."""
    idempotency_keys: set[bytes] = field(default_factory=set)


class ErasureStore:
    """Use it from one event loop. Calls raise ``redis.RedisError`` if Redis is unavailable, and can be retried.

    Concurrent erasures share their searches, which only read. Each user's data is deleted separately, so a large
    erasure does not hold up the others.
    """

    def __init__(self, redis: Redis, *, ttl_seconds: int) -> None:
        self._redis = redis
        # A message may wait for a retry, and then in its queue for as long as a record lives.
        self._mark_seconds = 2 * ttl_seconds
        self._find = LuaScript(redis, "find_of_users")
        self._erase_scans = LuaBatch(redis, "erase_scan")
        self._erase_webhook_key = LuaScript(redis, "erase_webhook_key")
        self._run_id = LuaScript(redis, "run_id")
        self._key_searches = SharedRuns(self._find_keys)
        self._webhook_searches = SharedRuns(self._find_webhooks)
        self._erasures: WeakValueDictionary[str, SharedRuns[datetime | None]] = WeakValueDictionary()

    async def erase_user(self, user: str) -> datetime | None:
        """Erases a user, and returns the latest completion time of their recently erased scans.

        Calls that arrive during an erasure of the same user share the next one.
        """
        erasures = self._erasures.setdefault(user, SharedRuns(lambda _: self._erase(user)))
        return await erasures.run_for(user)

    async def _erase(self, user: str) -> datetime | None:
        """Erases the user, and starts again after a failover, because a SCAN cursor is valid on one server only.

        The final check is a script, so it also waits until the replicas have all deletions.
        """
        before = None
        after = await self._run_id()
        while before != after:
            await self._erase_keys(user)
            # Webhooks are erased last, because a scan adds one when it ends.
            await self._erase_webhooks(user)
            before = after
            after = await self._run_id()
        completed_at: Any = await self._redis.get(last_completion_key(user))
        return datetime.fromisoformat(completed_at.decode()) if completed_at else None

    async def _erase_keys(self, user: str) -> None:
        found = (await self._key_searches.run_for(user))[user]
        for keys in split_into_batches(found.idempotency_keys):
            await self._redis.delete(*keys)
        for scans in split_into_batches(found.languages.items()):
            await self._erase_scans(self._build_erase_call(user, task_id, language) for task_id, language in scans)

    def _build_erase_call(self, user: str, task_id: str, language: Language) -> tuple[Keys, dict[str, object]]:
        contents = [photo_key(task_id), *(step_key(task_id, step) for step in WORKER_STEPS)]
        keys: Keys = {
            "task": task_key(task_id),
            "mark": erased_scan_key(task_id),
            "contents": contents,
            "answer": step_key(task_id, Step.ANSWER),
            "last_completion": last_completion_key(user),
        }
        error = json.dumps(encode_error_field(Reason.ERASED, language), ensure_ascii=False)
        return keys, {"error": error, "ttl": self._mark_seconds}

    async def _erase_webhooks(self, user: str) -> None:
        """Deletes the entries before the key, because the relay creates a key for each entry that still exists.

        XDEL frees an entry only with the last one of its node. The next rewrite drops it all the same, because our
        Redis servers have the setting ``stream-node-max-entries 1``.
        """
        found = (await self._webhook_searches.run_for(user))[user]
        for entry_ids in split_into_batches(found):
            await self._redis.xdel(WEBHOOKS, *entry_ids)
        await self._erase_webhook_key({"user": user_webhooks_key(hash_user(user))}, ttl=KEEP_SECONDS)

    async def _find_keys(self, users: Collection[str]) -> dict[str, _UserKeys]:
        found = {user: _UserKeys() for user in users}
        prefixes = {idempotency_key(user, ""): user for user in users}
        cursor = b""
        while cursor != b"0":
            cursor, scans, keys = await self._find(
                cursor=cursor.decode() or "0", users=dict.fromkeys(users, True), users_by_idempotency_prefix=prefixes
            )
            for user, task_id, language in scans:
                found[user.decode()].languages[task_id.decode()] = get_stored_language(language)
            for user, key in keys:
                found[user.decode()].idempotency_keys.add(key)
        return found

    async def _find_webhooks(self, users: Collection[str]) -> dict[str, list[bytes]]:
        """Returns the ids of each user's entries in the stream."""
        found: dict[str, list[bytes]] = {user: [] for user in users}
        start = b"-"
        while True:
            entries: Any = await self._redis.xrange(WEBHOOKS, start, count=_WEBHOOKS_PER_PAGE)
            for entry_id, fields in entries:
                if (user := fields[b"user_id"].decode()) in found:
                    found[user].append(entry_id)
            if len(entries) < _WEBHOOKS_PER_PAGE:
                return found
            start = b"(" + entries[-1][0]
