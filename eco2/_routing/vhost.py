"""One vhost of one broker, with the effective settings of its queues and exchanges."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cached_property
from typing import Any, TypeVar

from .objects import Binding, Declared, Destination, Exchange, Policy, Queue, compile_pattern, is_invalid_pattern
from .series import Behaviour, Series, find_behaviour, is_before_4
from .settings import APPLY_TO, CLASSIC, EXCHANGE, LENGTHS, QUORUM, STREAM

Kind = TypeVar("Kind", bound=Declared)

BUILT_IN = {
    **{f"amq.{kind}": kind for kind in ("direct", "fanout", "headers", "topic")},
    **{f"amq.rabbitmq.{name}": "topic" for name in ("event", "log", "trace")},
    "amq.match": "headers",
    # As an alternate exchange, the default exchange does not route by name, but a policy still applies to it.
    "": "direct",
}
QUORUM_DEFAULTS = {"delivery-limit": 20}
_POLICY_FIRST = ("overflow", "delayed-retry-type")
"""For these settings, a quorum queue prefers its policy to its argument."""


@dataclass(frozen=True, kw_only=True, eq=False)
class VhostModel:
    objects: Sequence[Declared]
    default_queue_type: str | None = CLASSIC
    """None if it is unknown. The model then assumes classic queues."""
    plugins: Sequence[str] | None = ()
    """The broker's additional plugins, or None if they are unknown."""
    series: Series | None = None
    """The broker's release series, such as (4, 3) or (4, 3, 9), or None if it is unknown."""
    assumed: Behaviour | None = None
    """Stands for an unknown series while ``check_with_series`` tries each one."""
    permits: Mapping[str, bool | None] = field(default_factory=dict)
    """Whether rabbitmq.conf permits each deprecated feature that it names. None stands for an unknown value."""
    external: Sequence[str] = ()
    """Patterns for the queues and exchanges that someone else may declare and bind."""
    existing: Collection[str] = ()
    """The exchanges that someone else is known to declare. Routes are not followed beyond them."""
    bound_elsewhere: Collection[str] = ()
    """The exchanges that may have further bindings, besides the declared ones."""
    shovel_sources: Collection[str] = ()
    """The exchanges to which a shovel binds a queue of its own."""
    has_unread_objects: bool = False
    unrouted: Mapping[str, str] = field(default_factory=dict)
    """For each exchange, the queue that keeps its unrouted messages and is not among the objects. See unrouted.py."""

    @cached_property
    def behaviour(self) -> Behaviour:
        return self.assumed or find_behaviour(self.series)

    def list_objects(self, kind: type[Kind]) -> list[Kind]:
        return [item for item in self.objects if isinstance(item, kind)]

    @cached_property
    def queues(self) -> Mapping[str, Queue]:
        return {queue.name: queue for queue in self.list_objects(Queue)}

    @cached_property
    def exchanges(self) -> Mapping[str, Exchange]:
        built_in = [Exchange(name=name, type=kind) for name, kind in BUILT_IN.items()]
        return {exchange.name: exchange for exchange in (*built_in, *self.list_objects(Exchange))}

    @cached_property
    def destinations(self) -> Sequence[Destination]:
        return [*self.queues.values(), *self.exchanges.values()]

    @cached_property
    def bindings(self) -> Mapping[str, list[Binding]]:
        """The bindings of each source exchange that has any."""
        found = defaultdict(list)
        for binding in self.list_objects(Binding):
            found[binding.source].append(binding)
        return dict(found)

    def list_ignored_keys(self, exchange: Exchange) -> Mapping[str, set[str]]:
        """Returns the keys with which destinations seem to select messages, although each of them gets all.

        It is empty if they all have the same keys.
        """
        keys = defaultdict(set)
        for binding in self.bindings.get(exchange.name, ()):
            if exchange.routing_type == "fanout" or (exchange.routing_type == "headers" and not binding.conditions):
                keys[binding.destination].add(binding.key)
        selective = {name: own for name, own in keys.items() if own.isdisjoint(("", "#"))}
        return selective if len(set(map(frozenset, selective.values()))) > 1 else {}

    def get_subject(self, exchange: str) -> Declared:
        """Returns the object at which to report a bound exchange. A built-in exchange has no declaration."""
        return self.bindings[exchange][0] if exchange in BUILT_IN else self.exchanges[exchange]

    def may_be_external(self, name: str) -> bool:
        return any(fnmatchcase(name, pattern) for pattern in self.external)

    def is_unused(self, exchange: Destination) -> bool:
        return exchange.name in BUILT_IN and exchange.name not in self.bindings

    @cached_property
    def unreadable_policies(self) -> list[Policy]:
        """The policies whose patterns only PCRE can read."""
        unread = (policy for policy in self.list_objects(Policy) if not compile_pattern(policy.pattern))
        return [policy for policy in unread if not is_invalid_pattern(policy.pattern)]

    @cached_property
    def slow_policies(self) -> Mapping[Policy, list[Destination]]:
        """The targets for which each pattern takes too long. The model does not apply the policy to them."""
        found = defaultdict(list)
        for policy, names in self._selections.items():
            for target in () if all(names.values()) else self.destinations:
                if names.get(target.name) is False and self.get_type(target) in APPLY_TO.get(policy.apply_to, ()):
                    found[policy].append(target)
        return dict(found)

    @cached_property
    def _selections(self) -> Mapping[Policy, Mapping[str, bool]]:
        names = dict.fromkeys(target.name for target in self.destinations)
        return {policy: policy.select(names) for policy in self.list_objects(Policy)}

    @property
    def is_complete(self) -> bool:
        return not (self.has_unread_objects or self.unreadable_policies or self.slow_policies)

    def get_type(self, target: Destination) -> str:
        if isinstance(target, Exchange):
            return EXCHANGE
        # A temporary queue cannot be replicated, so the vhost's default does not apply to it.
        default = self.default_queue_type if target.durable and not target.auto_delete else CLASSIC
        return str(target.arguments.get("x-queue-type") or default or CLASSIC)

    def get_type_doubt(self, target: Destination) -> str:
        is_known = isinstance(target, Exchange) or "x-queue-type" in target.arguments or self.default_queue_type
        return "" if is_known else "the vhost has another default queue type"

    @cached_property
    def policies_by_name(self) -> Mapping[str, list[Policy]]:
        """The policies whose patterns match each name, with the highest priority first."""
        found: dict[str, list[Policy]] = {target.name: [] for target in self.destinations}
        for policy in sorted(self.list_objects(Policy), key=lambda policy: -policy.priority):
            for name, matches in self._selections[policy].items():
                if matches:
                    found[name].append(policy)
        return found

    def list_matching_policies(self, target: Destination, *, is_operator: bool = False) -> list[Policy]:
        return [
            policy
            for policy in self.policies_by_name[target.name]
            if policy.is_operator == is_operator and self.get_type(target) in APPLY_TO.get(policy.apply_to, ())
        ]

    def find_policy(self, target: Destination, *, is_operator: bool = False) -> Policy | None:
        """Returns the one policy that the broker applies."""
        for policy in self.list_matching_policies(target, is_operator=is_operator):
            if not self.behaviour.find_unsupported(policy.definition, self.get_type(target)):
                return policy
        return None

    @cached_property
    def settings(self) -> Mapping[Destination, Mapping[str, Any]]:
        """The effective settings of each queue and exchange, by policy key."""
        return {target: self._resolve_settings(target) for target in self.destinations}

    def _resolve_settings(self, target: Destination) -> dict[str, Any]:
        kind = self.get_type(target)
        policies: dict[str, Any] = {}
        for is_operator in (False, True):
            if policy := self.find_policy(target, is_operator=is_operator):
                policies = _merge(policies, self.behaviour.select_effective(policy.definition, kind))
        settings = _merge(policies, self.behaviour.select_effective(self._read_arguments(target), kind))
        if kind == STREAM:
            # A stream prefers its policy to its argument, even if that has the lower limit.
            return settings | policies
        if kind != QUORUM:
            return settings
        defaults = {} if is_before_4(self.series) else QUORUM_DEFAULTS
        return defaults | settings | {key: policies[key] for key in _POLICY_FIRST if key in policies}

    def list_limits(self, queue: Queue) -> dict[str, Any]:
        """Returns the settings at which the queue removes a message that no consumer has rejected."""
        settings = self.settings[queue]
        keys = ["message-ttl", "max-age"]
        if settings.get("delivery-limit", -1) >= 0:
            keys.append("delivery-limit")
        overflow = self.get_overflow(queue)
        if overflow == "drop-head" or (overflow == "reject-publish-dlx" and "dead-letter-exchange" in settings):
            keys += LENGTHS
        return {key: settings[key] for key in keys if key in settings}

    def get_overflow(self, queue: Queue) -> str:
        """Returns what the queue does when it is full. A quorum queue does not support ``reject-publish-dlx``."""
        overflow = str(self.settings[queue].get("overflow", "drop-head"))
        return "drop-head" if overflow == "reject-publish-dlx" and self.get_type(queue) == QUORUM else overflow

    def confirms_dead_letters(self, queue: Queue) -> bool:
        """Returns whether the queue keeps a dead letter until its targets have accepted it."""
        is_requested = self.settings[queue].get("dead-letter-strategy") == "at-least-once"
        return is_requested and self.get_overflow(queue) == "reject-publish"

    def find_source(self, target: Destination, key: str) -> Declared | None:
        """Returns the object that gives a setting its effective value, or None for a default."""
        value = self.settings[target].get(key, ...)
        if self._read_arguments(target).get(key) == value:
            return target
        policies = (self.find_policy(target), self.find_policy(target, is_operator=True))
        return next((policy for policy in policies if policy and policy.definition.get(key) == value), None)

    def _read_arguments(self, target: Destination) -> Mapping[str, Any]:
        if isinstance(target, Exchange):
            return target.arguments
        known = self.behaviour.arguments
        return {name.removeprefix("x-"): value for name, value in target.arguments.items() if name in known}


def _merge(weaker: Mapping[str, Any], stronger: Mapping[str, Any]) -> dict[str, Any]:
    """Of two limits, the lower one applies. A negative number means that there is no limit."""
    merged = {**weaker, **stronger}
    for key in weaker.keys() & stronger.keys():
        if isinstance(merged[key], int):
            merged[key] = min(weaker[key], stronger[key], key=lambda limit: (limit < 0, limit))
    return merged
