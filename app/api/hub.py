"""Changes of scans, passed on from Redis to the event streams of this process over one subscription."""

import asyncio
import logging
from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass

from redis.asyncio import Redis
from redis.asyncio.client import PubSub
from redis.exceptions import RedisError

from app.state.record import CHANGES_CHANNEL, FINAL, Status

logger = logging.getLogger(__name__)

_AGAIN_SECONDS = 1
_PING_SECONDS = 2
"""So often the subscriber sends a command. With Sentinels that moves its connection to a new primary."""
_UNANSWERED_PINGS = 5
"""After so many a connection is given up: a node that has died does not close it."""


class TooManyStreams(Exception):
    """This process has as many event streams as it may have."""


@dataclass(frozen=True, slots=True)
class Change:
    """One change of a scan; ``document`` is its status as JSON."""

    version: int
    is_final: bool
    document: str


SILENCE = Change(0, False, "")
"""Nothing has changed for a while. Proxies close what is silent for a minute."""

_SILENCE_SECONDS = 15
_SILENCES_AT_A_TIME = 100
"""Between so many the event loop does other things."""


class Watch:
    """One stream's changes, in their order, until the hub closes it. One reader may wait at a time."""

    __slots__ = ("_changes", "_is_closed", "_waiter", "task_id")

    def __init__(self, task_id: str) -> None:
        self.task_id = task_id
        # A queue of asyncio would take 3 kB more a stream.
        self._changes: list[Change] = []
        self._is_closed = False
        self._waiter: asyncio.Future[None] | None = None

    async def next(self) -> Change | None:
        """The next change; None when the hub has closed the watch."""
        while not self._changes and not self._is_closed:
            self._waiter = asyncio.get_running_loop().create_future()
            try:
                await self._waiter
            finally:
                self._waiter = None
        return None if self._is_closed else self._changes.pop(0)

    def put(self, change: Change) -> None:
        self._changes.append(change)
        self._wake()

    def close(self) -> None:
        self._is_closed = True
        self._wake()

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)


class Hub:
    """Knows which stream watches which scan. To be used from one event loop."""

    def __init__(self, redis: Redis, *, streams_max: int) -> None:
        self._redis = redis
        self._streams_max = streams_max
        self._watches: defaultdict[str, set[Watch]] = defaultdict(set)
        self._is_closed = False
        self.streams = 0

    def watch(self, task_id: str) -> Watch:
        """Changes from now on. Raises ``TooManyStreams``; to be given back with ``forget``."""
        if self.streams >= self._streams_max:
            raise TooManyStreams
        self.streams += 1
        watch = Watch(task_id)
        self._watches[task_id].add(watch)
        if self._is_closed:
            watch.close()
        return watch

    def forget(self, watch: Watch) -> None:
        self.streams -= 1
        watches = self._watches[watch.task_id]
        watches.discard(watch)
        if not watches:
            del self._watches[watch.task_id]

    def close(self) -> None:
        """Ends all streams: their clients come back, to another process."""
        self._is_closed = True
        self._close_all()

    async def run(self) -> None:
        """Listens for ever. Ends streams that may have missed a change: they come back and see the present state."""
        while True:
            try:
                async with self._redis.pubsub() as pubsub:
                    await pubsub.subscribe(CHANGES_CHANNEL)
                    unanswered = 0
                    while unanswered < _UNANSWERED_PINGS:
                        unanswered = 0 if await self._listen(pubsub) else unanswered + 1
                        await pubsub.ping()
                logger.warning("the subscription to changes has ended: Redis is silent")
            except (RedisError, OSError) as error:
                logger.warning("the subscription to changes has ended: %r", error)
            self._close_all()
            await asyncio.sleep(_AGAIN_SECONDS)

    async def _listen(self, pubsub: PubSub) -> bool:
        """Until the next ping; whether Redis has said anything."""
        has_heard = False
        with suppress(TimeoutError):
            async with asyncio.timeout(_PING_SECONDS):
                async for message in pubsub.listen():
                    has_heard = True
                    if message["type"] == "message":
                        self._pass_on(message["data"])
                    elif message["type"] == "subscribe":
                        # Of those that came before nobody knows what they have missed.
                        self._close_all()
        return has_heard

    async def break_silence(self) -> None:
        """Has every stream say something every now and then, for ever."""
        while True:
            await asyncio.sleep(_SILENCE_SECONDS)
            watches = [watch for watched in self._watches.values() for watch in watched]
            for position, watch in enumerate(watches):
                watch.put(SILENCE)
                if position % _SILENCES_AT_A_TIME == 0:
                    await asyncio.sleep(0)

    def _close_all(self) -> None:
        for watches in self._watches.values():
            for watch in watches:
                watch.close()

    def _pass_on(self, data: bytes) -> None:
        task, _, rest = data.partition(b" ")
        # Most are watched elsewhere, or by nobody.
        if watches := self._watches.get(task.decode()):
            version, status, document = rest.decode().split(" ", 2)
            change = Change(int(version), Status(status) in FINAL, document)
            for watch in watches:
                watch.put(change)
