"""Tests how the Sentinels' replies select the primary, when one replica is enough, and how long a request waits."""

import asyncio
import random
import time
from collections.abc import Mapping
from typing import Any

import pytest
import redis
import redis.asyncio
import uvloop
from pydantic import SecretStr, ValidationError
from redis.sentinel import MasterNotFoundError

from app.settings import RedisSettings
from app.state import replicas
from app.state.replicas import NotReplicated, retry_during_failover
from app.state.sentinels import AsyncSentinels, SentinelPoll, SentinelReport, find_current_primary

OLD = ("10.0.0.1", 6379)
NEW = ("10.0.0.2", 6379)
BEFORE = SentinelReport(OLD, epoch=1)
AFTER = SentinelReport(NEW, epoch=2)
DOWN = SentinelReport(OLD, epoch=1, is_down=True)
LEADER = SentinelReport(OLD, epoch=2, is_being_replaced=True)


@pytest.mark.parametrize(
    ("reports", "primary"),
    [
        ([BEFORE, BEFORE, AFTER], NEW),
        ([LEADER, BEFORE, AFTER], NEW),
        ([LEADER, BEFORE], OLD),
        ([DOWN, BEFORE], OLD),
        ([DOWN, DOWN, LEADER], None),
        ([BEFORE, AFTER._replace(is_down=True)], None),
        ([], None),
    ],
)
def test_latest_failover_determines_primary(reports: list[SentinelReport], primary: tuple[str, int] | None) -> None:
    assert find_current_primary(reports) == find_current_primary(reports[::-1]) == primary


@pytest.mark.parametrize(
    ("reports", "server", "is_confirmed"),
    [
        ([BEFORE, BEFORE], OLD, True),
        ([LEADER, BEFORE, AFTER], NEW, True),
        ([BEFORE], OLD, False),
        ([BEFORE, BEFORE, LEADER], OLD, False),
        ([BEFORE, BEFORE, AFTER], OLD, False),
        ([DOWN, DOWN], OLD, False),
    ],
)
def test_one_replica_suffices_when_majority_confirms_primary(
    reports: list[SentinelReport], server: tuple[str, int], is_confirmed: bool
) -> None:
    assert SentinelPoll(3).confirms_primary(reports, server) is is_confirmed


def test_dead_sentinel_is_only_retried_periodically(monkeypatch: pytest.MonkeyPatch) -> None:
    survey = SentinelPoll(3)
    survey.record_responses({0: None, 1: BEFORE, 2: BEFORE})
    assert survey.sentinels_to_query() == [1, 2]
    later = time.monotonic() + 6
    monkeypatch.setattr(time, "monotonic", lambda: later)
    assert [survey.sentinels_to_query(), survey.sentinels_to_query()] == [[0, 1, 2], [1, 2]]
    survey.record_responses({1: None, 2: BEFORE})
    assert survey.sentinels_to_query() == [0, 1, 2], "all Sentinels must be queried if only one responds"


def test_primary_is_cached_until_reported_down() -> None:
    survey = SentinelPoll(1)
    survey.record_responses({0: BEFORE})
    survey.record_responses({0: None})
    assert survey.require_primary() == OLD
    survey.record_responses({0: DOWN})
    with pytest.raises(MasterNotFoundError):
        survey.require_primary()


def test_recently_missed_replica_is_not_awaited() -> None:
    waits = replicas.ReplicaWaits()
    assert waits.all_confirmed([0, 1, 2])
    assert [command[:2] for command in waits.build_wait_commands()[1:]] == [("WAIT", 1), ("WAIT", 2)]
    assert not waits.all_confirmed([0, 1, 1])
    assert [command[:2] for command in waits.build_wait_commands()[1:]] == [("WAIT", 1)]
    with pytest.raises(NotReplicated):
        waits.all_confirmed([0, 0])


