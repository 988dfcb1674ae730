"""Fails scans whose message was dead-lettered, so that no scan stays in progress forever.

The broker copies each dead letter of a scan into a separate queue. The originals are kept for operators.
"""

import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from kombu import Connection
from redis.exceptions import RedisError

from app import topology
from app.api.metrics import DEAD_LETTERS
from app.deadletters.message import DeadLetter
from app.messaging.broker import open_connection
from app.state.record import STEP_OF_QUEUE, FinishResult, Reason, step_name

logger = logging.getLogger(__name__)

_PREFETCH = 100
_RETRY_INTERVAL_SECONDS = 1.0
_RECONNECT_SECONDS = 4.0
HEARTBEAT_SECONDS = 15
"""After two missed heartbeats, the broker redelivers this process's messages. The interval exceeds the longest wait for
Redis, during which no heartbeats are sent."""

FailScan = Callable[[str, str, Reason], FinishResult]
"""Fails a scan unless another message is still advancing it. Raises ``redis.RedisError``."""


class DeadLetterConsumer:
    """Consumes the copies in its own thread. ``connection`` must not be shared."""

    def __init__(self, connection: Connection, fail_scan: FailScan) -> None:
        self._connection = connection
        self._fail_scan = fail_scan
        self._stopping = threading.Event()
        self._waiting: list[Any] = []
        """Unacknowledged messages to check again at ``_next_retry_at``."""
        self._next_retry_at = 0.0
        self._is_store_unavailable = False

    def start(self) -> None:
        threading.Thread(target=self._consume_with_reconnects, name="dead-letters", daemon=True).start()

    def stop(self) -> None:
        """Stops the thread within a second. Unacknowledged messages return to the broker."""
        self._stopping.set()

    def _consume_with_reconnects(self) -> None:
        while not self._stopping.is_set():
            try:
                with open_connection(self._connection) as connection:
                    self._consume_dead_letters(connection)
            except Exception as error:
                # For example, a permission or a queue does not exist yet.
                logger.warning("cannot consume dead letters, will retry: %r", error)
                self._stopping.wait(_RECONNECT_SECONDS)

    def _consume_dead_letters(self, connection: Connection) -> None:
        self._waiting.clear()
        channel = connection.channel()
        channel.auto_decode = False
        channel.basic_qos(0, _PREFETCH, False)
        channel.basic_consume(topology.DEAD_SCANS, callback=self.handle_message)
        while not self._stopping.is_set():
            with suppress(TimeoutError):
                connection.drain_events(timeout=_RETRY_INTERVAL_SECONDS)
            connection.heartbeat_check()
            self.retry_waiting()

    def retry_waiting(self) -> None:
        """Retries the waiting messages, once a second."""
        if self._waiting and time.monotonic() >= self._next_retry_at:
            waiting = self._waiting
            self._waiting = []
            self._is_store_unavailable = False
            for message in waiting:
                self.handle_message(message)

    def handle_message(self, message: Any) -> None:
        """Fails the scan of an ``amqp.Message``, and acknowledges the message unless it has to be retried."""
        letter = DeadLetter.read(topology.DEAD_SCANS, message)
        ending = self._fail_scan_of_letter(letter)
        if ending is FinishResult.BUSY:
            if not self._waiting:
                self._next_retry_at = time.monotonic() + _RETRY_INTERVAL_SECONDS
            self._waiting.append(message)
            return
        DEAD_LETTERS.labels(ending or "nameless").inc()
        message.channel.basic_ack(letter.delivery_tag)

    def _fail_scan_of_letter(self, letter: DeadLetter) -> FinishResult | None:
        """Fails the letter's scan. Returns None if the letter names no scan or no step.

        While Redis is unavailable, only one letter a second is tried. A timeout for each of a hundred letters would
        delay the heartbeats to the broker.
        """
        step = _find_step(letter)
        if step is None or letter.task_id is None:
            logger.warning("a dead letter names no scan")
            return None
        if self._is_store_unavailable:
            return FinishResult.BUSY
        reason = Reason.WAITED_TOO_LONG if letter.reason == "expired" else Reason.UNDELIVERABLE
        try:
            ending = self._fail_scan(letter.task_id, step, reason)
        except (RedisError, TimeoutError) as error:
            logger.debug("Redis is unavailable, will retry a dead letter: %r", error)
            self._is_store_unavailable = True
            return FinishResult.BUSY
        if ending is FinishResult.FAILED:
            logger.error(
                "scan %s has failed: its message for %s was dead-lettered: %s", letter.task_id, step, letter.reason
            )
        return ending


def _find_step(letter: DeadLetter) -> str | None:
    """Returns the letter's step, even if only a newer release has it, as during an update or after a rollback."""
    if letter.work_queue is not None:
        return STEP_OF_QUEUE.get(letter.work_queue)
    # Only the dead letters of steps are copied to this consumer, and a step's task is named like its queue.
    if letter.task is not None and letter.routing_key == topology.dead_letter_queue(letter.task):
        return step_name(letter.task)
    return None
