"""Publisher confirms for several messages at a time: https://www.rabbitmq.com/docs/confirms

The broker also confirms unroutable messages. All messages are therefore mandatory, so they are returned as failures.
"""

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from functools import partial
from queue import LifoQueue
from typing import NamedTuple

from amqp import Channel, Message, spec
from amqp.exceptions import AMQPError, MessageNacked, RecoverableConnectionError
from kombu import Connection
from kombu.exceptions import OperationalError

from app.messaging.amqp_io import batched_writes, receive_frames

CONFIRM_SECONDS = 10
"""The timeout for a confirm. An idle broker confirms in about 3 ms, and one with a disk alarm never does."""

FAILURES = (OperationalError, AMQPError, MessageNacked, OSError)
"""The exceptions of an unconfirmed publish. The message may still have arrived."""


class Publication(NamedTuple):
    exchange: str
    routing_key: str
    message: Message


class Confirm:
    """The outcome of a publication. One thread settles it, and another may wait for it."""

    def __init__(self, publication: Publication) -> None:
        self.publication = publication
        self._failure: Exception | None = None
        self._is_settled = False
        self._open = threading.Lock()
        self._open.acquire()

    def record_outcome(self, failure: Exception | None) -> None:
        """Records the outcome. Only the first call counts, because the broker confirms a message after returning it."""
        if not self._is_settled:
            self._is_settled = True
            self._failure = failure
            self._open.release()

    def wait(self) -> None:
        """Blocks until the broker has accepted the message, or raises the failure."""
        with self._open:
            if self._failure is not None:
                raise self._failure


class ConfirmChannel:
    """Puts a new channel into confirm mode. It is not thread-safe."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._connection = channel.connection
        self._last_number = 0
        self._unconfirmed: dict[int, Confirm] = {}
        self._channel.events["basic_ack"].add(partial(self._on_confirm, True))
        self._channel.events["basic_nack"].add(partial(self._on_confirm, False))
        self._channel.events["basic_return"].add(self._on_return)
        self._channel.confirm_select()

    def publish(self, batch: Sequence[Confirm]) -> None:
        """Publishes the batch, and settles each message when the broker responds.

        Raises one of ``FAILURES`` if a response is missing. The caller must then discard the connection.
        """
        with batched_writes(self._connection.sock) if len(batch) > 1 else nullcontext():
            for confirm in batch:
                self._send_message(confirm)
        deadline = time.monotonic() + CONFIRM_SECONDS
        while self._unconfirmed:
            receive_frames(self._connection, max(0.001, deadline - time.monotonic()))

    def _send_message(self, confirm: Confirm) -> None:
        exchange, routing_key, message = confirm.publication
        mandatory = True
        immediate = False
        try:
            # basic_publish would try to read from the socket before each message.
            arguments = (0, exchange, routing_key, mandatory, immediate)
            self._channel.send_method(spec.Basic.Publish, "Bssbb", arguments, message)
        except (OSError, RecoverableConnectionError):
            raise
        except Exception as fault:
            # The headers cannot be encoded. Nothing was written, so the rest of the batch can continue.
            confirm.record_outcome(fault)
        else:
            self._last_number += 1
            self._unconfirmed[self._last_number] = confirm

    def _on_confirm(self, is_taken: bool, number: int, is_multiple: bool) -> None:
        for tag in [tag for tag in self._unconfirmed if tag <= number] if is_multiple else [number]:
            if confirm := self._unconfirmed.pop(tag, None):
                confirm.record_outcome(None if is_taken else MessageNacked())

    def _on_return(self, failure: Exception, exchange: str, routing_key: str, _: Message) -> None:
        """Fails all unconfirmed messages with the same route, because a returned message has no sequence number."""
        for confirm in self._unconfirmed.values():
            if confirm.publication[:2] == (exchange, routing_key):
                confirm.record_outcome(failure)


class PublisherPool:
    """Shares a few connections among many threads. Messages published while all connections are busy form one batch.

    No message waits for a batch to fill, and the cost per message falls as the load rises. The thread of a batch's
    first message does all the I/O, because a TLS connection cannot be read and written by two threads at once.
    """

    def __init__(self, new_connection: Callable[[], Connection], connections: int) -> None:
        self._lock = threading.Lock()
        self._next_batch: list[Confirm] = []
        self._idle: LifoQueue[_Publisher] = LifoQueue()
        for _ in range(connections):
            self._idle.put(_Publisher(new_connection))

    def publish(self, publication: Publication) -> None:
        """Returns when the broker has confirmed it. Raises one of ``FAILURES``."""
        confirm = Confirm(publication)
        with self._lock:
            batch = self._next_batch
            batch.append(confirm)
        if batch[0] is confirm:
            publisher = self._idle.get()
            with self._lock:
                self._next_batch = []
            try:
                publisher.publish(batch)
            finally:
                self._idle.put(publisher)
        confirm.wait()


class _Publisher:
    """One connection, opened on demand."""

    def __init__(self, new_connection: Callable[[], Connection]) -> None:
        self._new_connection = new_connection
        self._connection: Connection | None = None
        self._channel: ConfirmChannel | None = None

    def publish(self, batch: Sequence[Confirm]) -> None:
        """Publishes the batch and settles every message, even if the connection fails."""
        try:
            if self._channel is None:
                self._connection = self._new_connection()
                self._channel = ConfirmChannel(self._connection.default_channel)
            self._channel.publish(batch)
        except Exception as failure:
            for confirm in batch:
                confirm.record_outcome(failure)
            self._channel = None
            if self._connection is not None:
                self._connection.collect()
