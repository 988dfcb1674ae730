"""Derives a work queue, its dead-letter queue and its archive from one name."""

from dataclasses import dataclass
from datetime import timedelta

from .queues import UNLIMITED_DELIVERIES, DeadLetters, Queue


def dead_letter_queue(queue: str) -> str:
    return f"dlq.{queue}"


def archive_queue(queue: str) -> str:
    return f"archive.{queue}"


@dataclass(frozen=True, kw_only=True)
class QueueTemplate:
    """The settings that a vhost's work queues share. A failed message goes to ``dlq.NAME``, then ``archive.NAME``."""

    dead_letter_exchange: str
    dead_letter_ttl: timedelta
    """A dead letter moves to the archive after this time."""
    archive_ttl: timedelta
    """RabbitMQ deletes an archived message after this time."""
    work_bytes: int
    dead_letter_bytes: int

    def work_queue(self, name: str, ttl: timedelta | None) -> Queue:
        return Queue(
            name=name,
            message_ttl=ttl,
            dead_letters=DeadLetters(exchange=self.dead_letter_exchange, routing_key=dead_letter_queue(name)),
            max_length_bytes=self.work_bytes,
        )

    def dead_letter_queue(self, name: str) -> Queue:
        return Queue(
            name=dead_letter_queue(name),
            message_ttl=self.dead_letter_ttl,
            delivery_limit=UNLIMITED_DELIVERIES,
            dead_letters=DeadLetters(exchange=self.dead_letter_exchange, routing_key=archive_queue(name)),
            max_length_bytes=self.dead_letter_bytes,
        )

    def archive(self, name: str) -> Queue:
        return Queue(name=archive_queue(name), message_ttl=self.archive_ttl, delivery_limit=UNLIMITED_DELIVERIES)
