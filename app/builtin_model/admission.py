"""Decides which photos the service processes, which ones wait, and which ones are rejected as busy.

A call that reaches scan-worker's timeout counts as a failed attempt. A call that gets status 429 does not: its scan
waits in a delay queue.
"""

import asyncio
import math
import time
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager

from app.builtin_model.recognition import Recognition
from app.photos.download import download_public_url

_WAIT_SECONDS = 30
"""The longest wait. Together with the download and the inference, it fits into scan-worker's 60 s timeout."""
_UPLOADS_PER_THREAD = 48
"""This keeps a thread busy until the rejected calls are retried."""
_DOWNLOADS = 8
"""The most downloaded pictures in memory. They are far larger than the photos that the API has shrunk."""

_RETRY_SECONDS = 15
_RETRY_SECONDS_MAX = 180
_RETRIES_PER_SECOND = 20
"""A long backlog gets a longer Retry-After, so that its retries do not take CPU time from the photos."""


class Busy(Exception):
    def __init__(self, retry_after_seconds: int) -> None:
        super().__init__("The model is busy with other photos. Retry later.")
        self.retry_after_seconds = retry_after_seconds


class Admission:
    """Limits concurrent work. An instance must be used from only one event loop."""

    def __init__(self, recognise: Callable[[bytes], Recognition], threads: int) -> None:
        self._recognise = recognise
        self._executor = ThreadPoolExecutor(threads, thread_name_prefix="model")
        self._threads = asyncio.Semaphore(threads)
        self._uploads = asyncio.Semaphore(_UPLOADS_PER_THREAD * threads)
        self._downloads = asyncio.Semaphore(_DOWNLOADS)
        self._last_retry = 0.0

    async def recognise_picture(self, picture: bytes | str) -> Recognition:
        """Recognises a picture, given as bytes or a URL. Raises ``Busy`` and any download or decoding error."""
        now = time.monotonic()
        deadline = now + _WAIT_SECONDS
        async with (
            self._acquire_slot(self._downloads, deadline)
            if isinstance(picture, str)
            else self._acquire_slot(self._uploads, now)
        ):
            content = await download_public_url(picture) if isinstance(picture, str) else picture
            async with self._acquire_slot(self._threads, deadline):
                return await asyncio.get_running_loop().run_in_executor(self._executor, self._recognise, content)

    @asynccontextmanager
    async def _acquire_slot(self, slots: asyncio.Semaphore, deadline: float) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(deadline - time.monotonic()):
                await slots.acquire()
        except TimeoutError:
            raise Busy(self._retry_after_seconds()) from None
        try:
            yield
        finally:
            slots.release()

    def _retry_after_seconds(self) -> int:
        now = time.monotonic()
        seconds = min(max(self._last_retry - now, 0) + 1 / _RETRIES_PER_SECOND, _RETRY_SECONDS_MAX)
        self._last_retry = now + seconds
        return max(math.ceil(seconds), _RETRY_SECONDS)
