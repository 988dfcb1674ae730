"""The fields of a vhost's object that a ``Vhost`` sets: its default queue type, tags and limits.

From 1.17 on, the operator deletes each limit that the object lacks. That includes the object of another stack with the
same vhost, and one that a removed component has left.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from eco2._routing.versions import format_version

from ..engine.checks import check_integer, check_strings, one_of
from ..engine.errors import SettingsError
from .component import RabbitMQ
from .model import QUEUE_TARGETS
from .operators import topology_version_of

_HAS_LIMITS_FROM = (1, 17)


def build_vhost_spec(default_queue_type: str, tags: Sequence[str], limits: Mapping[str, int]) -> dict[str, Any]:
    if default_queue_type:
        one_of(*QUEUE_TARGETS)("default_queue_type", default_queue_type)
    check_strings("A Vhost's tags", tags)
    spec = {"defaultQueueType": default_queue_type, "tags": list(tags), "limits": dict(limits)}
    return {key: value for key, value in spec.items() if value}


def check_limits(limits: Mapping[str, int], broker: RabbitMQ, *, creates_vhost: bool) -> None:
    """Refuses a limit that the broker would not get."""
    for name, limit in limits.items():
        check_integer(f"max_{name}", limit, 0)
        if obstacle := find_obstacle_to_limits(broker, creates_vhost=creates_vhost):
            raise SettingsError(f"max_{name} would have no effect, because {obstacle}.")


def check_queue_count(component: str, limits: Mapping[str, int], queues: int) -> None:
    """Refuses a limit that would keep the operator from declaring a queue."""
    if limits.get("queues", queues) < queues:
        raise SettingsError(
            f"{component} limits its vhost to {limits['queues']} queues, but the program declares {queues} there, with "
            "those that components add. Raise max_queues, or max-queues in a definitions file."
        )


def find_obstacle_to_limits(broker: RabbitMQ, *, creates_vhost: bool) -> str:
    """Returns why the operator cannot set the vhost's limits, or an empty string."""
    if not creates_vhost:
        return "only a component that creates its vhost sets limits, which excludes '/' and create_vhost=False"
    if topology_version_of(broker.reference) >= _HAS_LIMITS_FROM:
        return ""
    return (
        f"limits need topology operator {format_version(_HAS_LIMITS_FROM)} or later. Upgrade the operator, or name "
        "the version of an installed one in eco2:topologyOperatorVersion. See "
        "docs/how-to/upgrade.md#upgrade-an-operator"
    )
