"""The table of differences between RabbitMQ's release series. It has few of those between patch releases.

To add a series, add it to ``BEHAVIOURS``, and run tests/containers/test_routing_model.py against its broker.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from math import inf
from typing import Any

from .plugins import EXCHANGE_TYPES
from .settings import (
    ANYTHING,
    COUNT,
    EXCHANGE,
    LARGEST_SEGMENT,
    POSITIVE,
    QUEUE_TYPES,
    QUORUM,
    SETTINGS,
    STREAM,
    Setting,
    Values,
    integers,
    one_of,
)
from .versions import Version

Series = Version
"""A release series such as (4, 3). It stands for its newest patch release, unless a third number names another."""

TRANSIENT_QUEUES = "transient_nonexcl_queues"
MASTER_LOCATOR = "queue_master_locator"
PERMIT_KEYS = {feature: f"deprecated_features.permit.{feature}" for feature in (TRANSIENT_QUEUES, MASTER_LOCATOR)}
"""The key of rabbitmq.conf that permits or denies each deprecated feature."""


@dataclass(frozen=True, kw_only=True, eq=False)
class Behaviour:
    """What one series accepts and applies. All series route messages alike."""

    series: Series
    since_patch: int = 0
    settings: Mapping[str, Setting]
    exchange_types: Mapping[str, str]
    denied_features: tuple[str, ...] = ()
    """The deprecated features that work only if rabbitmq.conf permits them."""
    max_hash_wildcards: int | None = None
    """The maximum number of ``#`` in the key of a topic binding."""
    max_hash_weight: int | None = None
    """The highest key of a binding to a consistent-hash exchange."""
    requires_khepri: bool = False
    """Khepri, the newer metadata store, also keeps exchanges that are not durable."""
    counts_every_requeue: bool = True
    """Whether ``basic.nack`` counts towards a delivery limit, as ``basic.reject`` and a lost consumer do."""
    skips_reserved_bindings: bool = False
    """Whether an import skips the bindings to queues named ``amq.*``, instead of refusing the file."""
    max_policy_name_bytes: int | None = None

    @cached_property
    def policy_keys(self) -> Mapping[str, Setting]:
        return {key: setting for key, setting in self.settings.items() if setting.in_policies}

    @cached_property
    def arguments(self) -> Mapping[str, Setting]:
        return {f"x-{key}": setting for key, setting in self.settings.items() if setting.in_arguments}

    def find_unsupported(self, definition: Mapping[str, Any], target_type: str) -> list[str]:
        """Returns the keys because of which a queue of this type ignores the whole policy."""
        return [
            key
            for key in definition
            if (setting := self.policy_keys.get(key))
            and target_type not in (EXCHANGE, *setting.types, *setting.tolerated_by)
        ]

    def select_effective(self, values: Mapping[str, Any], target_type: str) -> dict[str, Any]:
        """Returns the valid settings that have an effect on this type."""
        return {
            key: value
            for key, value in values.items()
            if (setting := self.settings.get(key)) and target_type in setting.types and setting.values.accepts(value)
        }


_TIMEOUT = Setting(COUNT, (QUORUM,), QUEUE_TYPES)
_RETRY = Setting(POSITIVE, (QUORUM,), QUEUE_TYPES, in_operator_policies=True, argument_values=ANYTHING)
_ONLY_2 = Values("2", lambda value: type(value) is int and value == 2)
_OBSOLETE = Values("any value, because none has an effect", lambda _: True)
_NAME = Values("a string that is not empty", lambda value: isinstance(value, str) and bool(value))
_SEGMENT_MINIMUM = {"stream-max-segment-size-bytes": Setting(integers(4096, LARGEST_SEGMENT), (STREAM,))}
_V4_3 = Behaviour(
    series=(4, 3),
    settings={
        **SETTINGS,
        "consumer-disconnected-timeout": _TIMEOUT,
        "consumer-timeout": _TIMEOUT,
        "delayed-retry-max": _RETRY,
        "delayed-retry-min": _RETRY,
        "delayed-retry-type": replace(_RETRY, values=one_of("all", "failed", "returned", "disabled")),
        "queue-mode": replace(SETTINGS["queue-mode"], argument_values=_OBSOLETE),
        "queue-version": replace(SETTINGS["queue-version"], argument_values=_ONLY_2),
        "stream-filter-size-bytes": replace(SETTINGS["stream-filter-size-bytes"], is_argument_tolerated=False),
    },
    exchange_types={**EXCHANGE_TYPES, "x-modulus-hash": ""},
    denied_features=(TRANSIENT_QUEUES, MASTER_LOCATOR),
    max_hash_wildcards=2,
    max_hash_weight=10_000,
    requires_khepri=True,
    counts_every_requeue=False,
)
_V4_4 = replace(
    _V4_3,
    series=(4, 4),
    settings={
        **_V4_3.settings,
        "member-placement-tag": Setting(_NAME, (QUORUM,), QUEUE_TYPES, in_operator_policies=True),
        "stream-initial-offset": Setting(COUNT, (STREAM,), in_policies=False),
    },
)
BEHAVIOURS = (
    Behaviour(series=(4, 2), settings=SETTINGS, exchange_types=EXCHANGE_TYPES),
    _V4_3,
    replace(_V4_3, since_patch=8, settings={**_V4_3.settings, **_SEGMENT_MINIMUM}, skips_reserved_bindings=True),
    _V4_4,
    replace(
        _V4_4,
        since_patch=1,
        settings={**_V4_4.settings, **_SEGMENT_MINIMUM},
        skips_reserved_bindings=True,
        max_policy_name_bytes=1024,
    ),
)
OLDEST = BEHAVIOURS[0]
NEWEST = BEHAVIOURS[-1]
NEWEST_BY_SERIES = {entry.series: entry for entry in BEHAVIOURS}
VARYING_KEYS = ("consumer-disconnected-timeout", "delayed-retry-")
"""The prefixes of policy keys that a series outside the table may have."""


def format_series(*series: Series) -> str:
    return "RabbitMQ " + " and ".join(f"{major}.{minor}" for major, minor, *_ in series)


def find_behaviour(series: Series | None) -> Behaviour:
    """Returns the closest entry of the table, or the oldest one for an unknown series."""
    release = (*series, inf) if series else ()
    return next((entry for entry in reversed(BEHAVIOURS) if (*entry.series, entry.since_patch) <= release), OLDEST)


def is_modelled(series: Series | None) -> bool:
    """The oldest entry also stands for 4.0 and 4.1."""
    return series is not None and (4, 0) <= series[:2] <= NEWEST.series


def is_before_4(series: Series | None) -> bool:
    """RabbitMQ 3 has mirrored queues, and no default delivery limit."""
    return series is not None and series < (4, 0)


def is_newer_than_model(series: Series | None) -> bool:
    return series is not None and series[:2] > NEWEST.series


def find_needed_series(name: str, current: Behaviour, *, is_argument: bool = False) -> str:
    """Names the later series that adds a policy key or a queue argument. Returns an empty string if there is none."""
    adding = (entry for entry in BEHAVIOURS if name in (entry.arguments if is_argument else entry.policy_keys))
    first = next(adding, current)
    return format_series(first.series) if first.series > current.series else ""
