"""Tests the total timeout of Redis commands, and which commands are retried."""

import asyncio
from collections.abc import Mapping

import pytest
import redis
import redis.asyncio

from app.settings import ApiSettings, ScanWorkerSettings
from app.state import connection
from app.state.steps import LEASE_SECONDS


async def ping_broken_server(monkeypatch: pytest.MonkeyPatch, on_connect: str) -> tuple[int, type[Exception]]:
    """Pings a server that ``hangs`` or ``cuts`` connections. Returns the connection count and the exception type."""
    connections = 0

    async def serve(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal connections
        connections += 1
        if on_connect == "hangs":
            await asyncio.sleep(1)
        writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    monkeypatch.setenv("REDIS_HOST", "127.0.0.1")
    monkeypatch.setenv("REDIS_PORT", str(server.sockets[0].getsockname()[1]))
    client = connection.connect_async(ApiSettings(), 2)
    with pytest.raises(redis.RedisError) as raised:
        await client.ping()
    await client.aclose()
    server.close()
    return connections, raised.type


def test_timed_out_command_is_not_retried(environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "_ANSWER_SECONDS", 0.05)
    found = asyncio.run(ping_broken_server(monkeypatch, "hangs"))
    assert found == (1, redis.TimeoutError)


def test_command_is_retried_after_disconnect(environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    connections, error = asyncio.run(ping_broken_server(monkeypatch, "cuts"))
    assert issubclass(error, redis.ConnectionError)
    assert connections > 1, "the client did not reconnect"


class FailoverServer:
    """A server that acts as a demoted primary on the first connection, and as the new primary on later ones."""

    def __init__(self) -> None:
        self.connections = 0

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        is_replica = self.connections == 1
        while header := await reader.readline():
            words = [await self._word(reader) for _ in range(int(header[1:]))]
            if words[0] == b"HELLO":
                writer.write(b"%1\r\n$5\r\nproto\r\n:3\r\n")
            elif words[0] == b"SET" and is_replica:
                writer.write(b"-READONLY You can't write against a read only replica.\r\n")
            else:
                writer.write(b"+OK\r\n")
        writer.close()

    async def _word(self, reader: asyncio.StreamReader) -> bytes:
        length = int((await reader.readline())[1:])
        return (await reader.readexactly(length + 2))[:-2]


def test_read_only_error_retries_on_new_primary(
    environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def change() -> None:
        redis_ = FailoverServer()
        server = await asyncio.start_server(redis_.serve, "127.0.0.1", 0)
        monkeypatch.setenv("REDIS_HOST", "127.0.0.1")
        monkeypatch.setenv("REDIS_PORT", str(server.sockets[0].getsockname()[1]))
        client = connection.connect_async(ApiSettings(), 2)
        waiting = connection.connect_async(ApiSettings(), 2, listens=True)
        await client.ping()
        assert await client.set("a", "b"), "the command was not retried on the new primary"
        assert redis_.connections == 2
        await client.aclose()

        redis_.connections = 0
        with pytest.raises(redis.ReadOnlyError):
            await waiting.set("a", "b")
        assert await waiting.set("a", "b"), "the client did not reconnect after the read-only error"
        await waiting.aclose()

        redis_.connections = 0
        with connection.connect_redis(ApiSettings(), 1, repeats=False) as relays:
            with pytest.raises(redis.ReadOnlyError):
                await asyncio.to_thread(relays.set, "a", "b")
            assert await asyncio.to_thread(relays.set, "a", "b")
        server.close()

    asyncio.run(change())


def test_threads_share_a_bounded_number_of_connections(environment: Mapping[str, str]) -> None:
    pool = connection.connect_redis(ApiSettings(), 1).connection_pool
    pool.timeout = 0.01
    only = pool.get_connection()
    with pytest.raises(redis.ConnectionError):
        pool.get_connection()
    pool.release(only)
    assert pool.get_connection() is only


def test_worker_pool_timeout_exceeds_api_pool_timeout(environment: Mapping[str, str]) -> None:
    settings = ApiSettings()
    threads, loop = (
        connect(settings, 1).connection_pool for connect in (connection.connect_redis, connection.connect_async)
    )
    assert threads.timeout > 5 * loop.timeout
    longest_call = ScanWorkerSettings.model_fields["model_timeout_seconds"].default
    assert longest_call + threads.timeout < LEASE_SECONDS, "the lease could expire while a step waits for Redis"


def test_redis_tls_verifies_certificate(environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REDIS_TLS", "true")
    settings = ApiSettings()
    pools = (connection.connect_redis(settings, 1), connection.connect_async(settings, 1))
    for redis_connection in (client.connection_pool.make_connection() for client in pools):
        assert isinstance(redis_connection, redis.SSLConnection | redis.asyncio.SSLConnection), (
            "the connection does not use TLS"
        )
    arguments = connection.connect_redis(settings, 1).connection_pool.connection_kwargs
    assert (arguments["ssl_cert_reqs"], arguments.get("ssl_check_hostname", True)) == ("required", True)
