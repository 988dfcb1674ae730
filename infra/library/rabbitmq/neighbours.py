"""What the routing check knows about the objects that may be in a vhost, but are not part of its model.

These are a program's own resources, and the objects of components that may or may not use the same vhost. They are
never refused. They only make the check more cautious about the names that they mention.

The resources of charts and remote components are not visible here, and neither are those that a later ``apply``
declares. If a neighbour, a client's permissions or a secret value may complete a route, only the policy pack judges it.
"""

import glob
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple, TypeGuard

import pulumi

from eco2._routing.objects import Policy, compile_pattern
from eco2._routing.placeholders import has_placeholder
from eco2._routing.vhost import VhostModel

from ..engine.resource_types import RABBITMQ_PREFIX
from . import definitions as own
from .objects import RabbitmqObject

_PROVIDER = "rabbitmq:"
_NAME_FIELDS = {"Exchange": ("name",), "Queue": ("name",), "Binding": ("source", "destination")}
_POLICIES = ("Policy", "OperatorPolicy")
_UNREAD_KINDS = ("Shovel", "SuperStream", *(f"{kind}Patch" for kind in (*_NAME_FIELDS, *_POLICIES)))
_UNKNOWN = object()


class Location(NamedTuple):
    """Identifies a vhost. Each part can be an Output."""

    namespace: object
    broker: object
    vhost: object

    def may_equal(self, other: "Location") -> bool:
        pairs = zip(self, other, strict=True)
        return all(first == second or not (is_known(first) and is_known(second)) for first, second in pairs)


@dataclass(frozen=True)
class Neighbour:
    location: Location
    names: tuple[object, ...] = ()
    """The queues and exchanges that it declares or binds."""
    pattern: object = own.NOTHING
    """The pattern of a policy."""
    bindable: object = own.NOTHING
    """The pattern for the exchanges to which a user may bind queues."""


def is_known(value: object) -> TypeGuard[str]:
    return isinstance(value, str) and not has_placeholder(value)


def describe_object(location: Location, item: own.Exchange | own.Queue | own.Binding | own.Policy) -> Neighbour:
    if isinstance(item, own.Policy):
        return Neighbour(location, pattern=item.pattern)
    if isinstance(item, own.Binding):
        return Neighbour(location, (item.exchange, item.queue or item.to_exchange))
    return Neighbour(location, (item.name,))


def describe_resource(resource: pulumi.ResourceTransformationArgs) -> Neighbour | None:
    """Reads a resource of the topology operator or of pulumi-rabbitmq. Returns None if it cannot affect a route."""
    if not resource.type_.startswith((RABBITMQ_PREFIX, _PROVIDER)):
        return None
    kind = resource.type_.rpartition(":")[2]
    if isinstance(resource.resource, RabbitmqObject) and kind != "Permission":
        return None
    spec = _get_field(resource.props, "spec") if resource.type_.startswith(RABBITMQ_PREFIX) else resource.props
    reference = _get_field(spec, "rabbitmqClusterReference")
    vhost = _get_field(spec, "vhost")
    location = Location(_UNKNOWN, _get_field(reference, "name"), "/" if vhost is None else vhost)
    if kind in _NAME_FIELDS:
        return Neighbour(location, tuple(_get_field(spec, name) for name in _NAME_FIELDS[kind]))
    if kind in _POLICIES:
        return Neighbour(location, pattern=_get_field(spec, "pattern"))
    if kind == "Permission":
        return _describe_permission(location, _get_field(spec, "permissions"))
    return Neighbour(location._replace(vhost=vhost), (_UNKNOWN,)) if kind in _UNREAD_KINDS else None


def _describe_permission(location: Location, rights: object) -> Neighbour | None:
    """A user that may declare nothing is not expected to bind anything."""
    if _get_field(rights, "configure") in (None, "", own.NOTHING):
        return None
    return Neighbour(location, bindable=_get_field(rights, "read") or own.NOTHING)


def _get_field(parent: Any, name: str) -> object:
    """Reads a dict, or an argument class of a generated SDK."""
    if isinstance(parent, pulumi.Output) or parent is _UNKNOWN:
        return _UNKNOWN
    return parent.get(name) if isinstance(parent, Mapping) else getattr(parent, name, None)


def allow_for(vhost: VhostModel, neighbours: Iterable[Neighbour]) -> VhostModel:
    """Returns a model that makes no claim which the neighbours could prove wrong."""
    names: set[str] = set()
    bindable: set[str] = set()
    is_incomplete = vhost.has_unread_objects
    declared = {*vhost.queues, *filter(None, vhost.exchanges)}
    for neighbour in neighbours:
        names.update(filter(is_known, neighbour.names))
        bindable |= _select(neighbour.bindable, declared)
        is_incomplete |= not all(map(is_known, neighbour.names)) or bool(_select(neighbour.pattern, declared))
    return replace(
        vhost,
        external=[*vhost.external, *map(glob.escape, names)],
        existing={*vhost.existing, *names},
        bound_elsewhere={*vhost.bound_elsewhere, *names, *bindable},
        has_unread_objects=is_incomplete,
    )


def _select(pattern: object, names: set[str]) -> set[str]:
    """Returns the names that a pattern may match."""
    if pattern == own.NOTHING:
        return set()
    if not is_known(pattern) or not compile_pattern(pattern):
        return names
    return set(Policy(name="", pattern=pattern, definition={}).select(names))
