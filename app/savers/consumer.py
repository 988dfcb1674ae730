"""Consumes a queue of events in batches: collects them, saves them together, and then acknowledges them.

It maintains these invariants:

- A message is acknowledged only after its event is saved. Saving must therefore be idempotent.
- An unreadable or rejected message is dead-lettered immediately, without affecting the rest of its batch.
- While the store is unavailable, the batch stays unacknowledged and is retried, and heartbeats continue. After 30
  minutes, the broker takes the messages back and redelivers them.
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
from app.events.batch import REJECTED, Outage, Save, save_valid_events
from app.runtime.health import ConsumerHealth

logger = logging.getLogger(__name__)

_FAILURES = (AMQPError, OperationalError, OSError)
_POLL_SECONDS = 0.5
"""The read timeout, and therefore the longest delay in noticing a shutdown."""
_SAVING_POLL_SECONDS = 0.005
"""The read timeout while a batch is being saved.

With a full prefetch window, no delivery ends the wait early. A timeout of 20 ms would therefore limit a saver to 50
rows per 20 ms.
"""
_FIRST_WAIT_SECONDS = 0.5
_LONGEST_WAIT_SECONDS = 4.0
_LAST_ACKS_SECONDS = 0.5
"""RabbitMQ drops acknowledgements that it has not yet passed to a quorum queue when their channel closes."""


@dataclass(frozen=True)
class _UnackedMessage:
    """An unacknowledged message: its delivery tag, its event, and its arrival time in monotonic seconds."""

    tag: int
    event: RewardGranted
    came: float


class BatchConsumer:
    """Consumes ``queue`` in the thread that calls ``run``. It needs exclusive use of ``connection``.

    A batch is saved when it has ``size`` messages, or ``seconds`` after its first message.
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
        self._held: list[_UnackedMessage] = []
        self._stopping = threading.Event()
        self._saver = ThreadPoolExecutor(1, thread_name_prefix="saver")

    def stop(self) -> None:
        """Stops the consumer after it has saved the messages that it holds. Safe to call from a signal handler."""
        self._stopping.set()

    def run(self) -> None:
        """Consumes until ``stop`` is called. Reconnects while the broker is unavailable."""
        wait = _FIRST_WAIT_SECONDS
        while not self._stopping.is_set():
            self._health.connecting()
            try:
                with self._connection.clone() as connection:
                    connection.connect()
                    self._consume_batches(connection)
            except _FAILURES as failure:
                # The broker redelivers the held messages. A permission or the queue may not exist yet.
                logger.warning("cannot consume from %s: %r", self._queue, failure)
                wait = _FIRST_WAIT_SECONDS if self._health.is_ready else min(wait * 2, _LONGEST_WAIT_SECONDS)
                self._stopping.wait(wait)
        self._health.going_down()
        self._saver.shutdown(cancel_futures=True)

    def _consume_batches(self, connection: Connection) -> None:
        self._held = []
        channel = connection.channel()
        # Keep bodies as raw bytes, so that no header can trigger decoding or decompression before validation.
        channel.auto_decode = False
        # Prefetch the next batch while the current one is saved.
        channel.basic_qos(0, 2 * self._size, False)
        consumer_tag = channel.basic_consume(self._queue, callback=lambda message: self._add_to_batch(channel, message))
        self._health.consuming()
        while not self._stopping.is_set():
            if (due_in := self._seconds_until_due()) > 0:
                self._wait_for_messages(connection, min(due_in, _POLL_SECONDS))
            else:
                self._save_batch(connection, channel)
        self._health.going_down()
        channel.basic_cancel(consumer_tag)
        while self._held and self._save_batch(connection, channel):
            pass
        time.sleep(_LAST_ACKS_SECONDS)

    def _seconds_until_due(self) -> float:
        """Returns the seconds until the current batch is due, if no further message arrives."""
        if len(self._held) >= self._size:
            return 0.0
        return self._held[0].came + self._seconds - time.monotonic() if self._held else self._seconds

    def _wait_for_messages(self, connection: Connection, seconds: float) -> None:
        with suppress(TimeoutError):
            # A timeout of 0 would wait forever.
            connection.drain_events(timeout=max(seconds, 0.001))
        connection.heartbeat_check()
        self._health.beat()

    def _add_to_batch(self, channel: Any, message: Any) -> None:
        """Adds a delivered message to the batch, or rejects it if it is unreadable."""
        tag = message.delivery_info["delivery_tag"]
        try:
            event = read_event(message.body, message.properties.get("content_type"), RewardGranted)
        except UnreadableEvent as error:
            REJECTED.labels(self._queue, error.reason).inc()
            self._reject_message(channel, tag, str(error))
        else:
            self._held.append(_UnackedMessage(tag, event, time.monotonic()))

    def _save_batch(self, connection: Connection, channel: Any) -> bool:
        """Saves and acknowledges the oldest batch while serving the connection. Retries while the store is unavailable.

        Returns False if the process shuts down before the batch is saved.
        """
        batch = self._held[: self._size]
        wait = _FIRST_WAIT_SECONDS
        while True:
            saving = self._saver.submit(save_valid_events, self._queue, self._save, [held.event for held in batch])
            while not saving.done():
                self._wait_for_messages(connection, _SAVING_POLL_SECONDS)
            try:
                refused = saving.result()
                break
            except Outage as outage:
                if wait == _FIRST_WAIT_SECONDS:
                    logger.warning("cannot save %d messages of %s, will retry: %s", len(batch), self._queue, outage)
            deadline = time.monotonic() + random.uniform(wait / 2, wait)
            while (left := deadline - time.monotonic()) > 0 and not self._stopping.is_set():
                self._wait_for_messages(connection, min(left, _POLL_SECONDS))
            if self._stopping.is_set():
                return False
            wait = min(wait * 2, _LONGEST_WAIT_SECONDS)
        self._ack_or_reject(channel, batch, refused)
        return True

    def _ack_or_reject(self, channel: Any, batch: list[_UnackedMessage], refused: dict[int, str]) -> None:
        for position, reason in refused.items():
            self._reject_message(channel, batch[position].tag, reason)
        if saved := [held for position, held in enumerate(batch) if position not in refused]:
            # A cumulative acknowledgement is safe, because no older message is outstanding.
            channel.basic_ack(saved[-1].tag, multiple=True)
        self._held = self._held[len(batch) :]

    def _reject_message(self, channel: Any, tag: int, reason: str) -> None:
        logger.error("dead-lettering a message of %s: %s", self._queue, reason)
        channel.basic_reject(tag, requeue=False)
