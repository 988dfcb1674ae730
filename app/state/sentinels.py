"""Finds the Redis primary through the Sentinels, and provides connections that follow it.

redis-py trusts the first Sentinel that responds, and asks only when it connects. That Sentinel may be out of date, and
an open connection to a dead node reports no error. This module therefore polls all Sentinels.
"""

import asyncio
import logging
import math
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import redis
import redis.asyncio
from redis.asyncio.retry import Retry as AsyncRetry
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import MasterNotFoundError

from app.settings import RedisSettings

logger = logging.getLogger(__name__)

Address = tuple[str, int]

_ANSWER_SECONDS = 0.5
_AVOIDED_SECONDS = 5
"""A Sentinel that did not respond is skipped for this long. One caller then tries it again."""

_OPEN_SECONDS = 1.0
"""The maximum age of the Sentinels' reports when an open connection is used."""
_CLOSED_SECONDS = 0.1
"""The maximum age when connecting. It is shorter, because a failover may have closed the last connection."""


class SentinelReport(NamedTuple):
    """One Sentinel's view. Each failover increments ``epoch``."""

    primary: Address
    epoch: int
    is_down: bool = False
    is_being_replaced: bool = False

    @classmethod
    def from_entry(cls, state: Mapping[str, Any]) -> "SentinelReport":
        """Parses an entry of SENTINEL MASTERS."""
        return cls(
            primary=(state["ip"], state["port"]),
            epoch=state["config-epoch"],
            is_down=state["is_sdown"],
            is_being_replaced="failover_in_progress" in state["flags"],
        )


def find_current_primary(reports: Sequence[SentinelReport]) -> Address | None:
    """Returns the primary of the latest epoch, or None if all Sentinels of that epoch consider it down.

    The Sentinel that leads a failover is ignored, because it reports the old primary with the new epoch until the end.
    """
    settled = [report for report in reports if not report.is_being_replaced]
    latest = max((report.epoch for report in settled), default=0)
    return next((report.primary for report in settled if report.epoch == latest and not report.is_down), None)


