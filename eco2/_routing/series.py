"""The table of differences between RabbitMQ's release series.

To add a series, add it to ``BEHAVIOURS``, and run tests/containers/test_routing_model.py against its broker.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from .plugins import EXCHANGE_TYPES
from .settings import ANYTHING, COUNT, EXCHANGE, POSITIVE, QUEUE_TYPES, QUORUM, SETTINGS, Setting, Values, one_of
from .versions import Version, parse_rabbitmq_version

Series = tuple[int, int]

TRANSIENT_QUEUES = "transient_nonexcl_queues"
MASTER_LOCATOR = "queue_master_locator"
PERMIT_KEYS = {feature: f"deprecated_features.permit.{feature}" for feature in (TRANSIENT_QUEUES, MASTER_LOCATOR)}
"""The key of rabbitmq.conf that permits or denies each deprecated feature."""


@dataclass(frozen=True, kw_only=True, eq=False)
class Behaviour:
    """What one series accepts and applies. All series route messages alike."""

    series: Series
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
BEHAVIOURS = (
    Behaviour(series=(4, 2), settings=SETTINGS, exchange_types=EXCHANGE_TYPES),
    Behaviour(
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
    ),
)
OLDEST = BEHAVIOURS[0]
NEWEST = BEHAVIOURS[-1]
VARYING_KEYS = ("consumer-disconnected-timeout", "delayed-retry-")
"""The prefixes of policy keys that a series outside the table may have."""


def to_series(version: Version | None) -> Series | None:
    return (version[0], version[1]) if version else None


def parse_series(version: str) -> Series | None:
    """Returns the series of a version or a tag such as ``4.2.9-management``, or None."""
    return to_series(parse_rabbitmq_version(version))


def format_series(series: Series) -> str:
    return f"RabbitMQ {series[0]}.{series[1]}"


def find_behaviour(series: Series | None) -> Behaviour:
    """Returns the closest entry of the table, or the oldest one for an unknown series."""
    return next((entry for entry in reversed(BEHAVIOURS) if series and entry.series <= series), OLDEST)


def is_modelled(series: Series | None) -> bool:
    """The oldest entry also stands for 4.0 and 4.1."""
    return series is not None and (4, 0) <= series <= NEWEST.series


def is_before_4(series: Series | None) -> bool:
    """RabbitMQ 3 has mirrored queues, and no default delivery limit."""
    return series is not None and series < (4, 0)


def is_newer_than_model(series: Series | None) -> bool:
    return series is not None and series > NEWEST.series


def describe_first_series(key: str, current: Behaviour) -> str:
    """Returns a remark that names the later series which adds a setting, or else an empty string."""
    first = next((entry for entry in BEHAVIOURS if key in entry.settings), current)
    return f" (it needs {format_series(first.series)})" if first.series > current.series else ""
