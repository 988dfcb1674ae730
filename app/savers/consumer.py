"""Consumes a queue of events in batches: gathers them, saves them together, and settles them with the broker.

What must hold, whatever happens in between:

- A message is acknowledged only when what it says is saved. Saving must therefore bear repetition.
- A message that cannot be read, or whose data the store refuses, is dead-lettered by the broker, alone and at once.
- While the store is away nothing is settled and nothing is lost: the batch waits, and tries again. The broker hears
  heartbeats throughout. After 30 minutes it takes the messages back and delivers them again.
"""

import logging
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from amqp.exceptions import AMQPError
from kombu import Connection
from kombu.exceptions import OperationalError

from app.events import RewardGranted, UnreadableEvent, read_event
from app.events.batch import REJECTED, Outage, Save, save_what_can_be
from app.runtime.health import ConsumerHealth

logger = logging.getLogger(__name__)

_FAILURES = (AMQPError, OperationalError, OSError)
_LOOK_SECONDS = 0.5
"""So long the loop listens at a time, and so late it may notice that it is to end."""
_SAVING_LOOK_SECONDS = 0.005
"""So late it may notice that a batch is saved, with as many messages in hand as it may have: 20 ms would bound a saver
to 50 rows in that time."""
_FIRST_WAIT_SECONDS = 0.5
_LONGEST_WAIT_SECONDS = 4.0
_LAST_ACKS_SECONDS = 0.5
"""RabbitMQ drops acknowledgements that it has not yet passed to a quorum queue when their channel closes."""


@dataclass(frozen=True)
class _Held:
    """A message in hand: its delivery tag, its event, and when it came (monotonic seconds)."""

    tag: int
    event: RewardGranted
    came: float


class BatchConsumer:
    """Consumes ``queue`` in the thread that calls ``run``. ``connection`` is its alone.

    A batch is full with ``size`` messages, and due ``seconds`` after its first one.
    """

    def __init__(
        self, connection: Connection, queue: str, save: Save, *, health: ConsumerHealth, size: int, seconds: float
    ) -> None:
        self._connection = connection
        self._queue = queue
        self._save = save
        self._health = health
        self._size = size
        self._seconds = seconds
        self._held: list[_Held] = []
        self._stopping = threading.Event()
        self._saver = ThreadPoolExecutor(1, thread_name_prefix="saver")

    def stop(self) -> None:
        """What is in hand is still saved; may be called by a signal handler."""
        self._stopping.set()

    def run(self) -> None:
        """Until ``stop``; a broker that is away is waited for."""
        wait = _FIRST_WAIT_SECONDS
        while not self._stopping.is_set():
            self._health.connecting()
            try:
                with self._connection.clone() as connection:
                    connection.connect()
                    self._consume(connection)
            except _FAILURES as failure:
                # What was in hand is delivered again. For example a right or a queue may not be there yet.
                logger.warning("%s is not consumed: %r", self._queue, failure)
                wait = _FIRST_WAIT_SECONDS if self._health.is_ready else min(wait * 2, _LONGEST_WAIT_SECONDS)
                self._stopping.wait(wait)
        self._health.going_down()
        self._saver.shutdown(cancel_futures=True)

    def _consume(self, connection: Connection) -> None:
        self._held = []
        channel = connection.channel()
        # Bodies are taken as they come: whatever a header claims, nothing is decoded or unpacked before it is checked.
        channel.auto_decode = False
        # The next batch gathers while this one is saved.
        channel.basic_qos(0, 2 * self._size, False)
        consumer_tag = channel.basic_consume(self._queue, callback=lambda message: self._take(channel, message))
        self._health.consuming()
        while not self._stopping.is_set():
            if (due_in := self._due_in()) > 0:
                self._listen(connection, min(due_in, _LOOK_SECONDS))
            else:
                self._save_batch(connection, channel)
        self._health.going_down()
        channel.basic_cancel(consumer_tag)
        while self._held and self._save_batch(connection, channel):
            pass
        time.sleep(_LAST_ACKS_SECONDS)

    def _due_in(self) -> float:
        """Seconds until a batch is to be saved if no message comes."""
        if len(self._held) >= self._size:
            return 0.0
        return self._held[0].came + self._seconds - time.monotonic() if self._held else self._seconds

    def _listen(self, connection: Connection, seconds: float) -> None:
        with suppress(TimeoutError):
            # 0 would mean to wait for ever.
            connection.drain_events(timeout=max(seconds, 0.001))
        connection.heartbeat_check()
        self._health.beat()

    def _take(self, channel: Any, message: Any) -> None:
        """A message has been delivered."""
        tag = message.delivery_info["delivery_tag"]
        try:
            event = read_event(message.body, message.properties.get("content_type"), RewardGranted)
        except UnreadableEvent as error:
            REJECTED.labels(self._queue, error.reason).inc()
            self._reject(channel, tag, str(error))
        else:
            self._held.append(_Held(tag, event, time.monotonic()))

    def _save_batch(self, connection: Connection, channel: Any) -> bool:
        """Saves and settles the oldest messages, and listens meanwhile. It waits for a store that is away.

        False if the process goes down before they could be saved.
        """
        batch, wait = self._held[: self._size], _FIRST_WAIT_SECONDS
        while True:
            saving = self._saver.submit(save_what_can_be, self._queue, self._save, [held.event for held in batch])
            while not saving.done():
                self._listen(connection, _SAVING_LOOK_SECONDS)
            try:
                refused = saving.result()
                break
            except Outage as outage:
                if wait == _FIRST_WAIT_SECONDS:
                    logger.warning("%d messages of %s wait: %s", len(batch), self._queue, outage)
            end = time.monotonic() + random.uniform(wait / 2, wait)
            while (left := end - time.monotonic()) > 0 and not self._stopping.is_set():
                self._listen(connection, min(left, _LOOK_SECONDS))
            if self._stopping.is_set():
                return False
            wait = min(wait * 2, _LONGEST_WAIT_SECONDS)
        self._settle(channel, batch, refused)
        return True

    def _settle(self, channel: Any, batch: list[_Held], refused: dict[int, str]) -> None:
        for position, why in refused.items():
            self._reject(channel, batch[position].tag, why)
        if saved := [held for position, held in enumerate(batch) if position not in refused]:
            # Nothing older is in hand.
            channel.basic_ack(saved[-1].tag, multiple=True)
        self._held = self._held[len(batch) :]

    def _reject(self, channel: Any, tag: int, why: str) -> None:
        logger.error("dead-letters a message of %s: %s", self._queue, why)
        channel.basic_reject(tag, requeue=False)
