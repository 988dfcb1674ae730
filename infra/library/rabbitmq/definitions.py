"""Plain data classes for the contents of a vhost and the permissions of a user."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pulumi

from ..engine.inputs import accepts_inputs

NOTHING = "^$"
"""The permission that grants nothing."""


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Exchange:
    """An exchange. Built-in exchanges, such as ``amq.topic``, need no declaration."""

    name: str
    """The exchange's name."""
    type: str = "direct"
    """``direct``, ``fanout``, ``topic``, ``headers``, or a type that a plugin adds."""
    arguments: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """RabbitMQ's own arguments, such as ``alternate-exchange``."""
    durable: bool = True
    """Whether it survives a restart of the broker."""
    auto_delete: bool = False
    """Deletes the exchange with its last binding."""
    existing: bool = False
    """Refers to an exchange that someone else declares. In a ``Topology``, setting this deletes a deployed exchange."""
    keep_unrouted: bool = True
    """Whether a ``Vhost``'s direct exchange keeps the messages that match no binding."""


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Queue:
    """A queue. In a ``Vhost``, it also gets a policy with its limits, a dead-letter queue and alerts."""

    name: str
    """The queue's name."""
    type: str = "quorum"
    """``quorum``, ``classic`` or ``stream``. A stream has no default limits, dead letters or retries."""
    bindings: Mapping[str, Sequence[str]] = field(default_factory=dict, hash=False)
    """The routing keys, by exchange. For a fanout exchange, pass an empty list."""
    delivery_limit: pulumi.Input[int] | None = None
    """How often a quorum queue redelivers a message. ``None`` means 10, and -1 means no limit."""
    redelivery_delay: pulumi.Input[str] = ""
    """The wait before the first redelivery, from ``"1s"`` to ``"24h"``. Each further wait grows by as much, up to ten
    times. It needs a quorum queue and RabbitMQ 4.3.
    """
    retry_after: pulumi.Input[str] = ""
    """Adds a retry queue with this delay, from ``"1s"`` to ``"24h"``. The consumer must republish to it."""
    policy: Mapping[str, pulumi.Input[str | int]] = field(default_factory=dict, hash=False)
    """Overrides policy keys, such as ``message-ttl``. A ``dead-letter-exchange`` replaces the dead-letter queue."""
    dead_letter_policy: Mapping[str, pulumi.Input[str | int]] = field(default_factory=dict, hash=False)
    """Overrides policy keys of the dead-letter queue, such as ``max-length-bytes`` or ``message-ttl``."""
    defaults: bool = True
    """If ``False``, the queue gets no default limits, dead-letter queue, metrics or alerts."""
    arguments: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """RabbitMQ's own arguments. Prefer ``policy``, which can change."""
    durable: bool = True
    """Only a classic queue can be transient."""
    auto_delete: bool = False
    """Deletes a classic queue when its last consumer leaves."""


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Binding:
    """Routes an exchange's messages to a queue or to another exchange. A change replaces the binding."""

    exchange: str
    """The source."""
    queue: str = ""
    """The destination."""
    to_exchange: str = ""
    """The destination, if it is an exchange."""
    routing_key: str = ""
    """The routing key, or a pattern for a topic exchange."""
    arguments: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """RabbitMQ's own arguments, such as ``x-match``."""


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Policy:
    """Settings of the queues or exchanges whose names match a pattern. A policy changes in place."""

    name: str
    """The policy's name."""
    pattern: pulumi.Input[str]
    """A regular expression, which can match any part of a name."""
    apply_to: str = "quorum_queues"
    """``quorum_queues``, ``classic_queues``, ``streams``, ``queues``, ``exchanges`` or ``all``."""
    definition: Mapping[str, pulumi.Input[str | int]]
    """RabbitMQ's own keys, such as ``message-ttl``."""
    priority: int = 0
    """RabbitMQ applies only the matching policy with the highest priority."""


@dataclass(frozen=True, kw_only=True)
class Definitions:
    """The contents of one vhost."""

    vhost: pulumi.Input[str]
    exchanges: Sequence[Exchange] = ()
    queues: Sequence[Queue] = ()
    bindings: Sequence[Binding] = ()
    policies: Sequence[Policy] = ()


@dataclass(frozen=True, kw_only=True)
class Rights:
    """A user, and patterns for the names of the queues and exchanges that it may use."""

    name: str
    namespace: pulumi.Input[str]
    """The namespace of the Secret with the user's login."""
    configure: str = NOTHING
    """The queues and exchanges that the user may declare and delete."""
    write: str = NOTHING
    """The exchanges that it may publish to, and the queues that it may bind."""
    read: str = NOTHING
    """The queues that it may consume, and the exchanges that it may bind to."""


def exactly(name: str) -> str:
    """Returns a pattern that matches only this name."""
    return f"^{re.escape(name)}$"


def any_of(names: Iterable[str], patterns: Iterable[str] = ()) -> str:
    """Returns a pattern that matches these names, and any name that fully matches one of ``patterns``."""
    alternatives = (*map(re.escape, names), *patterns)
    return f"^({'|'.join(alternatives)})$" if alternatives else NOTHING