def call_with_errors(*errors: Exception) -> str:
    """Runs ``retry_during_failover`` on a call that raises each of ``errors`` in turn and then succeeds."""
    left = list(errors)

    async def call() -> str:
        if left:
            raise left.pop(0)
        return "done"

    return asyncio.run(retry_during_failover(call))


def test_request_survives_failover_but_not_persistent_errors(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replicas, "_REPEAT_SECONDS", 0.01)
    assert (
        call_with_errors(redis.TimeoutError(), redis.ReadOnlyError(), MasterNotFoundError(), NotReplicated()) == "done"
    )
    with pytest.raises(redis.OutOfMemoryError):
        call_with_errors(redis.OutOfMemoryError())
    monkeypatch.setattr(replicas, "_REFUSED_SECONDS", 0.03)
    assert call_with_errors(*[redis.TimeoutError()] * 6) == "done"
    with pytest.raises(NotReplicated):
        call_with_errors(*[NotReplicated()] * 6)


def test_unanswered_request_raises_redis_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replicas, "_PAUSED_SECONDS", 0.01)
    with pytest.raises(redis.TimeoutError):
        asyncio.run(retry_during_failover(asyncio.Event().wait))


def settings_of(sentinels: str, **others: object) -> RedisSettings:
    defaults = {"redis_host": "", "redis_password": SecretStr("made-up"), "redis_primary_name": "redis"} | others
    return RedisSettings.model_validate(defaults | {"redis_sentinels": sentinels})


def test_sentinel_list_round_trips() -> None:
    rng = random.Random(1)
    hosts = ["sentinel-0.redis.svc.cluster.local.", "10.0.0.7", "fd00::7", "a_b"]
    for _ in range(30):
        addresses = [(host, rng.randint(1, 65535)) for host in rng.sample(hosts, rng.randint(1, 4))]
        entries = [f"[{host}]:{port}" if ":" in host else f"{host}:{port}" for host, port in addresses]
        assert settings_of(rng.choice([",", ", "]).join(entries * 2)).sentinel_addresses == addresses


@pytest.mark.parametrize(
    ("sentinels", "others", "named"),
    [
        *[(text, {}, "host:port") for text in ("a", "a:1,", "a:0", "a:65536", "a:1 b:1", "redis://a:1", "::1:1")],
        ("", {}, "REDIS_HOST"),
        ("a:1", {"redis_primary_name": ""}, "REDIS_PRIMARY_NAME"),
        ("a:1", {"redis_tls": True}, "REDIS_TLS"),
    ],
)
def test_invalid_sentinel_settings_are_rejected(sentinels: str, others: Mapping[str, object], named: str) -> None:
    with pytest.raises(ValidationError, match=named):
        settings_of(sentinels, **others)


def test_connection_closed_before_write_is_reopened(monkeypatch: pytest.MonkeyPatch) -> None:
    queries = []

    async def sentinel_without_primaries(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while commands := await reader.read(4096):
            queries.append(b"MASTERS" in commands)
            writer.write(b"*0\r\n" if queries[-1] else b"+OK\r\n" * commands.count(b"*"))

    write = redis.asyncio.Connection._send_packed_command

    async def closing_first(connection: Any, pieces: list[bytes]) -> None:
        if b"MASTERS" in b"".join(pieces):
            monkeypatch.undo()
            connection._writer.transport.abort()
            await connection._writer.wait_closed()
        await write(connection, pieces)

    async def act() -> None:
        async with await asyncio.start_server(sentinel_without_primaries, "127.0.0.1", 0) as server:
            sentinels = AsyncSentinels(settings_of(f"127.0.0.1:{server.sockets[0].getsockname()[1]}"))
            monkeypatch.setattr(redis.asyncio.Connection, "_send_packed_command", closing_first)
            with pytest.raises(MasterNotFoundError):
                await sentinels.find_primary(is_open=False)
            await sentinels.close()

    uvloop.run(act())
    assert queries.count(True) == 1