class SentinelPoll:
    """Chooses which Sentinels to ask, and evaluates their reports. Sentinels are identified by index."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._majority = count // 2 + 1
        self._avoided_until: dict[int, float] = {}
        self._primary: Address | None = None
        self._made_at = -math.inf

    def is_due(self, *, is_open: bool) -> bool:
        return time.monotonic() - self._made_at > (_OPEN_SECONDS if is_open else _CLOSED_SECONDS)

    def sentinels_to_query(self) -> list[int]:
        now = time.monotonic()
        chosen = [index for index in range(self._count) if self._avoided_until.get(index, now) <= now]
        self._avoided_until |= {index: now + _AVOIDED_SECONDS for index in chosen if index in self._avoided_until}
        return chosen if len(chosen) >= self._majority else list(range(self._count))

    def record_responses(self, answers: Mapping[int, SentinelReport | None]) -> list[SentinelReport]:
        """Records the responses and returns the reports. If no Sentinel responds, the primary stays unchanged."""
        for index, answer in answers.items():
            if answer:
                self._avoided_until.pop(index, None)
            else:
                self._avoided_until[index] = time.monotonic() + _AVOIDED_SECONDS
        reports = [answer for answer in answers.values() if answer]
        if reports:
            self._primary = find_current_primary(reports)
        self._made_at = time.monotonic()
        return reports

    def require_primary(self) -> Address:
        if (primary := self._primary) is None:
            raise MasterNotFoundError("No Sentinel names a primary that answers.")
        return primary

    def confirms_primary(self, reports: Sequence[SentinelReport], server: Address) -> bool:
        """Returns whether a majority responded, ``server`` is the primary, and no failover of it is in progress."""
        is_being_replaced = any(report.is_being_replaced and report.primary == server for report in reports)
        return len(reports) >= self._majority and find_current_primary(reports) == server and not is_being_replaced


def _build_connection_options(settings: RedisSettings) -> dict[str, Any]:
    return {
        "password": settings.redis_password.get_secret_value(),
        "socket_connect_timeout": _ANSWER_SECONDS,
        "socket_timeout": _ANSWER_SECONDS,
        "protocol": 2,
    }


class Sentinels:
    """A thread-safe client of all Sentinels."""

    def __init__(self, settings: RedisSettings) -> None:
        self._options: dict[str, Any] = _build_connection_options(settings) | {
            "retry": Retry(NoBackoff(), 1, (redis.ConnectionError,))
        }
        self._addresses = settings.sentinel_addresses
        self._clients: dict[Address, redis.Redis] = {}
        self._name = settings.redis_primary_name
        self._poll = SentinelPoll(len(self._addresses))
        self._query_lock = threading.Lock()

    def find_primary(self, *, is_open: bool) -> Address:
        """Returns the primary, or raises ``MasterNotFoundError``. With ``is_open``, it never waits for another
        caller."""
        if self._poll.is_due(is_open=is_open) and not (is_open and self._query_lock.locked()):
            with self._query_lock:
                if self._poll.is_due(is_open=is_open):
                    self._query_all()
        return self._poll.require_primary()

    def confirm_primary(self, server: Address) -> bool:
        return self._poll.confirms_primary(self._query_all(), server)

    def close(self) -> None:
        for client in self._clients.values():
            client.close()

    def _query_all(self) -> list[SentinelReport]:
        return self._poll.record_responses(
            {index: self._query_sentinel(index) for index in self._poll.sentinels_to_query()}
        )

    def _query_sentinel(self, index: int) -> SentinelReport | None:
        host, port = address = self._addresses[index]
        if address not in self._clients:
            self._clients[address] = redis.Redis(host=host, port=port, **self._options)
        try:
            primaries: Any = self._clients[address].sentinel_masters()
        except redis.RedisError as error:
            logger.warning("the Sentinel %s:%d does not answer: %r", host, port, error)
            return None
        return SentinelReport.from_entry(primaries[self._name]) if self._name in primaries else None


class _AsyncConnection(redis.asyncio.Connection):
    """Converts the ``RuntimeError`` that uvloop raises for a write to a reset connection. redis-py does not."""

    async def send_packed_command(self, command: Any, check_health: bool = True) -> None:
        try:
            await super().send_packed_command(command, check_health)
        except RuntimeError as error:
            raise redis.ConnectionError(str(error)) from error


class AsyncSentinels:
    """The asyncio version of ``Sentinels``."""

    def __init__(self, settings: RedisSettings) -> None:
        self._options: dict[str, Any] = _build_connection_options(settings) | {
            "retry": AsyncRetry(NoBackoff(), 1, (redis.ConnectionError,))
        }
        self._addresses = settings.sentinel_addresses
        self._clients: dict[Address, redis.asyncio.Redis] = {}
        self._name = settings.redis_primary_name
        self._poll = SentinelPoll(len(self._addresses))
        self._query_lock = asyncio.Lock()

    async def find_primary(self, *, is_open: bool) -> Address:
        if self._poll.is_due(is_open=is_open) and not (is_open and self._query_lock.locked()):
            async with self._query_lock:
                if self._poll.is_due(is_open=is_open):
                    await self._query_all()
        return self._poll.require_primary()

    async def confirm_primary(self, server: Address) -> bool:
        return self._poll.confirms_primary(await self._query_all(), server)

    async def close(self) -> None:
        for client in self._clients.values():
            await client.aclose()

    async def _query_all(self) -> list[SentinelReport]:
        asked = self._poll.sentinels_to_query()
        return self._poll.record_responses(
            dict(zip(asked, await asyncio.gather(*map(self._query_sentinel, asked)), strict=True))
        )

    async def _query_sentinel(self, index: int) -> SentinelReport | None:
        host, port = address = self._addresses[index]
        if address not in self._clients:
            pool = redis.asyncio.ConnectionPool(
                connection_class=_AsyncConnection, host=host, port=port, **self._options
            )
            self._clients[address] = redis.asyncio.Redis.from_pool(pool)
        try:
            primaries: Any = await self._clients[address].sentinel_masters()
        except redis.RedisError as error:
            logger.warning("the Sentinel %s:%d does not answer: %r", host, port, error)
            return None
        return SentinelReport.from_entry(primaries[self._name]) if self._name in primaries else None


class PrimaryConnection(redis.Connection):
    """A connection that moves to the current primary whenever it is taken from its pool."""

    def __init__(self, *, sentinels: Sentinels, **options: Any) -> None:
        super().__init__(**options)  # type: ignore[no-untyped-call]
        self.sentinels = sentinels

    def connect_check_health(self, check_health: bool = True, retry_socket_connect: bool = True) -> None:
        primary = self.sentinels.find_primary(is_open=self.is_connected)
        if primary != (self.host, self.port):
            self.disconnect()  # type: ignore[no-untyped-call]
            self.host, self.port = primary
        super().connect_check_health(check_health, retry_socket_connect)


class AsyncPrimaryConnection(_AsyncConnection):
    """The asyncio version of ``PrimaryConnection``. A subscriber's connection moves when it sends a command."""

    def __init__(self, *, sentinels: AsyncSentinels, **options: Any) -> None:
        super().__init__(**options)
        self.sentinels = sentinels

    async def connect_check_health(self, check_health: bool = True, retry_socket_connect: bool = True) -> None:
        primary = await self.sentinels.find_primary(is_open=self.is_connected)
        if primary != (self.host, self.port):
            await self.disconnect(nowait=True)
            self.host, self.port = primary
        await super().connect_check_health(check_health, retry_socket_connect)
