"""A Celery task's route and retry delays."""

from dataclasses import dataclass
from datetime import timedelta

from .queues import DeadLetters, Queue
from .routing import DEFAULT_EXCHANGE


@dataclass(frozen=True, kw_only=True)
class RetryDelay:
    """One retry delay: a fanout exchange and a queue of the same name, whose TTL is the delay.

    All messages in the queue have the same TTL. RabbitMQ expires messages only at the head of a queue, so a message
    with a longer TTL would block those behind it.

    The queue dead-letters to the default exchange with the original routing key, which returns the message to its work
    queue.
    """

    delay: timedelta

    @property
    def name(self) -> str:
        return f"retry.{int(self.delay.total_seconds())}s"

    def build_queue(self, *, max_length_bytes: int) -> Queue:
        return Queue(
            name=self.name,
            message_ttl=self.delay,
            delivery_limit=None,
            dead_letters=DeadLetters(exchange=DEFAULT_EXCHANGE),
            max_length_bytes=max_length_bytes,
        )


@dataclass(frozen=True, kw_only=True)
class Task:
    """A Celery task and its queue. ``ladder`` lists the delay before each retry, and may repeat a delay."""

    name: str
    exchange: str
    queue: str
    ladder: tuple[RetryDelay, ...]
    worker: str = "scan-worker"
    """The service that runs the task. Its queues and its permissions follow from this."""
    waits: tuple[RetryDelay, ...] = ()
    """Further delays, for a task that is told how long to wait."""
    message_ttl: timedelta | None = timedelta(hours=24)
    """A message that stays in the queue for longer is dead-lettered."""

    @property
    def delays(self) -> tuple[RetryDelay, ...]:
        """The retry queues that the task can use, shortest first."""
        return tuple(sorted({*self.ladder, *self.waits}, key=lambda retry: retry.delay))
