"""Creates Redis clients and loads the Lua scripts.

The pools block until a connection is free, whereas redis-py's default pool fails at 100 connections. With Sentinels,
connections follow the primary (sentinels.py), and scripts wait for the replicas (replicas.py).
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from importlib.resources import files
from itertools import islice
from queue import Empty
from typing import Any, TypeVar
from urllib.parse import quote

import redis
import redis.asyncio
from redis.asyncio.retry import Retry as AsyncRetry
from redis.backoff import NoBackoff
from redis.exceptions import MasterDownError
from redis.maint_notifications import MaintNotificationsConfig
from redis.retry import Retry

from app.settings import RedisSettings
from app.state.replicas import AsyncReplicatedRedis, ReplicatedRedis
from app.state.sentinels import AsyncPrimaryConnection, AsyncSentinels, PrimaryConnection, Sentinels

_CONNECT_SECONDS = 2

_CLIENT_SECONDS = 5
"""How long the event loop waits for a free connection. It is short because a client is waiting."""

_THREAD_SECONDS = 30
"""How long a thread waits for a free connection. In a busy worker, hundreds of steps wait for each other even when
Redis is healthy, and deferring them would only add work."""

_ANSWER_SECONDS = 3
"""The command timeout. The API has to report that Redis is unavailable before its own client times out."""

LOST = (redis.ConnectionError, redis.ReadOnlyError, MasterDownError)
"""After these errors, the command is retried once on a new connection. A pooled connection may have died while idle, or
may lead to a former primary, which keeps its connections but refuses writes. Timeouts are not retried, because two of
them would outlast the client's timeout."""

BATCH_SIZE = 100
"""The number of scans that one command changes. Each writing command waits for an fsync, and blocks Redis meanwhile."""

T = TypeVar("T")

Keys = Mapping[str, str | list[str] | None]


class LuaScript:
    """A script made of common.lua and the named files. Redis runs it atomically. It suits both kinds of clients."""

    def __init__(self, client: redis.Redis | redis.asyncio.Redis, *names: str) -> None:
        self._script = client.register_script(_read_lua("common", *names))

    def __call__(self, keys: Keys | None = None, payload: bytes = b"", **args: object) -> Any:
        declared, call = _encode_script_call(keys or {}, args)
        return self._script(declared, [call, payload])

    def search(self, **args: Any) -> Iterator[Any]:
        """Yields the findings of a script that takes a SCAN cursor. A finding may repeat."""
        cursor = b""
        while cursor != b"0":
            cursor, batch = self(cursor=cursor.decode() or "0", **args)
            yield from batch


class LuaBatch:
    """Runs a script like ``LuaScript``, but for several calls in one command, so that they share one fsync."""

    def __init__(self, client: redis.Redis | redis.asyncio.Redis, *names: str) -> None:
        function = f"local function run(ARGV)\n{_read_lua('common', *names)}end\n"
        self._script = client.register_script(function + _read_lua("batch"))

    def __call__(self, calls: Iterable[tuple[Keys, Mapping[str, object]]]) -> Any:
        """Takes the keys and arguments of up to ``BATCH_SIZE`` calls, and returns a list of their results."""
        encoded = [_encode_script_call(keys, args) for keys, args in calls]
        return self._script([key for declared, _ in encoded for key in declared], [call for _, call in encoded])


def split_into_batches(items: Iterable[T]) -> Iterator[list[T]]:
    remaining = iter(items)
    while batch := list(islice(remaining, BATCH_SIZE)):
        yield batch


def _read_lua(*names: str) -> str:
    folder = files("app.state") / "lua"
    return "".join((folder / f"{name}.lua").read_text() for name in names)


def _encode_script_call(keys: Keys, args: Mapping[str, object]) -> tuple[list[str], str]:
    """Returns KEYS, and the JSON from which common.lua reads ``keys`` and ``args``. None becomes nil."""
    declared = [key for value in keys.values() if value for key in ([value] if isinstance(value, str) else value)]
    tables = [{name: value for name, value in table.items() if value is not None} for table in (keys, args)]
    return declared, json.dumps(tables, ensure_ascii=False)


class _Pool(redis.BlockingConnectionPool):
    """Returns connections unchecked. A command opens its connection, and notices if it has died.

    redis-py's own pool polls the socket and updates statistics before every command, which costs CPU.
    """

    def get_connection(self, *_: Any, **__: Any) -> Any:
        try:
            return self.pool.get(timeout=self.timeout) or self.make_connection()  # type: ignore[no-untyped-call]
        except Empty:
            raise redis.ConnectionError("No connection is free.") from None

    def release(self, connection: Any) -> None:
        self.pool.put_nowait(connection)


class _PrimaryPool(_Pool):
    """Makes each connection check that its server is still the primary."""

    def get_connection(self, *_: Any, **__: Any) -> Any:
        connection = super().get_connection()
        try:
            connection.connect()
        except BaseException:
            self.release(connection)
            raise
        return connection


def connect_redis(settings: RedisSettings, connections: int, *, repeats: bool = True) -> redis.Redis:
    """Returns a thread-safe client. With ``repeats``, it retries a command once after a lost connection."""
    options = _build_pool_options(
        connections, _THREAD_SECONDS, Retry(NoBackoff(), 1 if repeats else 0, supported_errors=LOST)
    )
    if not settings.sentinel_addresses:
        return redis.Redis.from_pool(_Pool.from_url(_build_redis_url(settings), **options))
    options |= _primary_options(settings, PrimaryConnection, Sentinels(settings))
    return ReplicatedRedis.from_pool(_PrimaryPool(**options))  # type: ignore[no-untyped-call]


def connect_async(settings: RedisSettings, connections: int, *, listens: bool = False) -> redis.asyncio.Redis:
    """Returns an asyncio client. With ``listens``, it reports every lost connection instead of retrying."""
    options = _build_pool_options(connections, _CLIENT_SECONDS, AsyncRetry(NoBackoff(), 0 if listens else 1, LOST))
    if not settings.sentinel_addresses:
        return redis.asyncio.Redis.from_pool(
            redis.asyncio.BlockingConnectionPool.from_url(_build_redis_url(settings), **options)
        )
    options |= _primary_options(settings, AsyncPrimaryConnection, AsyncSentinels(settings))
    return AsyncReplicatedRedis.from_pool(redis.asyncio.BlockingConnectionPool(**options))


def _build_pool_options(connections: int, free_seconds: float, retry: Retry | AsyncRetry) -> dict[str, Any]:
    return {
        "max_connections": connections,
        "timeout": free_seconds,
        "socket_connect_timeout": _CONNECT_SECONDS,
        "socket_timeout": _ANSWER_SECONDS,
        "retry": retry,
    }


def _primary_options(
    settings: RedisSettings, connection: type, sentinels: Sentinels | AsyncSentinels
) -> dict[str, Any]:
    return {
        "connection_class": connection,
        "sentinels": sentinels,
        "password": settings.redis_password.get_secret_value(),
        # Only the Sentinels may redirect a connection.
        "maint_notifications_config": MaintNotificationsConfig(enabled=False),
    }


def _build_redis_url(settings: RedisSettings) -> str:
    password = quote(settings.redis_password.get_secret_value(), safe="")
    scheme, options = ("rediss", "?ssl_cert_reqs=required") if settings.redis_tls else ("redis", "")
    return f"{scheme}://:{password}@{settings.redis_host}:{settings.redis_port}/0{options}"
