"""Connections to Redis, and the scripts that run there.

The connections' pools make a caller wait for a free one: redis-py's plain pool refuses at 100. With Sentinels the
connections follow the primary (sentinels.py), and scripts wait for its replicas (replicas.py).
"""

from importlib.resources import files
from queue import Empty
from typing import Any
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
"""To wait for a free connection on an event loop: somebody listens for the answer."""

_THREAD_SECONDS = 30
"""To wait for a free connection in a thread. A busy worker has hundreds of steps in hand, which wait for each other:
that says nothing of Redis, and to put a step off would be still more work."""

_ANSWER_SECONDS = 3
"""A command that takes longer has failed: an API has to say that Redis is away while its client still listens."""

LOST = (redis.ConnectionError, redis.ReadOnlyError, MasterDownError)
"""After these a connection is closed, and the command tried once more over a new one. A pooled connection may have died
in its sleep, or its server is the primary no longer: after a failover that one keeps its connections and takes no
changes. After no answer in time nothing is tried again: two such waits are longer than clients listen."""


def script(*names: str) -> str:
    """The text of one of the Lua scripts, which is made of these files. Each runs as a whole or not at all."""
    folder = files("app.state") / "lua"
    return "".join((folder / f"{name}.lua").read_text() for name in ("common", *names))


class _Pool(redis.BlockingConnectionPool):
    """Hands connections out as they are: a command opens its connection, and notices by itself if that has died.

    redis-py's own pool spends CPU before every command: it polls the socket and keeps statistics.
    """

    def get_connection(self, *_: Any, **__: Any) -> Any:
        try:
            return self.pool.get(timeout=self.timeout) or self.make_connection()  # type: ignore[no-untyped-call]
        except Empty:
            raise redis.ConnectionError("No connection is free.") from None

    def release(self, connection: Any) -> None:
        self.pool.put_nowait(connection)


class _PrimaryPool(_Pool):
    """Has each connection look whether its server is still the primary."""

    def get_connection(self, *_: Any, **__: Any) -> Any:
        connection = super().get_connection()
        try:
            connection.connect()
        except BaseException:
            self.release(connection)
            raise
        return connection


def connect(settings: RedisSettings, connections: int, *, repeats: bool = True) -> redis.Redis:
    """A client for many threads. One that ``repeats`` sends a command once more if its connection was lost."""
    options = _options(connections, _THREAD_SECONDS, Retry(NoBackoff(), 1 if repeats else 0, supported_errors=LOST))
    if not settings.sentinel_addresses:
        return redis.Redis.from_pool(_Pool.from_url(_url(settings), **options))
    options |= _of_primary(settings, PrimaryConnection, Sentinels(settings))
    return ReplicatedRedis.from_pool(_PrimaryPool(**options))  # type: ignore[no-untyped-call]


def connect_async(settings: RedisSettings, connections: int, *, listens: bool = False) -> redis.asyncio.Redis:
    """A client for an event loop. One that ``listens`` for messages reports each lost connection."""
    options = _options(connections, _CLIENT_SECONDS, AsyncRetry(NoBackoff(), 0 if listens else 1, LOST))
    if not settings.sentinel_addresses:
        return redis.asyncio.Redis.from_pool(redis.asyncio.BlockingConnectionPool.from_url(_url(settings), **options))
    options |= _of_primary(settings, AsyncPrimaryConnection, AsyncSentinels(settings))
    return AsyncReplicatedRedis.from_pool(redis.asyncio.BlockingConnectionPool(**options))


def _options(connections: int, free_seconds: float, retry: Retry | AsyncRetry) -> dict[str, Any]:
    return {
        "max_connections": connections,
        "timeout": free_seconds,
        "socket_connect_timeout": _CONNECT_SECONDS,
        "socket_timeout": _ANSWER_SECONDS,
        "retry": retry,
    }


def _of_primary(settings: RedisSettings, connection: type, sentinels: Sentinels | AsyncSentinels) -> dict[str, Any]:
    return {
        "connection_class": connection,
        "sentinels": sentinels,
        "password": settings.redis_password.get_secret_value(),
        # Nobody but the Sentinels moves a connection.
        "maint_notifications_config": MaintNotificationsConfig(enabled=False),
    }


def _url(settings: RedisSettings) -> str:
    password = quote(settings.redis_password.get_secret_value(), safe="")
    scheme, options = ("rediss", "?ssl_cert_reqs=required") if settings.redis_tls else ("redis", "")
    return f"{scheme}://:{password}@{settings.redis_host}:{settings.redis_port}/0{options}"
