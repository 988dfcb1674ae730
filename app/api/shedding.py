"""Load shedding: a request that cannot be served within seconds is refused before its client times out."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from app.domain.problem import Problem

WAIT_SECONDS = 4.0
"""The longest wait for a turn. It leaves a POST five seconds of the gateway's timeout for the work."""
_WAITING_MAX = 1000
"""The longest queue. A process can serve about this many requests within ``WAIT_SECONDS``. Each waiting upload holds
about 130 kB, because the server reads part of its body ahead."""


class ConcurrencyLimiter:
    """Admits ``count`` requests at a time, in order of arrival."""

    def __init__(self, count: int, refusal: Callable[[], Problem]) -> None:
        self._free = asyncio.Semaphore(count)
        self._refusal = refusal
        self._waiting = 0

    @asynccontextmanager
    async def acquire(self) -> AsyncIterator[float]:
        """Yields the time waited, in seconds. Raises the refusal after ``WAIT_SECONDS``."""
        started = time.monotonic()
        await (self._wait_for_slot() if self._free.locked() else self._free.acquire())
        try:
            yield time.monotonic() - started
        finally:
            self._free.release()

    async def _wait_for_slot(self) -> None:
        if self._waiting >= _WAITING_MAX:
            raise self._refusal()
        self._waiting += 1
        try:
            async with asyncio.timeout(WAIT_SECONDS):
                await self._free.acquire()
        except TimeoutError:
            raise self._refusal() from None
        finally:
            self._waiting -= 1
