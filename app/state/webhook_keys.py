"""Stores the keys with which each user's webhooks are encrypted in the broker (app/webhooks/messages.py)."""

from datetime import timedelta
from typing import NamedTuple, cast

from redis import Redis

from app.state.connection import LuaScript
from app.state.record import WEBHOOKS, user_webhooks_key
from app.topology import WEBHOOK_LIFETIME

KEEP_SECONDS = int(WEBHOOK_LIFETIME.total_seconds())
"""How long Redis keeps a key after its user's last webhook, and the record of an erasure."""

_SPARE_SECONDS = int(timedelta(days=1).total_seconds())
"""A key is renewed for this much longer than needed, so that it costs only one write a day."""


class WebhookKey(NamedTuple):
    key: bytes | None
    was_erased: bool


class WebhookKeyStore:
    """Users' keys in Redis, for threads. Calls raise ``redis.RedisError`` if Redis is unavailable or full."""

    def __init__(self, redis: Redis) -> None:
        self._ensure = LuaScript(redis, "ensure_webhook_key")
        self._read = LuaScript(redis, "read_webhook_key")

    def ensure_key(self, user_hash: str, entry_id: bytes, *, new_key: bytes) -> bytes | None:
        """Returns the user's key, which is ``new_key`` if they had none. Returns None if the stream entry is gone."""
        keys = {"user": user_webhooks_key(user_hash), "webhooks": WEBHOOKS}
        key = self._ensure(keys, new_key, entry_id=entry_id.decode(), ttl=KEEP_SECONDS, spare=_SPARE_SECONDS)
        return cast(bytes | None, key)

    def read(self, user_hash: str) -> WebhookKey:
        key, erased = self._read({"user": user_webhooks_key(user_hash)})
        return WebhookKey(key, was_erased=bool(erased))
