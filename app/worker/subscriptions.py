"""Consumes each queue on its own channel, so that a missing queue or permission does not affect the other queues.

RabbitMQ closes the channel of a refused subscription, and counts a failed delivery for each message on that channel.
With Celery's single channel, a few attempts would dead-letter the waiting messages of all queues.
"""

import logging
from collections.abc import Callable

from amqp.exceptions import AccessRefused, NotFound
from celery import Celery
from kombu import Connection, Consumer
from kombu.message import Message

from app import topology
from app.runtime.health import ConsumerHealth

logger = logging.getLogger(__name__)


class WorkerHealth(ConsumerHealth):
    """A worker is ready only if it consumes all its queues, so that a rollout does not replace workers that do."""

    refusal = ""
    """The broker's reasons for refusing queues."""

    @property
    def is_ready(self) -> bool:
        return super().is_ready and not self.refusal

    @property
    def complaint(self) -> str:
        return f"rabbitmq: {self.refusal}" if self.is_alive and super().is_ready else super().complaint


class Subscriptions:
    """Takes the place of Celery's task consumer for one connection."""

    on_message: Callable[[Message], None]
    """Celery sets this before it calls ``consume``."""

    def __init__(
        self,
        app: Celery,
        connection: Connection,
        *,
        threads: int,
        health: WorkerHealth,
        on_decode_error: Callable[[Message, Exception], None],
    ) -> None:
        self._app = app
        self._connection = connection
        self._threads = threads
        self._health = health
        self._on_decode_error = on_decode_error
        self._queues = app.amqp.queues.consume_from
        self._consumers: list[Consumer] = []
        self.missing = list(self._queues)
        """The names of the queues that are still to be consumed."""

    def consume(self) -> None:
        """Subscribes to the missing queues. Those that the broker refuses stay missing."""
        refusals = []
        for name in tuple(self.missing):
            channel = self._connection.channel()
            consumer = self._app.amqp.TaskConsumer(
                channel,
                [self._queues[name]],
                on_message=self.on_message,
                on_decode_error=self._on_decode_error,
                prefetch_count=self._choose_prefetch_count(name),
            )
            try:
                consumer.consume()
            except (AccessRefused, NotFound) as error:
                refusals.append(error.reply_text)
                channel.close()  # py-amqp has reopened it.
            else:
                self._consumers.append(consumer)
                self.missing.remove(name)
        self._report("; ".join(refusals))

    def _choose_prefetch_count(self, queue: str) -> int:
        """Limits the default queue to half of the threads, so that slow tasks in it cannot delay rewards."""
        is_limited = queue == topology.DEFAULT_QUEUE and len(self._queues) > 1
        return (self._threads + 1) // 2 if is_limited else self._threads

    def _report(self, refusal: str) -> None:
        if refusal and refusal != self._health.refusal:
            logger.error("cannot consume from %s, will retry: %s", ", ".join(self.missing), refusal)
        self._health.refusal = refusal

    def qos(self, **_: object) -> None:
        """Ignores Celery's prefetch count, because each subscription has its own."""

    def cancel(self) -> None:
        """Stops the deliveries. The channels stay open for the acknowledgements of running tasks."""
        self.missing.clear()
        for consumer in self._consumers:
            consumer.cancel()

    close = cancel
