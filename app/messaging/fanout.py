"""Keeps a process's in-memory cache current through the messages of a fanout exchange.

The order matters: bind the queue, load the source, and then apply the messages that have arrived meanwhile. A change is
published after it is stored, so it is loaded, received as a message, or both. ``apply`` must decide which state is
newer. Every new connection repeats these steps.

A connection can outlive its queue. During a network partition, each side deletes the queues of the other side's
connections without telling their consumers. The listener therefore checks regularly that its queue still exists.
"""

import logging
import math
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from kombu import Connection, Consumer, Exchange, Queue
from kombu.message import Message

from app.messaging.broker import open_connection
from app.topology import anonymous_queue

logger = logging.getLogger(__name__)

Load = Callable[[], None]
"""Replaces the cache with the source's current state. If it raises an exception, it is called again."""

Apply = Callable[[bytes], bool]
"""Applies one message. Returns False to request a reload, for example because the message is unreadable.

The cache may already contain this change or a newer one.
"""

_RETRY_SECONDS = 1.0
_POLL_SECONDS = 1.0
"""The longest time between loop iterations. Heartbeats need one about every second."""
_QUEUE_SECONDS = 5.0
"""The interval between checks that the queue still exists. Each check is one request to the broker."""


class FanoutListener:
    """Listens on its own thread and connection until ``stop`` is called.

    ``on_synced`` is called after the first load on each connection. ``on_lost`` is called when the connection is lost,
    and changes are then missed until the next ``on_synced``. The source is also reloaded every ``refresh_seconds``, in
    case a publisher died between storing and publishing a change.
    """

    def __init__(
        self,
        connection: Connection,
        exchange: str,
        *,
        load: Load,
        apply: Apply,
        on_synced: Callable[[], object] = lambda: None,
        on_lost: Callable[[], object] = lambda: None,
        refresh_seconds: float = 60,
    ) -> None:
        self._connection = connection
        self._exchange = exchange
        self._load = load
        self._apply = apply
        self._on_synced = on_synced
        self._on_lost = on_lost
        self._refresh_seconds = refresh_seconds
        self._stopping = threading.Event()
        self._last_beat = time.monotonic()
        self._load_at = 0.0
        self._last_error = ""
        self.is_synced = False
        """Whether the listener is connected and has loaded the source."""

    @property
    def silence_seconds(self) -> float:
        """The time since the last loop iteration. A few seconds are normal while the broker is unavailable.

        Time spent loading does not count, because the load function sets its own timeouts.
        """
        return max(0.0, time.monotonic() - self._last_beat)

    def start(self) -> None:
        threading.Thread(target=self._listen_with_reconnects, name=f"listens to {self._exchange}", daemon=True).start()

    def stop(self) -> None:
        """Ends the thread within about a second."""
        self._stopping.set()

    def _listen_with_reconnects(self) -> None:
        while not self._stopping.is_set():
            self._last_beat = time.monotonic()
            try:
                with open_connection(self._connection) as connection:
                    self._listen_until_stopped(connection)
            except Exception as error:
                # Retry after any error, including a temporarily missing permission.
                self._log_error_once(f"cannot listen to {self._exchange}", error)
            if self.is_synced:
                self.is_synced = False
                self._on_lost()
            self._stopping.wait(_RETRY_SECONDS)

    def _listen_until_stopped(self, connection: Connection) -> None:
        """Listens until stopped. Raises an exception if the connection fails or the queue is gone."""
        channel = connection.channel()
        exchange = Exchange(self._exchange, "fanout", no_declare=True)
        name = anonymous_queue(self._exchange)
        queue = Queue(name, exchange, durable=False, exclusive=True, auto_delete=True)(channel)
        queue.declare()
        consumer = Consumer(channel, [queue], no_ack=True, on_message=self._on_message, auto_declare=False)
        looked_at = time.monotonic()
        self._load_at = 0.0
        while not self._stopping.is_set():
            if time.monotonic() >= self._load_at:
                self._resynchronize()
            if self.is_synced:
                # Only the first call starts the consumer.
                consumer.consume()
            self._last_beat = time.monotonic()
            with suppress(TimeoutError):
                connection.drain_events(timeout=_POLL_SECONDS)
            connection.heartbeat_check()
            if time.monotonic() - looked_at > _QUEUE_SECONDS:
                queue.queue_declare(passive=True)
                looked_at = time.monotonic()

    def _resynchronize(self) -> None:
        self._last_beat = math.inf
        try:
            self._load()
        except Exception as error:
            self._log_error_once("cannot load", error)
            return
        finally:
            self._last_beat = time.monotonic()
        self._load_at = time.monotonic() + self._refresh_seconds
        self._last_error = ""
        if not self.is_synced:
            self.is_synced = True
            logger.info("synchronised with %s", self._exchange)
            self._on_synced()

    def _on_message(self, message: Message) -> None:
        body: Any = message.body
        try:
            is_applied = self._apply(body if isinstance(body, bytes) else str(body).encode())
        except Exception:
            logger.exception("a message of %s could not be applied", self._exchange)
            is_applied = False
        if not is_applied:
            self._load_at = 0.0

    def _log_error_once(self, message: str, error: Exception) -> None:
        """Logs an error only when it changes, because the operation is retried every second."""
        complaint = f"{message}: {error!r}"
        if complaint != self._last_error:
            logger.warning(complaint)
        self._last_error = complaint
