"""Converts the library's data classes to those of the routing model, which resolves policies and draws diagrams."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from enum import Enum
from typing import Any

from eco2._routing import objects
from eco2._routing.diagram import draw_vhost
from eco2._routing.losses import SIMPLIFY
from eco2._routing.settings import APPLY_TO
from eco2._routing.vhost import VhostModel

from ..engine.errors import warn_once
from ..engine.inputs import is_plain
from .definitions import Binding, Definitions, Exchange, Policy, Queue

QUEUE_TARGETS = {"quorum": "quorum_queues", "classic": "classic_queues", "stream": "streams"}
"""The ``apply_to`` that selects each type of queue."""
POLICY_TARGETS = (*QUEUE_TARGETS.values(), "queues", "exchanges", "all")


def find_policy(policies: Iterable[Policy], item: Queue | Exchange) -> Policy | None:
    """Returns the policy that the broker applies. It skips patterns that are unreadable or take too long."""
    target = _convert_destination(item)
    applied = VhostModel(objects=[target, *map(_convert_policy, filter(_is_readable, policies))]).find_policy(target)
    return applied.origin if applied else None


def list_policy_targets(definitions: Definitions) -> Iterator[tuple[Policy, Queue | Exchange]]:
    """Pairs each policy with everything that it may match. An unreadable pattern may match any name.

    It warns about a pattern that takes too long.
    """
    vhost = _build_model(definitions)
    for slow, targets in vhost.slow_policies.items():
        warn_once(f"The policy {slow.name!r} was not checked, because its pattern takes too long. {SIMPLIFY}.")
        yield from ((slow.origin, target.origin) for target in targets if target.origin)
    unreadable = [policy for policy in definitions.policies if not _is_readable(policy)]
    for target in vhost.list_objects(objects.Destination):
        matching = [policy.origin for policy in vhost.list_matching_policies(target)]
        possible = [policy for policy in unreadable if vhost.get_type(target) in APPLY_TO[policy.apply_to]]
        yield from ((policy, target.origin) for policy in (*matching, *possible))


def is_for_one_name(policy: Policy) -> bool:
    return _convert_policy(policy).is_for_one_name


def draw_topology(definitions: Definitions, retries: Mapping[str, Sequence[str]]) -> str:
    return draw_vhost(_build_model(definitions), retries)


def build_plain_model(definitions: Definitions) -> VhostModel:
    """Returns a model whose policies lack the values that are Outputs."""
    vhost = _build_model(definitions)
    return replace(vhost, objects=list(map(_omit_outputs, vhost.objects)))


def _omit_outputs(item: objects.Declared) -> objects.Declared:
    if not isinstance(item, objects.Policy):
        return item
    return replace(item, definition={key: value for key, value in item.definition.items() if is_plain(value)})


def _is_readable(policy: Policy) -> bool:
    """A pattern may be an Output, or have syntax that RabbitMQ knows but Python does not."""
    return isinstance(policy.pattern, str) and objects.compile_pattern(policy.pattern) is not None


def _build_model(definitions: Definitions) -> VhostModel:
    return VhostModel(
        objects=[
            *map(_convert_destination, definitions.exchanges),
            *map(_convert_destination, definitions.queues),
            *map(_convert_binding, definitions.bindings),
            *map(_convert_policy, filter(_is_readable, definitions.policies)),
        ]
    )


def convert_object(item: Exchange | Queue | Binding | Policy) -> objects.Declared:
    """Converts an object without Outputs, with the values that the broker will get."""
    if isinstance(item, Policy):
        return replace(_convert_policy(item), definition=_as_sent(item.definition))
    converted = _convert_binding(item) if isinstance(item, Binding) else _convert_destination(item)
    return replace(converted, arguments=_as_sent(converted.arguments))


def _as_sent(values: Mapping[str, Any]) -> dict[str, Any]:
    """Pulumi omits None, and does not distinguish 5.0 from 5."""
    present = {key: value for key, value in values.items() if value is not None}
    return dict(json.loads(json.dumps(present, default=_to_json), parse_float=_parse_number))


def _to_json(value: Any) -> Any:
    return value.value if isinstance(value, Enum) else dict(value) if isinstance(value, Mapping) else list(value)


def _parse_number(text: str) -> float:
    number = float(text)
    return int(number) if number.is_integer() else number


def _convert_destination(item: Queue | Exchange) -> objects.Destination:
    if isinstance(item, Exchange):
        kind = "" if item.existing else item.type
        return objects.Exchange(origin=item, name=item.name, type=kind, arguments=item.arguments)
    return objects.Queue(origin=item, name=item.name, arguments={**item.arguments, "x-queue-type": item.type})


def _convert_binding(binding: Binding) -> objects.Binding:
    return objects.Binding(
        source=binding.exchange,
        destination=binding.queue or binding.to_exchange,
        to_queue=bool(binding.queue),
        key=binding.routing_key,
        arguments=binding.arguments,
    )


def _convert_policy(policy: Policy) -> objects.Policy:
    return objects.Policy(
        origin=policy,
        name=policy.name,
        pattern=str(policy.pattern),
        definition=policy.definition,
        apply_to=policy.apply_to,
        priority=policy.priority,
    )
