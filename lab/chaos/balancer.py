"""Stands for the load balancer that a cloud puts before the gateway's pods. The lab has none.

Its health checks are those that a stack with highAvailability asks of AWS (infra/services/_api_service.py). The
Service's own address would lead to the pod of a dead node until Kubernetes has given that node up.
"""

import asyncio
import itertools
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress

import httpx

from app.gateway.public import HTTP_PORT

INTERVAL_SECONDS = 5
TIMEOUT_SECONDS = 2
THRESHOLD = 2
"""So many checks in a row take an address out, or in."""


class Balancer:
    """``ready`` gives the addresses of the pods that Kubernetes calls ready, and that are not ending."""

    def __init__(self, ready: Callable[[], Collection[str]]) -> None:
        self._ready = ready
        self._listed = ready()
        self._healthy = set(self._listed)
        self._contrary: dict[str, int] = {}
        self._turns = itertools.count()

    def url(self) -> str:
        """The healthy ones in turn. Without any it tries all."""
        addresses = sorted(self._healthy or self._listed)
        return f"http://{addresses[next(self._turns) % len(addresses)]}:{HTTP_PORT}"

    def note(self, passed: Mapping[str, bool]) -> None:
        """One round of checks."""
        contrary = (address for address, has_passed in passed.items() if has_passed != (address in self._healthy))
        counts = {address: self._contrary.get(address, 0) + 1 for address in contrary}
        self._healthy ^= {address for address, count in counts.items() if count == THRESHOLD}
        self._contrary = {address: count for address, count in counts.items() if count < THRESHOLD}

    async def run(self) -> None:
        while True:
            await asyncio.gather(self._check_all(), asyncio.sleep(INTERVAL_SECONDS))

    async def _check_all(self) -> None:
        with suppress(httpx.HTTPError):
            self._listed = await asyncio.to_thread(self._ready) or self._listed
        answers = await asyncio.gather(*map(_takes_connections, self._listed))
        self.note(dict.fromkeys(self._healthy, False) | dict(zip(self._listed, answers, strict=True)))


async def _takes_connections(address: str) -> bool:
    try:
        _, writer = await asyncio.wait_for(asyncio.open_connection(address, HTTP_PORT), TIMEOUT_SECONDS)
    except OSError:
        return False
    writer.close()
    return True
