"""Exchanges, bindings and Kafka topics."""

from dataclasses import dataclass
from datetime import timedelta
from enum import StrEnum

DEFAULT_EXCHANGE = ""


class ExchangeType(StrEnum):
    DIRECT = "direct"
    FANOUT = "fanout"


@dataclass(frozen=True, kw_only=True)
class Exchange:
    """A durable exchange. ``alternate`` names the exchange that receives its unroutable messages."""

    name: str
    type: ExchangeType
    alternate: str | None = None


@dataclass(frozen=True, kw_only=True)
class Binding:
    exchange: str
    queue: str
    routing_key: str = ""


@dataclass(frozen=True, kw_only=True)
class Topic:
    """A Kafka topic. Its name is the event type without the version."""

    name: str
    partitions: int = 3
    """The maximum number of concurrent consumers per group. Each user's events stay in order."""
    retention: timedelta = timedelta(days=7)
    """The event store keeps events independently of this."""
