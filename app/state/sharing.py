"""Lets concurrent callers share the runs of a costly operation, so that they do not multiply the load on Redis."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

T = TypeVar("T")


class SharedRuns(Generic[T]):
    """Runs ``operation`` once at a time, for all users who are waiting. Use it from one event loop."""

    def __init__(self, operation: Callable[[set[str]], Awaitable[T]]) -> None:
        self._operation = operation
        self._lock = asyncio.Lock()
        self._waiting: dict[asyncio.Future[T], str] = {}

    async def run_for(self, user: str) -> T:
        """Returns the result of a run that starts after this call. If a run fails, only its starter gets the error."""
        call: asyncio.Future[T] = asyncio.Future()
        self._waiting[call] = user
        try:
            async with self._lock:
                if not call.done():
                    served = {waiter: user for waiter, user in self._waiting.items() if not waiter.done()}
                    result = await self._operation(set(served.values()))
                    for waiter in served:
                        waiter.set_result(result)
            return call.result()
        finally:
            del self._waiting[call]
