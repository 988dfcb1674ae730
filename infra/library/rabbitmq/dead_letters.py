"""The default limits of work queues and their dead-letter queues, which ``Vhost`` and ``CeleryApp`` share."""

from collections.abc import Mapping

SIZE_LIMIT: Mapping[str, str | int] = {"max-length-bytes": 256 * 2**20, "overflow": "reject-publish"}
"""A full queue refuses new messages, and drops none."""
QUORUM_LIMITS: Mapping[str, str | int] = {**SIZE_LIMIT, "delivery-limit": 10, "dead-letter-strategy": "at-least-once"}
UNLIMITED_DELIVERIES: Mapping[str, str | int] = {"delivery-limit": -1}
"""A dead letter stays, however often someone inspects it."""


def dead_letter_queue(queue: str) -> str:
    return f"dlq.{queue}"
