"""Finds the policy that RabbitMQ applies to a queue or an exchange."""

import re
from collections import defaultdict
from collections.abc import Iterable
from functools import cache

from .definitions import Exchange, Policy, Queue

QUEUE_TARGETS = {"quorum": "quorum_queues", "classic": "classic_queues", "stream": "streams"}
"""The ``apply_to`` that selects each type of queue."""
POLICY_TARGETS = (*QUEUE_TARGETS.values(), "queues", "exchanges", "all")
_ONE_NAME = re.compile(r"\^((?:[\w-]|\\\W)+)\$")


class PolicyIndex:
    """Looks up the policies for one name directly, because a vhost may have a policy for each of its queues."""

    def __init__(self, policies: Iterable[Policy]) -> None:
        self._by_name: defaultdict[str, list[Policy]] = defaultdict(list)
        self._others: list[Policy] = []
        for policy in policies:
            if isinstance(policy.pattern, str) and (found := _ONE_NAME.fullmatch(policy.pattern)):
                self._by_name[re.sub(r"\\(.)", r"\1", found[1])].append(policy)
            else:
                self._others.append(policy)

    def list_candidates(self, item: Queue | Exchange) -> list[Policy]:
        """Returns the policies that match, and those whose pattern cannot be read."""
        policies = (*self._by_name[item.name], *self._others)
        return [policy for policy in policies if _matches(policy, item) is not False]


def find_policy(policies: Iterable[Policy], item: Queue | Exchange) -> Policy | None:
    """Returns the matching policy with the highest priority. It skips patterns that it cannot read."""
    matching = (policy for policy in policies if _matches(policy, item))
    return max(matching, key=lambda policy: policy.priority, default=None)


def _matches(policy: Policy, item: Queue | Exchange) -> bool | None:
    """Returns None if the pattern cannot be read."""
    targets = ("all", "exchanges") if isinstance(item, Exchange) else ("all", "queues", QUEUE_TARGETS[item.type])
    if policy.apply_to not in targets:
        return False
    compiled = _compile(policy.pattern) if isinstance(policy.pattern, str) else None
    return bool(compiled.search(item.name)) if compiled else None


@cache
def _compile(pattern: str) -> re.Pattern[str] | None:
    """Returns None for syntax that RabbitMQ may know but Python does not."""
    try:
        return re.compile(pattern)
    except re.error:
        return None
