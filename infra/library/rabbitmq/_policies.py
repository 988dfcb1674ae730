"""Finds the policy that RabbitMQ applies to a queue or an exchange."""

import re
from collections.abc import Iterable
from functools import cache

from .definitions import Exchange, Policy, Queue

QUEUE_TARGETS = {"quorum": "quorum_queues", "classic": "classic_queues", "stream": "streams"}
"""The ``apply_to`` that selects each type of queue."""
POLICY_TARGETS = (*QUEUE_TARGETS.values(), "queues", "exchanges", "all")


def find_policy(policies: Iterable[Policy], item: Queue | Exchange) -> Policy | None:
    """Returns the matching policy with the highest priority. It skips patterns that it cannot read."""
    targets = ("all", "exchanges") if isinstance(item, Exchange) else ("all", "queues", QUEUE_TARGETS[item.type])
    matching = (policy for policy in policies if policy.apply_to in targets and _matches(policy.pattern, item.name))
    return max(matching, key=lambda policy: policy.priority, default=None)


def _matches(pattern: object, name: str) -> bool:
    compiled = _compile(pattern) if isinstance(pattern, str) else None
    return bool(compiled and compiled.search(name))


@cache
def _compile(pattern: str) -> re.Pattern[str] | None:
    """Returns None for syntax that RabbitMQ may know but Python does not."""
    try:
        return re.compile(pattern)
    except re.error:
        return None
