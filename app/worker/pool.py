"""The worker's thread pool, which also batches acknowledgements."""

import logging
import os
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import groupby
from operator import attrgetter
from typing import Any

from billiard.einfo import ExceptionInfo
from celery.concurrency.thread import TaskPool
from kombu.asynchronous.hub import Hub
from kombu.message import Message

from app.messaging.amqp_io import batched_writes
from app.worker.returns import resend_redelivered

logger = logging.getLogger(__name__)

ACK_DELAY_SECONDS = 0.2
"""The longest time that an acknowledgement waits for others. A quorum queue writes to disk for each separate one."""

_LAST_ACKS_SECONDS = 0.5
"""RabbitMQ drops acknowledgements that it has not yet passed to a quorum queue when their channel closes."""


class DrainingPool(TaskPool):
    """A thread pool that keeps the worker's event loop running during shutdown, until the last task ends.

    The loop sends acknowledgements and heartbeats. Celery's own pool only waits, so its acknowledgements are sent just
    as the connection closes, and most are lost.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.state_lock = threading.Lock()
        """Guards Celery's sets of running requests, over which the consumer iterates when it loses its connection."""
        self._hub: Hub = None
        self._running: dict[Future[Any], Mapping[str, Any]] = {}
        """The request of each task that is running or waiting for a thread."""
        self._done: deque[Message] = deque()
        self._has_timer = False
        self._is_stopping = False

    def register_with_event_loop(self, loop: Hub) -> None:
        """Celery calls this for each new connection, and may have cancelled the previous connection's timers."""
        super().register_with_event_loop(loop)
        self._hub = loop
        self._has_timer = False

    def on_apply(self, target: Callable[..., object], args: Any, kwargs: Any, **options: Any) -> None:
        """Runs a task in a thread. During shutdown it does nothing, and the message returns to its queue."""
        if not self._is_stopping:
            running = self.executor.submit(self._run, partial(target, *args, **kwargs), **options)
            _task_name, _task_id, request, *_ = args
            self._running[running] = request
            running.add_done_callback(self._running.pop)

    def list_requests(self) -> list[Mapping[str, Any]]:
        """Returns the requests of the tasks that are running or waiting. Any thread may call it."""
        return list(self._running.values())

    def _run(
        self, trace: Callable[[], object], *, accept_callback: Any, callback: Any, error_callback: Any, **_: Any
    ) -> None:
        try:
            with self.state_lock:
                if self._is_stopping:
                    return
                accept_callback(os.getpid(), time.monotonic())
            result = trace()
            with self.state_lock:
                callback(result)
        except BaseException:
            # Celery's thread pool drops this error, so the worker would hold the message until it exits.
            with self.state_lock:
                error_callback(ExceptionInfo())

    def acknowledge(self, message: Message) -> None:
        """Queues an acknowledgement from any thread. Sends it at once if the prefetch window is more than half full."""
        self._done.append(message)
        if self._is_stopping or 2 * (len(self._running) + len(self._done)) > self.limit:
            self._hub.call_soon(self._send_acknowledgements)
        elif not self._has_timer:
            self._has_timer = True
            self._hub.call_soon(self._hub.call_later, ACK_DELAY_SECONDS, self._on_timer)

    def _on_timer(self) -> None:
        self._has_timer = False
        self._send_acknowledgements()

    def _send_acknowledgements(self) -> None:
        """Sends the queued acknowledgements. It skips those of a lost connection, whose messages are redelivered."""
        done = [self._done.popleft() for _ in range(len(self._done))]
        for connection, messages in groupby(done, attrgetter("channel.connection")):
            if connection is None or not connection.connected:
                continue
            try:
                with batched_writes(connection.sock):
                    for message in messages:
                        message.ack()
            except OSError:
                # Let the loop see the closed socket and reconnect. Raising here could interrupt its cleanup.
                with suppress(OSError):
                    connection.sock.shutdown(socket.SHUT_RDWR)

    def on_stop(self) -> None:
        with self.state_lock:
            self._is_stopping = True
        # Cancel tasks that have not started. Their messages are unacknowledged, so another worker gets them.
        self.executor.shutdown(wait=False, cancel_futures=True)
        try:
            self._send_acknowledgements()
            with ThreadPoolExecutor(1) as finisher:
                self._run_loop_until(finisher.submit(self._finish_messages))
        except Exception as error:
            logger.warning("the last acknowledgements may be lost: %r", error)
        super().on_stop()

    def _finish_messages(self) -> None:
        resend_redelivered()
        self.executor.shutdown()
        # These are the messages of tasks that have given up on a publish meanwhile.
        resend_redelivered()

    def _run_loop_until(self, finished: Future[None]) -> None:
        finished.add_done_callback(lambda _: self._hub and self._hub.call_soon(lambda: None))  # Wake the loop.
        deadline: float | None = None
        while self._hub is not None and (deadline is None or time.monotonic() < deadline):
            if deadline is None and finished.done():
                deadline = time.monotonic() + _LAST_ACKS_SECONDS
                # Wake the loop when the time is up.
                self._hub.call_later(_LAST_ACKS_SECONDS, lambda: None)
            self._hub.run_once()
        finished.result()
