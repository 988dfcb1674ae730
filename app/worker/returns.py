"""Keeps clean restarts from using up the deliveries of the messages that wait in a worker.

RabbitMQ counts a failed delivery for each message that a stopping worker returns. The first time is harmless, and the
message keeps its place in the queue. A redelivered message is replaced by a copy, whose count starts at zero.

Each message that the worker holds still uses one delivery if one of the worker's queues is deleted, or if it cannot
publish during its shutdown.
"""

import logging
from typing import Protocol

from celery.exceptions import Reject

logger = logging.getLogger(__name__)


class Resendable(Protocol):
    def resend(self) -> None:
        """Replaces the message with a copy. Raises ``Reject``."""


REDELIVERED: set[Resendable] = set()
"""The redelivered messages of the current connection that are neither running nor settled."""


def resend_redelivered() -> None:
    """Replaces these messages with copies. Call it only when no further task can start."""
    try:
        while REDELIVERED:
            REDELIVERED.pop().resend()
    except Reject as rejection:
        logger.warning("the broker will redeliver the remaining messages: %s", rejection.reason)
