"""Replays the dead letters of rewards and reward events every few minutes.

Dead letters of scan steps are left to an operator, because the client has already been told that the scan failed.
"""

import logging
import threading
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import compress

from prometheus_client import Counter, Gauge
from redis.exceptions import LockError, RedisError

from app import topology
from app.character.client import CharacterClient
from app.deadletters.broker import (
    BrokerUnavailable,
    Browse,
    NoSuchQueue,
    NotAllowed,
    QueueBrowser,
    connect_to_broker,
    copy_for_archive,
    copy_for_work_queue,
)
from app.deadletters.message import REPLAYS_RUN, DeadLetter
from app.messaging.confirms import Publication
from app.settings import RewardWorkerSettings
from app.state.connection import connect_redis

logger = logging.getLogger(__name__)

REPLAYED = Counter("deadletters_replayed_total", "Dead letters that were replayed.", ["queue"])
ARCHIVED = Counter("deadletters_archived_total", "Dead letters archived after their last replay.", ["queue"])
UNREADABLE = Gauge("deadletters_unreadable", "Unreadable dead letters that need an operator.", ["queue"])
STOPPED = Counter("deadletters_replay_stopped_total", "Replays that stopped early, by cause.", ["queue", "by"])

MAX_REPLAYS = 3
"""A message that is dead-lettered again after this many replays is archived."""

BACKLOG = 500
"""The replay pauses above this many ready messages. Consumers prefetch 100, so such a backlog means they are stuck."""

_BATCH = 10
"""Batches are small because the consumers' health is checked before each one."""

_QUEUE_SECONDS = 60.0
"""The time limit per queue. The next run handles the remaining messages."""

LOCK = "deadletters-replay"
"""The Redis lock that allows only one run at a time."""

_LOCK_SECONDS = 30
"""The lock is extended before each batch, which takes only seconds. A killed process delays the next run this long."""


class ReplayStopped(Exception):
    """The run must stop now. Its unacknowledged messages return to their queue."""


@dataclass
class Replay:
    """One replay run. ``go_on`` is called before each batch, and raises ``ReplayStopped`` to end the run."""

    browse: Browse
    character: CharacterClient
    go_on: Callable[[], None]
    clock: Callable[[], float] = time.monotonic
    id: str = field(default_factory=lambda: str(uuid.uuid4()))

    def replay_queue(self, queue: str) -> None:
        """Replays one work queue's dead letters, oldest first. Raises ``BrokerUnavailable`` or ``ReplayStopped``."""
        ends_at = self.clock() + _QUEUE_SECONDS
        unreadable = 0
        try:
            with self.browse(topology.dead_letter_queue(queue)) as browser:
                for batch in browser.pages(_BATCH):
                    self.go_on()
                    if self.clock() > ends_at:
                        return _record_stop(queue, "time", "the time limit for this run is reached")
                    if missing := self._find_blocking_reason(browser, queue):
                        return _record_stop(queue, "health", missing)
                    readable = [letter for letter in batch if letter.is_readable]
                    unreadable += len(batch) - len(readable)
                    # Skip messages that this run has already replayed and that have failed again.
                    self._move_dead_letters(
                        browser, queue, [letter for letter in readable if letter.headers.get(REPLAYS_RUN) != self.id]
                    )
                UNREADABLE.labels(queue).set(unreadable)
        except NoSuchQueue as error:
            _record_stop(queue, "health", f"the queue {error} does not exist")
        except NotAllowed as error:
            _record_stop(queue, "permission", str(error))

    def _find_blocking_reason(self, browser: QueueBrowser, queue: str) -> str | None:
        """Returns why the queue's messages cannot be processed now, or None. An outage must not use up replays."""
        ready, consumers = browser.publisher.count(queue)
        if not consumers:
            return f"{queue} has no consumers"
        if ready > BACKLOG:
            return f"{ready} messages wait in {queue}"
        if queue == topology.REWARD_TASK.queue and not self.character.is_serving():
            return "Character is unavailable"
        return None

    def _move_dead_letters(self, browser: QueueBrowser, queue: str, letters: list[DeadLetter]) -> None:
        taken = browser.move([(letter, self._build_publication(letter, queue)) for letter in letters])
        moved = list(compress(letters, taken))
        archived = sum(letter.replays >= MAX_REPLAYS for letter in moved)
        ARCHIVED.labels(queue).inc(archived)
        REPLAYED.labels(queue).inc(len(moved) - archived)
        logger.info("%s: %d letters replayed, %d archived", queue, len(moved) - archived, archived)
        if len(moved) < len(letters):
            raise BrokerUnavailable(f"a full queue rejected {len(letters) - len(moved)} of {len(letters)} messages")

    def _build_publication(self, letter: DeadLetter, queue: str) -> Publication:
        if letter.replays >= MAX_REPLAYS:
            return copy_for_archive(letter)
        return copy_for_work_queue(letter, queue, replay=self.id)


def _record_stop(queue: str, cause: str, complaint: str) -> None:
    logger.warning("postponed the replay of dead letters of %s: %s", queue, complaint)
    STOPPED.labels(queue, cause).inc()


class Replayer:
    """Holds the connections that the runs of one worker share. A run stops once ``going_down`` is set."""

    def __init__(self, settings: RewardWorkerSettings, going_down: threading.Event) -> None:
        self._settings = settings
        self._going_down = going_down
        self._redis = connect_redis(settings, connections=1)
        self._character = CharacterClient(
            settings.character_host, settings.character_port, timeout_seconds=settings.character_timeout_seconds
        )

    def run(self) -> None:
        """Replays all queues, unless another run holds the lock.

        If the broker or Redis is unavailable, the run ends and the next scheduled run takes over.
        """
        lock = self._redis.lock(LOCK, timeout=_LOCK_SECONDS, blocking=False)

        def extend_lock_or_stop() -> None:
            if self._going_down.is_set():
                raise ReplayStopped("the worker is shutting down")
            lock.extend(_LOCK_SECONDS, replace_ttl=True)

        try:
            with lock, connect_to_broker(self._settings) as browse:
                run = Replay(browse, self._character, extend_lock_or_stop)
                for queue in topology.REPLAYED_QUEUES:
                    run.replay_queue(queue)
        except (BrokerUnavailable, NotAllowed, ReplayStopped, LockError, RedisError) as reason:
            logger.warning("the replay of dead letters stopped early: %s", reason)
