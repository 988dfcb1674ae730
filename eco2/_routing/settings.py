"""RabbitMQ 4.2's policy keys and queue arguments, with their values and queue types. series.py has later changes."""

import re
from collections.abc import Callable, Collection
from dataclasses import dataclass
from difflib import get_close_matches
from typing import Any

CLASSIC = "classic"
QUORUM = "quorum"
STREAM = "stream"
EXCHANGE = "exchange"
QUEUE_TYPES = (CLASSIC, QUORUM, STREAM)
LENGTHS = ("max-length-bytes", "max-length")
APPLY_TO = {
    "all": (*QUEUE_TYPES, EXCHANGE),
    "queues": QUEUE_TYPES,
    "classic_queues": (CLASSIC,),
    "quorum_queues": (QUORUM,),
    "streams": (STREAM,),
    "exchanges": (EXCHANGE,),
}


@dataclass(frozen=True)
class Values:
    description: str
    accepts: Callable[[Any], bool]


def integers(lowest: int, highest: int | None = None) -> Values:
    allowed = range(lowest, (highest or 2**63) + 1)
    description = f"an integer from {lowest} to {highest}" if highest else f"an integer of at least {lowest}"
    return Values(description, lambda value: type(value) is int and value in allowed)


def one_of(*choices: str) -> Values:
    return Values(f"one of {', '.join(choices)}", lambda value: value in choices)


_TEXT = Values("a string", lambda value: isinstance(value, str))
_INTEGER = Values("an integer", lambda value: type(value) is int)
_BOOLEAN = Values("true or false", lambda value: isinstance(value, bool))
_AGE = Values("a duration such as 7D or 12h", lambda value: bool(re.fullmatch(r"0*[1-9]\d*[YMDhms]", str(value))))
ANYTHING = Values("any value", lambda _: True)
COUNT = integers(0)
POSITIVE = integers(1)
_LOCATORS = ("client-local", "balanced", "random", "least-leaders")
LARGEST_SEGMENT = 3_000_000_000
_TEN_YEARS = 315_360_000_000


@dataclass(frozen=True)
class Setting:
    """A policy key. The queue argument has the same name with the prefix ``x-``."""

    values: Values
    types: tuple[str, ...]
    """Where it has an effect. Other queue types refuse the argument, and ignore a whole policy with the key."""
    tolerated_by: tuple[str, ...] = ()
    """The other queue types that still apply the rest of the policy."""
    in_policies: bool = True
    in_operator_policies: bool = False
    in_arguments: bool = True
    is_argument_tolerated: bool = False
    """Whether the other queue types ignore the argument instead of refusing it."""
    argument_values: Values | None = None
    """The values of the argument, if they differ from those of the key."""
    plugin: str = ""

    @property
    def accepts_any_argument(self) -> bool:
        return self.argument_values is ANYTHING


_QUEUES = (CLASSIC, QUORUM)
_FEDERATION = Setting(_TEXT, (*_QUEUES, EXCHANGE), QUEUE_TYPES, in_arguments=False, plugin="federation")
SETTINGS = {
    "alternate-exchange": Setting(_TEXT, (EXCHANGE,), QUEUE_TYPES, in_arguments=False),
    "consumer-timeout": Setting(COUNT, QUEUE_TYPES, argument_values=ANYTHING),
    "dead-letter-exchange": Setting(_TEXT, _QUEUES),
    "dead-letter-routing-key": Setting(_TEXT, _QUEUES),
    "dead-letter-strategy": Setting(one_of("at-most-once", "at-least-once"), (QUORUM,)),
    "delivery-limit": Setting(_INTEGER, (QUORUM,), in_operator_policies=True, argument_values=ANYTHING),
    "expires": Setting(POSITIVE, _QUEUES, in_operator_policies=True, argument_values=integers(1, _TEN_YEARS)),
    "federation-upstream": _FEDERATION,
    "federation-upstream-pattern": _FEDERATION,
    "federation-upstream-set": _FEDERATION,
    "initial-cluster-size": Setting(COUNT, (STREAM,), argument_values=POSITIVE),
    "max-age": Setting(_AGE, (STREAM,)),
    "max-in-memory-bytes": Setting(COUNT, (QUORUM,), in_operator_policies=True),
    "max-in-memory-length": Setting(COUNT, (QUORUM,), in_operator_policies=True),
    "max-length": Setting(COUNT, _QUEUES, in_operator_policies=True),
    "max-length-bytes": Setting(COUNT, QUEUE_TYPES, in_operator_policies=True),
    "max-priority": Setting(integers(0, 255), (CLASSIC,), in_policies=False),
    "message-ttl": Setting(COUNT, _QUEUES, in_operator_policies=True, argument_values=integers(0, _TEN_YEARS)),
    "overflow": Setting(
        one_of("drop-head", "reject-publish", "reject-publish-dlx"), _QUEUES, in_operator_policies=True
    ),
    "queue-leader-locator": Setting(one_of(*_LOCATORS), QUEUE_TYPES, argument_values=one_of(*_LOCATORS, "min-masters")),
    "queue-master-locator": Setting(
        one_of(*_LOCATORS, "min-masters"), (CLASSIC,), in_operator_policies=True, argument_values=ANYTHING
    ),
    "queue-mode": Setting(one_of("default", "lazy"), (CLASSIC,)),
    "queue-type": Setting(one_of(*QUEUE_TYPES), QUEUE_TYPES, in_policies=False),
    "queue-version": Setting(integers(1, 2), (CLASSIC,), QUEUE_TYPES, in_operator_policies=True),
    "quorum-initial-group-size": Setting(POSITIVE, (QUORUM,), in_policies=False),
    "quorum-target-group-size": Setting(
        POSITIVE, (QUORUM,), in_policies=False, is_argument_tolerated=True, argument_values=ANYTHING
    ),
    "routing-key": Setting(_TEXT, (EXCHANGE,), QUEUE_TYPES, in_arguments=False, plugin="sharding"),
    "shards-per-node": Setting(POSITIVE, (EXCHANGE,), QUEUE_TYPES, in_arguments=False, plugin="sharding"),
    "single-active-consumer": Setting(_BOOLEAN, _QUEUES, in_policies=False),
    "stream-filter-size-bytes": Setting(integers(16, 255), (STREAM,), QUEUE_TYPES, is_argument_tolerated=True),
    "stream-max-segment-size-bytes": Setting(integers(0, LARGEST_SEGMENT), (STREAM,)),
    "target-group-size": Setting(POSITIVE, (QUORUM,), in_operator_policies=True, in_arguments=False),
}


def find_intended(name: str, known: Collection[str]) -> str:
    """Returns the known name of which ``name`` is probably a misspelling, or else an empty string."""
    by_letters = {_to_letters(candidate): candidate for candidate in known}
    closest = get_close_matches(_to_letters(name), by_letters, n=1, cutoff=0.82)
    return by_letters[closest[0]] if closest else ""


def _to_letters(name: str) -> str:
    return re.sub(r"^(x|rabbit(mq)?)[-_]|[-_]", "", name.lower())
