"""Chooses the queues of a ``Vhost`` that each alert watches."""

from collections.abc import Iterator
from dataclasses import replace

from ..monitoring.queues import Capacity, WatchedQueues
from .dead_letters import dead_letter_queue
from .definitions import Definitions, Queue
from .queue_defaults import Limits, has_dead_letter_queue, is_work_queue, list_values, policy_name, retry_queue
from .unrouted import list_unrouted_queues


def select_watched_queues(given: Definitions, expanded: Definitions) -> WatchedQueues:
    retries = [retry_queue(queue.name) for queue in given.queues if queue.retry_after]
    streams = [queue.name for queue in given.queues if queue.defaults and not is_work_queue(queue)]
    dead_letters = [dead_letter_queue(queue.name) for queue in given.queues if has_dead_letter_queue(queue)]
    watched = WatchedQueues(
        work=[queue.name for queue in given.queues if is_work_queue(queue)],
        dead_letters=[*dead_letters, *list_unrouted_queues(expanded)],
        holding=[*retries, *streams],
        may_delay=True,
    )
    patient = {queue.name for queue, limits in _pair_limits(expanded) if list_values(queue, limits, "consumer-timeout")}
    return replace(
        watched,
        capacities=list(_list_capacities(expanded, set(watched.names))),
        # A queue with its own consumer timeout states how long its work may take, and the broker enforces that.
        prompt=[name for name in watched.work if name not in patient],
    )


def _pair_limits(expanded: Definitions) -> Iterator[tuple[Queue, Limits]]:
    """Yields each queue with the definition of its own policy."""
    policies = {policy.name: policy.definition for policy in expanded.policies}
    return ((queue, policies.get(policy_name(queue.name), {})) for queue in expanded.queues)


def _list_capacities(expanded: Definitions, names: set[str]) -> Iterator[Capacity]:
    """Skips the queues that drop their oldest messages, because those are meant to be full."""
    for queue, limits in _pair_limits(expanded):
        refuses = any(overflow != "drop-head" for overflow in list_values(queue, limits, "overflow"))
        if refuses and queue.name in names:
            for key, is_in_bytes in (("max-length", False), ("max-length-bytes", True)):
                yield from (Capacity(queue.name, limit, is_in_bytes) for limit in list_values(queue, limits, key))
