"""Converts one custom resource to an object of the routing model, with the defaults of the operator's CRDs."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from eco2._routing.objects import Binding, Declared, Exchange, Policy, Queue
from eco2._routing.placeholders import has_placeholder
from eco2._routing.settings import SETTINGS

from ..resources import UNKNOWN, Resource, has_unknown

REFERENCE = "rabbitmqClusterReference"
_DESTINATION = {"name": "", "vhost": "/", "durable": False, "autoDelete": False, "arguments": {}}
_POLICY = {"name": "", "vhost": "/", "pattern": "", "priority": 0, "definition": {}}
DEFAULTS: Mapping[str, Mapping[str, Any]] = {
    "Queue": {**_DESTINATION, "type": ""},
    "Exchange": {**_DESTINATION, "type": "direct"},
    "Binding": {
        "vhost": "/",
        "source": "",
        "destination": "",
        "destinationType": "",
        "routingKey": "",
        "arguments": {},
    },
    "Policy": {**_POLICY, "applyTo": "all"},
    "OperatorPolicy": {**_POLICY, "applyTo": "queues"},
    "Vhost": {"name": "", "defaultQueueType": ""},
    **{kind: {"name": "", "vhost": "/"} for kind in ("Shovel", "Federation", "SuperStream")},
    **{kind: {"vhost": "", "user": "", "userReference": {}} for kind in ("Permission", "TopicPermission")},
    "User": {},
}
"""The fields that the rules read from each kind. A value must have the type of its default."""
DURABLE_BY_WEBHOOK = "the topology operator's webhook makes it durable, as that of release 1.20 does"


class Location(NamedTuple):
    """Identifies a vhost. An unknown part is None."""

    namespace: str | None
    broker: str | None
    vhost: str | None

    def may_equal(self, other: "Location") -> bool:
        return all(None in pair or pair[0] == pair[1] for pair in zip(self, other, strict=True))


def locate(resource: Resource) -> Location:
    reference = resource.get_part(f"spec.{REFERENCE}")
    return Location(
        first_text(reference.get("namespace"), resource.get("metadata.namespace"), "default"),
        first_text(reference.get("name"), reference.get("connectionSecret.name")),
        first_text(resource.get("spec.name" if resource.kind == "Vhost" else "spec.vhost"), "/"),
    )


def first_text(*values: Any) -> str | None:
    """Returns the first value that is set, or None if that is unknown."""
    found = next((value for value in values if value is UNKNOWN or value), "")
    return None if found is UNKNOWN else str(found)


def is_hidden(resource: Resource, path: str) -> bool:
    """Returns whether a value is unknown, or is a secret that no message may repeat."""
    value = resource.get(path)
    return has_unknown(value) or resource.is_secret(path) or has_placeholder(value)


def get_field(resource: Resource, name: str) -> Any:
    value = resource.get(f"spec.{name}")
    return DEFAULTS[resource.kind][name] if value is not UNKNOWN and value in (None, "") else value


def omits_durable(resource: Resource) -> bool:
    """Returns whether a queue leaves its durability to the operator. Eco²'s components omit the field to mean false."""
    return resource.kind == "Queue" and resource.get("spec.durable") is None and not resource.is_eco2


def read_object(resource: Resource) -> Declared | None:
    """Returns None if a value that matters for routing is hidden, or has the wrong type."""
    spec = {name: _read_field(resource, name) for name in DEFAULTS[resource.kind] if name != "vhost"}
    if resource.kind not in ("Queue", "Exchange", "Binding", "Policy", "OperatorPolicy"):
        return Declared(origin=resource)
    if None in spec.values():
        return None
    if resource.kind == "Binding":
        return _read_binding(resource, spec)
    return _read_policy(resource, spec) if "pattern" in spec else _read_destination(resource, spec)


def _read_field(resource: Resource, name: str) -> Any:
    value = get_field(resource, name)
    if type(value) is not type(DEFAULTS[resource.kind][name]):
        return None
    if not is_hidden(resource, f"spec.{name}"):
        return value
    if not isinstance(value, dict):
        return None
    # Leaving out a hidden number changes no route. SETTINGS lacks delayed-retry-min, whose absence is a mistake.
    known = {key: item for key, item in value.items() if not is_hidden(resource, f"spec.{name}.{key}")}
    hidden = [SETTINGS.get(key.removeprefix("x-")) for key in value.keys() - known.keys()]
    return known if known and hidden and all(setting and setting.values.accepts(1) for setting in hidden) else None


def _read_destination(resource: Resource, spec: Mapping[str, Any]) -> Queue | Exchange:
    common = {"origin": resource, "name": spec["name"], "durable": spec["durable"], "auto_delete": spec["autoDelete"]}
    if resource.kind == "Exchange":
        return Exchange(type=spec["type"], arguments=spec["arguments"], **common)
    arguments = spec["arguments"] | ({"x-queue-type": spec["type"]} if spec["type"] else {})
    return Queue(arguments=arguments, durability_doubt=DURABLE_BY_WEBHOOK if omits_durable(resource) else "", **common)


def _read_binding(resource: Resource, spec: Mapping[str, Any]) -> Binding:
    return Binding(
        origin=resource,
        source=spec["source"],
        destination=spec["destination"],
        # Without a destination type, the operator binds an exchange.
        to_queue=spec["destinationType"] == "queue",
        key=spec["routingKey"],
        arguments=spec["arguments"],
    )


def _read_policy(resource: Resource, spec: Mapping[str, Any]) -> Policy:
    return Policy(
        origin=resource,
        name=spec["name"],
        pattern=spec["pattern"],
        definition=spec["definition"],
        apply_to=spec["applyTo"],
        priority=spec["priority"],
        is_operator=resource.kind == "OperatorPolicy",
    )
