"""Reads dead letters without removing them.

`eco2 dead-letters` and a CeleryApp's launcher share this file. It must run on Python 3.9, and import only py-amqp.
"""

from __future__ import annotations

import socket
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import amqp

_SILENCE_SECONDS = 3.0
"""If no message arrives for this long, the reader checks whether the queue still has any."""
_MAX_SILENCES = 20
_IDLE_SECONDS = 3.0
"""How long to wait for other readers. The broker needs a moment to take back the messages of a closed channel."""
_POLL_SECONDS = 0.05
_REQUEUE_POLL_SECONDS = 0.005
_SMALL_BYTES = 4 * 2**20
"""The amount that may be downloaded ahead of need."""
_HEADER_BYTES = 1000
"""The assumed size of a message without its body."""
_GROWTH = 8
_MAX_PREFETCH = 2000

Count = Callable[[str], tuple[int, int]]
"""Returns a queue's numbers of ready messages and consumers."""


@dataclass
class _Source:
    name: str
    unread: int
    credit: int = 0
    """The number of messages that can still be delivered before another consumer is needed."""
    received: int = 0
    received_bytes: int = 0
    arrived: deque[Any] = field(default_factory=deque)

    @property
    def next_prefetch(self) -> int:
        """Starts with one message, because nothing else tells how large the messages are."""
        if not self.received:
            return 1
        affordable = max(_SMALL_BYTES, self.received_bytes // 2) * self.received // self.received_bytes
        return max(1, min(affordable, _GROWTH * self.received, self.unread, _MAX_PREFETCH))


@dataclass
class _Consumer:
    queue: str
    tag: str
    held: int = 0
    """The number of messages that this consumer has received and not acknowledged."""


class Reader:
    """Reads the ready messages of some queues once. It counts them first, so it skips a retry that fails again.

    Never publish on ``connection``. During an alarm, the broker would stop reading it and miss that it has closed, and
    the messages would stay hidden until the alarm ends.

    The reader adds consumers as it goes, because basic.get slows down with each unacknowledged message.
    """

    def __init__(self, connection: Any, queues: Iterable[str], count: Count) -> None:
        self.gaps: list[str] = []
        """The reasons why some messages could not be read, as sentences."""
        self._connection = connection
        self._count = count
        self._sources = {queue: _Source(queue, self._count_when_idle(queue)) for queue in queues}
        self._consumers: dict[Any, _Consumer] = {}
        """The consumer of each channel, in the order of reading."""
        self._is_closing = False

    @property
    def unread(self) -> int:
        return sum(source.unread for source in self._sources.values())

    def is_rest_large(self) -> bool:
        """Estimates the size of the unread messages from those that have been read."""
        received = sum(source.received for source in self._sources.values())
        received_bytes = sum(source.received_bytes for source in self._sources.values())
        return self.unread * received_bytes > _SMALL_BYTES * received

    def __iter__(self) -> Iterator[tuple[str, Any]]:
        """Yields each queue's name with each of its ``amqp.Message`` objects, whose bodies are bytes."""
        for source in self._sources.values():
            while source.unread and (message := self._receive(source)) is not None:
                yield source.name, message

    def delete(self, queue: str, channel: Any, delivery_tag: int) -> None:
        channel.basic_ack(delivery_tag)
        self._sources[queue].credit += 1
        self._consumers[channel].held -= 1

    def close(self) -> None:
        """Returns all messages that were not deleted to their queues.

        They keep their order, unless a queue has another consumer or the broker stalls for ``_IDLE_SECONDS``.
        """
        self._is_closing = True
        # A channel holds back acknowledgements while a quorum queue is busy. Cancelling sends them.
        for channel, consumer in self._consumers.items():
            channel.basic_cancel(consumer.tag)
        holders: dict[str, deque[Any]] = {queue: deque() for queue in self._sources}
        for channel, consumer in self._consumers.items():
            if consumer.held:
                holders[consumer.queue].append(channel)
            else:
                channel.close()
        _close_in_order(holders)

    def _count_when_idle(self, queue: str) -> int:
        deadline = time.monotonic() + _IDLE_SECONDS
        ready, consumers = self._count(queue)
        while consumers and time.monotonic() < deadline:
            time.sleep(_POLL_SECONDS)
            ready, consumers = self._count(queue)
        if consumers:
            self.gaps.append(f"another client is reading {queue}. The messages that it holds are skipped.")
        return ready

    def _receive(self, source: _Source) -> Any:
        if source.credit <= 0:
            self._add_consumer(source)
        if not self._wait_while_queue_has_messages(source):
            self.gaps.append(
                f"{source.unread} of the messages in {source.name} did not arrive. They may have expired, or gone to "
                "another client."
            )
            source.unread = 0
            return None
        message = source.arrived.popleft()
        # py-amqp returns an empty body as a str.
        message.body = bytes(message.body or b"")
        source.credit -= 1
        source.unread -= 1
        source.received += 1
        source.received_bytes += len(message.body) + _HEADER_BYTES
        return message

    def _wait_while_queue_has_messages(self, source: _Source) -> bool:
        """Returns whether a message has arrived. Silence alone can also mean that the broker is slow."""
        for _ in range(_MAX_SILENCES):
            if self._wait_for_message(source):
                return True
            if not self._count(source.name)[0]:
                # The last messages may be on their way.
                return self._wait_for_message(source)
        return False

    def _wait_for_message(self, source: _Source) -> bool:
        # In Python 3.9, socket.timeout is no TimeoutError.
        with suppress(socket.timeout):
            while not source.arrived:
                self._connection.drain_events(timeout=_SILENCE_SECONDS)
        return bool(source.arrived)

    def _add_consumer(self, source: _Source) -> None:
        """Opens a channel for it, because the consumers of one channel return their messages in no defined order."""

        def keep(message: Any) -> None:
            self._consumers[channel].held += 1
            if not self._is_closing:
                source.arrived.append(message)

        prefetch = source.next_prefetch
        channel = self._connection.channel()
        channel.auto_decode = False
        channel.basic_qos(0, prefetch, False)
        self._consumers[channel] = _Consumer(source.name, channel.basic_consume(source.name, callback=keep))
        source.credit += prefetch


def _close_in_order(holders: dict[str, deque[Any]]) -> None:
    """Closes each queue's channels one at a time, and waits until the queue has requeued each channel's messages.

    The broker confirms a close before it requeues them. The queues take turns, so that their waits overlap.
    """
    unordered: set[str] = set()
    while any(holders.values()):
        for channels in filter(None, holders.values()):
            channels.popleft().close()
        deadline = time.monotonic() + _IDLE_SECONDS
        for queue, channels in holders.items():
            if channels and queue not in unordered and not _wait_until_requeued(queue, channels, deadline):
                unordered.add(queue)


def _wait_until_requeued(queue: str, open_channels: deque[Any], deadline: float) -> bool:
    """A quorum queue counts a cancelled consumer until it has requeued that consumer's messages."""
    while open_channels[0].queue_declare(queue, passive=True).consumer_count > len(open_channels):
        if time.monotonic() > deadline:
            return False
        time.sleep(_REQUEUE_POLL_SECONDS)
    return True


class Blocked(Exception):
    def __init__(self) -> None:
        super().__init__("A memory or disk alarm blocks all publishers. No message is lost. Run `eco2 doctor`.")


def require_unblocked(connection: Any, exchange: str, routing_key: str) -> None:
    """Raises ``Blocked`` during an alarm, and makes the connection raise it if one begins later.

    The broker reports an alarm only to a client that has published, and it delivers that message when the alarm ends.
    This function therefore publishes in a transaction that it never commits.
    """

    def raise_blocked(_reason: str) -> None:
        raise Blocked

    channel = connection.channel()
    channel.connection.on_blocked = raise_blocked
    channel.tx_select()
    # kombu's basic_publish would wait for a confirm, which a transaction does not have.
    channel.send_method(amqp.spec.Basic.Publish, "Bssbb", (0, exchange, routing_key, False, False), amqp.Message(b"?"))
    channel.tx_rollback()
    channel.close()
