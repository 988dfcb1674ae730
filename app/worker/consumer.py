"""Celery's consumer, with health checks and safe handling of malformed messages."""

import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from amqp.exceptions import RecoverableConnectionError
from celery.app import trace
from celery.worker.consumer import Consumer
from kombu.connection import Connection
from kombu.message import Message

from app.messaging.amqp_io import receive_frames
from app.worker.returns import REDELIVERED
from app.worker.subscriptions import Subscriptions
from app.worker.telemetry import REJECTED

logger = logging.getLogger(__name__)

_BEAT_SECONDS = 2.0
_RECONNECT_SECONDS = 4


class ReportingConsumer(Consumer):
    """Reports to the worker's health checks, and dead-letters malformed messages.

    Celery's own consumer acknowledges a body that it cannot decode, and exits if a required header is missing.
    """

    def update_strategies(self) -> None:
        """Prepares Celery's strategy and tracer, but only for this worker's tasks."""
        for task in self.controller.own_tasks:
            self.strategies[task.name] = task.start_strategy(self.app, self)
            # Look the function up now, because Sentry may have wrapped it after this module was imported.
            task.__trace__ = trace.build_tracer(task.name, task, self.app.loader, self.hostname, app=self.app)

    def loop_args(self) -> Any:
        """Replaces Celery's task consumer, just before the loop of a new connection starts it."""
        self.task_consumer = Subscriptions(
            self.app,
            self.connection,
            threads=self.pool.limit,
            health=self.controller.health,
            on_decode_error=self.on_decode_error,
        )
        return super().loop_args()

    def call_soon_ack(self, settle: Any, *args: Any) -> None:
        """Batches acknowledgements. ``settle`` is the message's method that acknowledges or rejects it."""
        message = settle.__self__
        if settle == message.ack_log_error:
            self.pool.acknowledge(message)
        else:
            super().call_soon_ack(settle, *args)

    def on_close(self) -> None:
        with self.pool.state_lock:
            super().on_close()

    def cancel_active_requests(self) -> None:
        """Lets running tasks finish after SIGQUIT too, because a thread cannot be stopped."""

    def create_task_handler(self, *args: Any, **kwargs: Any) -> Callable[[Message], None]:
        handle = super().create_task_handler(*args, **kwargs)
        broker_errors = self.connection_errors + self.channel_errors

        def handle_or_reject(message: Message) -> None:
            try:
                handle(message)
            except broker_errors:
                raise
            except Exception as error:
                self.on_decode_error(message, error)

        return handle_or_reject

    def on_decode_error(self, message: Message, exc: Exception) -> None:
        self._reject_message(message, f"it cannot be read: {exc!r}")

    def on_unknown_message(self, body: Any, message: Message) -> None:
        self._reject_message(message, "it is not a task message")

    def on_invalid_task(self, body: Any, message: Message, exc: Exception) -> None:
        self._reject_message(message, f"it is not a valid task: {exc!r}")

    on_unknown_task = on_invalid_task

    def _reject_message(self, message: Message, reason: str) -> None:
        logger.error("dead-lettering a message of %s: %s", message.delivery_info.get("routing_key"), reason)
        if not message.acknowledged:
            REJECTED.inc()
            message.reject_log_error(logger, self.connection_errors)

    def ensure_connected(self, conn: Connection) -> Connection:
        self.controller.health.connecting()
        REDELIVERED.clear()  # The broker has taken back the previous connection's messages.
        # Celery would wait up to 30 s between two attempts.
        conn.ensure_connection = partial(conn.ensure_connection, interval_max=_RECONNECT_SECONDS)
        return super().ensure_connected(conn)

    def on_ready(self) -> None:
        super().on_ready()
        self.controller.health.consuming()

    def register_with_event_loop(self, hub: Any) -> None:
        super().register_with_event_loop(hub)
        # Celery removes the loop's timers when it loses the connection.
        hub.call_repeatedly(_BEAT_SECONDS, self.controller.health.beat)
        # Replace kombu's reader, which handles only one message per loop iteration.
        connection = self.connection.connection
        hub.add_reader(connection.sock, _read_pending_frames, connection)
        hub.call_repeatedly(_RECONNECT_SECONDS, self._consume_missing_queues, connection)

    def _consume_missing_queues(self, connection: Any) -> None:
        if not self.task_consumer.missing:
            return
        try:
            self.task_consumer.consume()
            _read_pending_frames(connection)  # With TLS, the first deliveries may have left the socket already.
        except self.channel_errors as error:
            # The loop would only log this error, although it may have ended another queue's subscription.
            raise RecoverableConnectionError(str(error)) from error


def _read_pending_frames(connection: Any) -> None:
    with suppress(TimeoutError):
        receive_frames(connection, 0)
