"""A queue and its limits."""

from dataclasses import dataclass
from datetime import timedelta

UNLIMITED_DELIVERIES = -1
"""The delivery limit for queues that operators browse. Browsing counts as a delivery and must not drop a message."""

WORK_DELIVERY_LIMIT = 10
"""The limit is high because one worker crash counts against all 500 messages that the worker holds."""


MIB = 1024 * 1024


@dataclass(frozen=True, kw_only=True)
class DeadLetters:
    """The destination of a queue's dead letters. Without ``routing_key``, they keep their original key."""

    exchange: str
    routing_key: str | None = None


@dataclass(frozen=True, kw_only=True)
class Queue:
    """A durable quorum queue with the limits that its policy sets.

    ``message_ttl`` counts from a message's arrival in this queue. ``max_length_bytes`` limits the queue's size. A full
    queue rejects new messages with a negative confirm and drops nothing, unless ``drops_oldest`` is set.
    """

    name: str
    message_ttl: timedelta | None = None
    delivery_limit: int | None = WORK_DELIVERY_LIMIT
    dead_letters: DeadLetters | None = None
    max_length_bytes: int | None = None
    drops_oldest: bool = False
    """Use this only for queues of copies whose originals are kept elsewhere."""
    consumer_timeout: timedelta | None = None
    """How long a consumer may hold a message. None keeps the broker's timeout."""
