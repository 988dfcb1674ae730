"""Finds the policy that RabbitMQ applies to a queue or an exchange."""

import re
from collections import defaultdict
from collections.abc import Iterable
from functools import cache

from .definitions import Exchange, Policy, Queue

QUEUE_TARGETS = {"quorum": "quorum_queues", "classic": "classic_queues", "stream": "streams"}
"""The ``apply_to`` that selects each type of queue."""
POLICY_TARGETS = (*QUEUE_TARGETS.values(), "queues", "exchanges", "all")
_CLASSIC_KEYS = {"queue-master-locator", "queue-mode"}
_QUORUM_KEYS = {
    "dead-letter-strategy",
    "delivery-limit",
    "max-in-memory-bytes",
    "max-in-memory-length",
    "target-group-size",
}
_STREAM_KEYS = {"initial-cluster-size", "max-age", "stream-max-segment-size-bytes"}
_NON_STREAM_KEYS = {
    "dead-letter-exchange",
    "dead-letter-routing-key",
    "expires",
    "max-length",
    "message-ttl",
    "overflow",
}
_UNSUPPORTED_KEYS = {
    "classic": _QUORUM_KEYS | _STREAM_KEYS,
    "quorum": _CLASSIC_KEYS | _STREAM_KEYS,
    "stream": _CLASSIC_KEYS | _QUORUM_KEYS | _NON_STREAM_KEYS,
}
"""A queue ignores a whole policy that has one of these keys.

The library cannot import the policy pack, which a project may replace. A unit test compares this with the pack's table.
"""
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
    """Returns the policy with the highest priority that the broker can apply. It skips unreadable patterns."""
    matching = (policy for policy in policies if _matches(policy, item) and _is_supported(policy, item))
    return max(matching, key=lambda policy: policy.priority, default=None)


def _is_supported(policy: Policy, item: Queue | Exchange) -> bool:
    return isinstance(item, Exchange) or _UNSUPPORTED_KEYS[item.type].isdisjoint(policy.definition)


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
