"""The policy keys with which a quorum queue delays its redeliveries. RabbitMQ has them since 4.3."""

import pulumi

from eco2._routing.versions import Version

from ..engine.checks import parse_duration
from ..engine.errors import SettingsError, warn_once
from ..engine.inputs import derive, when_known
from .definitions import Queue

_FIRST_SERIES = (4, 3)
_MAX_BACKOFF_FACTOR = 10
_NACK_DELAY_MS = 1000


def check_redelivery_delay(queue: Queue, version: Version | None) -> None:
    """``version`` is that of the broker, or None if it is unknown."""
    if not queue.redelivery_delay:
        return
    subject = f"The redelivery_delay of the queue {queue.name!r}"
    when_known(parse_duration)(subject, queue.redelivery_delay)
    if queue.type != "quorum":
        raise SettingsError(f"{subject} needs a quorum queue, but its type is {queue.type}.")
    if version is None:
        warn_once(
            "redelivery_delay needs RabbitMQ 4.3, and the broker's version is unknown. An older broker refuses the "
            "queue's whole policy: use retry_after there."
        )
    elif version < _FIRST_SERIES:
        raise SettingsError(
            f"{subject} needs RabbitMQ 4.3, but the broker's image has {version[0]}.{version[1]}. Upgrade the broker "
            "(see docs/how-to/upgrade.md), or use retry_after and let the consumer republish failed messages."
        )


def build_redelivery_keys(queue: Queue, version: Version | None) -> dict[str, pulumi.Input[str | int]]:
    if queue.redelivery_delay:
        delay = derive(to_milliseconds, queue.redelivery_delay)
        longest = derive(lambda first: first * _MAX_BACKOFF_FACTOR, delay)
        return {"delayed-retry-type": "all", "delayed-retry-min": delay, "delayed-retry-max": longest}
    if version and version >= _FIRST_SERIES and _needs_nack_delay(queue):
        return {"delayed-retry-type": "returned", "delayed-retry-min": _NACK_DELAY_MS}
    return {}


def to_milliseconds(duration: str) -> int:
    return 1000 * parse_duration("A delay", duration)


def _needs_nack_delay(queue: Queue) -> bool:
    """Since 4.3, the delivery limit counts neither ``basic.nack`` nor a consumer timeout.

    A failing consumer would therefore loop at full speed.
    """
    has_own_keys = any("delayed-retry-" in key for key in (*queue.policy, *queue.arguments))
    # Later messages overtake a delayed one.
    is_ordered = queue.arguments.get("x-single-active-consumer")
    return queue.defaults and queue.type == "quorum" and not has_own_keys and not is_ordered
