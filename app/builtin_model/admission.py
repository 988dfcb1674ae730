"""Which photos the service works on, which wait here, and which are told to come again.

A call that runs into scan-worker's time-out counts as a failed try. One that is answered 429 does not: its scan waits
in a delay queue.
"""

import asyncio
import math
import time
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager

from app.builtin_model.download import download
from app.builtin_model.recognition import Recognition

_WAIT_SECONDS = 30
"""With a download and the work itself, a call then ends within scan-worker's 60 s."""
_UPLOADS_PER_THREAD = 48
"""Enough work until those who were turned away come again."""
_DOWNLOADS = 8
"""Downloaded pictures in memory. They are far larger than photos that the API has shrunk."""

_RETRY_SECONDS = 15
_RETRY_SECONDS_MAX = 180
_RETRIES_PER_SECOND = 20
"""A long backlog is told to wait for longer, or its calls would take the CPU from the photos."""


class Busy(Exception):
    def __init__(self, retry_after_seconds: int) -> None:
        super().__init__("The model has more photos than it can take.")
        self.retry_after_seconds = retry_after_seconds


class Admission:
    """Belongs to one event loop."""

    def __init__(self, recognise: Callable[[bytes], Recognition], threads: int) -> None:
        self._recognise = recognise
        self._executor = ThreadPoolExecutor(threads, thread_name_prefix="model")
        self._threads = asyncio.Semaphore(threads)
        self._uploads = asyncio.Semaphore(_UPLOADS_PER_THREAD * threads)
        self._downloads = asyncio.Semaphore(_DOWNLOADS)
        self._last_retry = 0.0

    async def recognise(self, picture: bytes | str) -> Recognition:
        """Of a picture's content or address. Raises ``Busy``, and whatever the download and the work raise."""
        now = time.monotonic()
        end = now + _WAIT_SECONDS
        async with self._place(self._downloads, end) if isinstance(picture, str) else self._place(self._uploads, now):
            content = await download(picture) if isinstance(picture, str) else picture
            async with self._place(self._threads, end):
                return await asyncio.get_running_loop().run_in_executor(self._executor, self._recognise, content)

    @asynccontextmanager
    async def _place(self, places: asyncio.Semaphore, end: float) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(end - time.monotonic()):
                await places.acquire()
        except TimeoutError:
            raise Busy(self._retry_after_seconds()) from None
        try:
            yield
        finally:
            places.release()

    def _retry_after_seconds(self) -> int:
        now = time.monotonic()
        seconds = min(max(self._last_retry - now, 0) + 1 / _RETRIES_PER_SECOND, _RETRY_SECONDS_MAX)
        self._last_retry = now + seconds
        return max(math.ceil(seconds), _RETRY_SECONDS)
