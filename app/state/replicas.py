"""Clients of a Redis with replicas. They hand out a script's answer only when a failover would keep what it rests on.

Redis replicates after it has answered. Without this wait a failover could take back a scan that was accepted, a lease,
or a step's output whose message was acknowledged, and nobody would do that work again.

Both replicas have to confirm, or one and the Sentinels: a primary that wakes up during its own failover still has the
replica that was not promoted, for a moment.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

import redis
import redis.asyncio

from app.state.sentinels import AsyncPrimaryConnection, PrimaryConnection

T = TypeVar("T")

_CONFIRMED = ("EVALSHA", "XREADGROUP")
"""Scripts, and what the relays read: no message may go out for a scan that a failover takes back."""

_REPLICAS = 2
_FIRST_REPLICA_MS = 1000
_ALL_REPLICAS_MS = 100
_SHORT_OF_REPLICAS_SECONDS = 5
"""After a replica has been missed, nobody waits for it for so long."""

_PAUSED_SECONDS = 7
"""How long a request waits in all, which is less than the gateway does. A primary that hands over holds all writes back
for some seconds."""
_REFUSED_SECONDS = 2
"""How long it waits after a refusal. The Sentinels and the replicas need a moment to turn to a new primary."""
_REPEAT_SECONDS = 0.2


class NotReplicated(redis.RedisError):
    """No replica has confirmed a change. The primary may have made it all the same."""


class _Waits:
    """The commands that wait for the replicas."""

    def __init__(self) -> None:
        self._short_until = 0.0

    def commands(self) -> list[tuple[str | int, ...]]:
        """WAIT covers the stream of changes only up to its own connection's last one, and a script may just have read.

        So a message that nobody listens to goes first. It is replicated, and even a Redis that is full takes it.
        """
        commands: list[tuple[str | int, ...]] = [("PUBLISH", "replication", ""), ("WAIT", 1, _FIRST_REPLICA_MS)]
        if time.monotonic() >= self._short_until:
            commands.append(("WAIT", _REPLICAS, _ALL_REPLICAS_MS))
        return commands

    def have_all(self, answers: list[int]) -> bool:
        """Whether all replicas have confirmed. Raises ``NotReplicated`` if none has."""
        _, *counts = answers
        if not max(counts):
            raise NotReplicated("No replica has confirmed the change in time.")
        if len(counts) > 1 and max(counts) < _REPLICAS:
            self._short_until = time.monotonic() + _SHORT_OF_REPLICAS_SECONDS
        return max(counts) >= _REPLICAS


_UNCONFIRMED = "One replica has confirmed the change, but the Sentinels do not confirm its primary."


def _lacks_replicas(error: redis.ResponseError) -> bool:
    return str(error).startswith("NOREPLICAS")


class ReplicatedRedis(redis.Redis):
    """For many threads. Its connections are ``PrimaryConnection``s."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._waits = _Waits()

    def parse_response(self, connection: Any, command_name: str, **options: Any) -> Any:
        try:
            answer = super().parse_response(connection, command_name, **options)  # type: ignore[no-untyped-call]
        except redis.ResponseError as error:
            if not _lacks_replicas(error):
                raise
            # Its replicas may have gone over to another primary.
            connection.disconnect()
            raise NotReplicated(str(error)) from error
        if command_name in _CONFIRMED and answer != []:
            self._confirm(connection)
        return answer

    def _confirm(self, connection: PrimaryConnection) -> None:
        commands = self._waits.commands()
        connection.send_packed_command(connection.pack_commands(commands))  # type: ignore[no-untyped-call]
        try:
            answers = [connection.read_response() for _ in commands]
        except redis.ResponseError as error:
            raise redis.ConnectionError(f"The server is the primary no longer: {error}") from error
        if not self._waits.have_all(answers) and not connection.sentinels.confirm((connection.host, connection.port)):
            raise NotReplicated(_UNCONFIRMED)

    def close(self) -> None:
        super().close()
        self.get_connection_kwargs()["sentinels"].close()


class AsyncReplicatedRedis(redis.asyncio.Redis):
    """The same for an event loop."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._waits = _Waits()

    async def parse_response(self, connection: Any, command_name: str | bytes, **options: Any) -> Any:
        try:
            answer = await super().parse_response(connection, command_name, **options)
        except redis.ResponseError as error:
            if not _lacks_replicas(error):
                raise
            await connection.disconnect(nowait=True)
            raise NotReplicated(str(error)) from error
        if command_name in _CONFIRMED and answer != []:
            await self._confirm(connection)
        return answer

    async def _confirm(self, connection: AsyncPrimaryConnection) -> None:
        commands = self._waits.commands()
        await connection.send_packed_command(connection.pack_commands(commands))
        try:
            answers = [await connection.read_response() for _ in commands]
        except redis.ResponseError as error:
            raise redis.ConnectionError(f"The server is the primary no longer: {error}") from error
        server = (connection.host, connection.port)
        if not self._waits.have_all(answers) and not await connection.sentinels.confirm(server):
            raise NotReplicated(_UNCONFIRMED)

    async def aclose(self, close_connection_pool: bool | None = None) -> None:
        await super().aclose(close_connection_pool)
        await self.connection_pool.connection_kwargs["sentinels"].close()


async def outlasting_handover(call: Callable[[], Awaitable[T]]) -> T:
    """Repeats ``call`` for as long as a planned change of the primary takes, and then raises its last error."""
    failure: redis.RedisError = redis.TimeoutError("Redis has not answered in time.")
    loop = asyncio.get_running_loop()
    end = loop.time() + _PAUSED_SECONDS
    try:
        async with asyncio.timeout_at(end):
            while True:
                try:
                    return await call()
                except redis.OutOfMemoryError:
                    raise
                except redis.RedisError as error:
                    failure = error
                if not isinstance(failure, redis.TimeoutError):
                    end = min(end, loop.time() + _REFUSED_SECONDS)
                if loop.time() + _REPEAT_SECONDS >= end:
                    raise failure
                await asyncio.sleep(_REPEAT_SECONDS)
    except TimeoutError:
        raise failure from None
