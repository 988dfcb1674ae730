"""Clients for a replicated Redis, which return a script's result only once it would survive a failover.

Redis replicates asynchronously. Without this wait, a failover could lose an accepted scan, a lease, or the output of a
step whose message was already acknowledged, and that work would never be redone.

Either both replicas have to confirm, or one replica and the Sentinels. One replica is not enough, because a primary
that resumes during its own failover briefly keeps the replica that was not promoted.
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
"""The commands that wait: scripts, and the relays' reads, so that no scan is published that a failover could lose."""

_REPLICAS = 2
_FIRST_REPLICA_MS = 1000
_ALL_REPLICAS_MS = 100
_SHORT_OF_REPLICAS_SECONDS = 5
"""After a replica fails to confirm, commands stop waiting for it for this long."""

_PAUSED_SECONDS = 7
"""The total wait of a request, which is below the gateway's timeout. A planned failover pauses writes for seconds."""
_REFUSED_SECONDS = 2
"""How long a request retries after a refusal, while the Sentinels and replicas switch to a new primary."""
_REPEAT_SECONDS = 0.2


class NotReplicated(redis.RedisError):
    """No replica has confirmed a change. The primary may have made it all the same."""


class ReplicaWaits:
    """The commands that wait for the replicas."""

    def __init__(self) -> None:
        self._short_until = 0.0

    def build_wait_commands(self) -> list[tuple[str | int, ...]]:
        """Returns the commands to send after a script.

        WAIT covers only changes up to its connection's last write, but a script may have only read. A PUBLISH therefore
        comes first: it is replicated, and Redis accepts it even when it is full.
        """
        commands: list[tuple[str | int, ...]] = [("PUBLISH", "replication", ""), ("WAIT", 1, _FIRST_REPLICA_MS)]
        if time.monotonic() >= self._short_until:
            commands.append(("WAIT", _REPLICAS, _ALL_REPLICAS_MS))
        return commands

    def all_confirmed(self, answers: list[int]) -> bool:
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
    """A thread-safe client whose connections are ``PrimaryConnection`` objects."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._waits = ReplicaWaits()

    def parse_response(self, connection: Any, command_name: str, **options: Any) -> Any:
        try:
            answer = super().parse_response(connection, command_name, **options)  # type: ignore[no-untyped-call]
        except redis.ResponseError as error:
            if not _lacks_replicas(error):
                raise
            # The server's replicas may have switched to another primary.
            connection.disconnect()
            raise NotReplicated(str(error)) from error
        if command_name in _CONFIRMED and answer != []:
            self._confirm_replication(connection)
        return answer

    def _confirm_replication(self, connection: PrimaryConnection) -> None:
        commands = self._waits.build_wait_commands()
        connection.send_packed_command(connection.pack_commands(commands))  # type: ignore[no-untyped-call]
        try:
            answers = [connection.read_response() for _ in commands]
        except redis.ResponseError as error:
            raise redis.ConnectionError(f"The server is no longer the primary: {error}") from error
        if not self._waits.all_confirmed(answers) and not connection.sentinels.confirm_primary(
            (connection.host, connection.port)
        ):
            raise NotReplicated(_UNCONFIRMED)

    def close(self) -> None:
        super().close()
        self.get_connection_kwargs()["sentinels"].close()


class AsyncReplicatedRedis(redis.asyncio.Redis):
    """The asyncio version of ``ReplicatedRedis``."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._waits = ReplicaWaits()

    async def parse_response(self, connection: Any, command_name: str | bytes, **options: Any) -> Any:
        try:
            answer = await super().parse_response(connection, command_name, **options)
        except redis.ResponseError as error:
            if not _lacks_replicas(error):
                raise
            await connection.disconnect(nowait=True)
            raise NotReplicated(str(error)) from error
        if command_name in _CONFIRMED and answer != []:
            await self._confirm_replication(connection)
        return answer

    async def _confirm_replication(self, connection: AsyncPrimaryConnection) -> None:
        commands = self._waits.build_wait_commands()
        await connection.send_packed_command(connection.pack_commands(commands))
        try:
            answers = [await connection.read_response() for _ in commands]
        except redis.ResponseError as error:
            raise redis.ConnectionError(f"The server is no longer the primary: {error}") from error
        server = (connection.host, connection.port)
        if not self._waits.all_confirmed(answers) and not await connection.sentinels.confirm_primary(server):
            raise NotReplicated(_UNCONFIRMED)

    async def aclose(self, close_connection_pool: bool | None = None) -> None:
        await super().aclose(close_connection_pool)
        await self.connection_pool.connection_kwargs["sentinels"].close()


async def retry_during_failover(call: Callable[[], Awaitable[T]]) -> T:
    """Retries ``call`` for the duration of a planned failover, and then raises its last error."""
    failure: redis.RedisError = redis.TimeoutError("Redis has not answered in time.")
    loop = asyncio.get_running_loop()
    deadline = loop.time() + _PAUSED_SECONDS
    try:
        async with asyncio.timeout_at(deadline):
            while True:
                try:
                    return await call()
                except redis.OutOfMemoryError:
                    raise
                except redis.RedisError as error:
                    failure = error
                if not isinstance(failure, redis.TimeoutError):
                    deadline = min(deadline, loop.time() + _REFUSED_SECONDS)
                if loop.time() + _REPEAT_SECONDS >= deadline:
                    raise failure
                await asyncio.sleep(_REPEAT_SECONDS)
    except TimeoutError:
        raise failure from None
