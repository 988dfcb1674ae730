"""Derives the policies of a vhost from its queues and exchanges.

The design follows from three RabbitMQ rules:

- A queue's arguments are immutable, so its only argument is its type. Everything that may change (TTL, delivery limit,
  dead-letter route, length) is in one policy per queue.
- Only the matching policy with the highest priority applies to a queue. Patterns are therefore anchored and escaped: an
  unanchored ``scan.vision`` would also match ``dlq.scan.vision``.
- Dead-lettering can lose messages when a broker dies, unless its strategy is ``at-least-once``. Quorum queues support
  that with ``overflow: reject-publish`` (https://www.rabbitmq.com/docs/quorum-queues#dead-lettering).
"""

import re
from dataclasses import dataclass
from datetime import timedelta
from enum import StrEnum

from .queues import Queue
from .routing import Binding, Exchange


class ApplyTo(StrEnum):
    """The values of a policy's ``applyTo`` that this topology uses."""

    QUORUM_QUEUES = "quorum_queues"
    EXCHANGES = "exchanges"


PolicyValue = str | int


@dataclass(frozen=True, kw_only=True)
class Policy:
    """A RabbitMQ policy. ``definition`` uses RabbitMQ's keys, with TTLs in milliseconds and lengths in bytes."""

    name: str
    pattern: str
    apply_to: ApplyTo
    definition: dict[str, PolicyValue]


def _build_policy_definition(queue: Queue) -> dict[str, PolicyValue]:
    definition: dict[str, PolicyValue] = {}
    if queue.delivery_limit is not None:
        definition["delivery-limit"] = queue.delivery_limit
    if queue.message_ttl is not None:
        definition["message-ttl"] = int(queue.message_ttl / timedelta(milliseconds=1))
    if queue.consumer_timeout is not None:
        definition["consumer-timeout"] = int(queue.consumer_timeout / timedelta(milliseconds=1))
    if queue.max_length_bytes is not None:
        overflow = "drop-head" if queue.drops_oldest else "reject-publish"
        definition |= {"max-length-bytes": queue.max_length_bytes, "overflow": overflow}
    if queue.dead_letters is not None:
        definition |= {
            "dead-letter-exchange": queue.dead_letters.exchange,
            "dead-letter-strategy": "at-least-once",
        }
        if queue.dead_letters.routing_key is not None:
            definition["dead-letter-routing-key"] = queue.dead_letters.routing_key
    return definition


def _exact_match_regex(name: str) -> str:
    return f"^{re.escape(name)}$"


@dataclass(frozen=True, kw_only=True)
class Definitions:
    """The topology of one vhost. Its policies are derived from its queues and exchanges."""

    vhost: str
    exchanges: tuple[Exchange, ...]
    queues: tuple[Queue, ...]
    bindings: tuple[Binding, ...]

    @property
    def policies(self) -> tuple[Policy, ...]:
        return (
            *(
                Policy(
                    name=queue.name,
                    pattern=_exact_match_regex(queue.name),
                    apply_to=ApplyTo.QUORUM_QUEUES,
                    definition=_build_policy_definition(queue),
                )
                for queue in self.queues
            ),
            *(
                Policy(
                    # Queue and exchange policies share one namespace, and a retry exchange has the same name as its
                    # queue.
                    name=f"alternate.{exchange.name}",
                    pattern=_exact_match_regex(exchange.name),
                    apply_to=ApplyTo.EXCHANGES,
                    definition={"alternate-exchange": exchange.alternate},
                )
                for exchange in self.exchanges
                if exchange.alternate is not None
            ),
        )
