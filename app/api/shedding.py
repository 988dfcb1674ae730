"""Load shedding: who cannot be served within seconds is told so while they still listen."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from app.api.problems import Problem

WAIT_SECONDS = 4.0
"""The longest that a request waits for its turn. It leaves a POST five of the gateway's seconds for the work."""
_WAITING_MAX = 1000
"""About as many as a process can serve meanwhile, so that more would wait in vain. An upload holds some 130 kB, since a
part of its body comes in unasked."""


class Places:
    """Lets so many requests in at a time, in the order of their arrival."""

    def __init__(self, count: int, refusal: Callable[[], Problem]) -> None:
        self._free = asyncio.Semaphore(count)
        self._refusal = refusal
        self._waiting = 0

    @asynccontextmanager
    async def taken(self) -> AsyncIterator[float]:
        """Gives the seconds that it has waited. Raises the refusal after ``WAIT_SECONDS``."""
        begun = time.monotonic()
        await (self._wait() if self._free.locked() else self._free.acquire())
        try:
            yield time.monotonic() - begun
        finally:
            self._free.release()

    async def _wait(self) -> None:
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
