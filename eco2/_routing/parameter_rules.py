"""What RabbitMQ and its plugins require of runtime parameters: limits, operator policies, upstreams and shovels.

It does not check the parameters of other plugins, a URI's TLS options or the range of ``reconnect-delay``. Nor does it
check the limits of RabbitMQ 4.4.1 on the size of a policy or a global parameter.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from .amqp_uris import MECHANISMS, has_known_mechanisms, is_amqp_uri
from .field_rules import (
    BOOLEAN,
    INTEGER,
    NUMBER,
    SINCE_4_3,
    SINCE_4_4,
    TABLE,
    TEXT,
    Fault,
    Rule,
    check_fields,
    list_argument_rules,
    list_pattern_rules,
)
from .series import Behaviour
from .settings import ANYTHING, COUNT, POSITIVE, Values, one_of

COMPONENTS = {
    "vhost-limits": "",
    "operator_policy": "",
    "shovel": "shovel",
    "federation-upstream": "federation",
    "federation-upstream-set": "federation",
}
"""The plugin that each component needs, without the prefix ``rabbitmq_``."""
_FEDERATION_KEYS = ("federation-upstream", "federation-upstream-set", "federation-upstream-pattern")
_PROTOCOLS = ("amqp091", "amqp10", "local")


def _list_rules(values: Values, keys: str, **options: Any) -> list[Rule]:
    return [Rule(key, values, **options) for key in keys.split()]


def _count_or(*words: str) -> Values:
    description = f"{' or '.join(words)}, or {COUNT.description}"
    return Values(description, lambda value: value in words or COUNT.accepts(value))


def _list_uri_rules(key: str) -> list[Rule]:
    def for_each(accepts: Callable[[Any], bool]) -> Callable[[Any], bool]:
        return lambda value: all(map(accepts, value if isinstance(value, list) else [value]))

    form = "a URI such as amqp://user:password@host:5672/vhost, with special characters percent-encoded"
    mechanism = f"a URI whose auth_mechanism is {one_of(*MECHANISMS).description}"
    return [
        Rule(key, Values(form, for_each(is_amqp_uri)), is_required=True),
        Rule(key, Values(mechanism, for_each(has_known_mechanisms)), since=SINCE_4_4),
    ]


_STRINGS = Values(
    "an object with only strings", lambda value: TABLE.accepts(value) and all(map(TEXT.accepts, dict(value).values()))
)
_QUEUE_NAME = Values("a string of at most 255 bytes", lambda value: TEXT.accepts(value) and len(value.encode()) <= 255)
_ACK_MODE = Rule("ack-mode", one_of("on-confirm", "on-publish", "no-ack"))
_DELETE_AFTER = _count_or("never", "queue-length")

_LIMITS = _list_rules(INTEGER, "max-connections max-queues")
_OPERATOR_POLICY = (
    *list_pattern_rules("pattern"),
    Rule("priority", NUMBER, is_required=True),
    Rule("apply-to", TEXT),
    Rule("definition", TABLE, is_required=True),
)
_LINK = (
    *_list_rules(TEXT, "exchange queue consumer-tag"),
    *_list_rules(NUMBER, "prefetch-count reconnect-delay max-hops expires message-ttl"),
    *_list_rules(BOOLEAN, "trust-user-id bind-nowait"),
    _ACK_MODE,
    Rule("resource-cleanup-mode", one_of("default", "never")),
    Rule("queue-type", one_of("classic", "quorum")),
    Rule("channel-use-mode", one_of("multiple", "single")),
)
_PROPERTIES = (
    *_list_rules(TEXT, "content_type content_encoding correlation_id reply_to expiration message_id type"),
    *_list_rules(TEXT, "user_id app_id cluster_id"),
    *_list_rules(NUMBER, "delivery_mode priority timestamp"),
)
_SHOVEL = (
    *_list_uri_rules("src-uri"),
    *_list_uri_rules("dest-uri"),
    *_list_rules(one_of(*_PROTOCOLS), "src-protocol dest-protocol"),
    *_list_rules(BOOLEAN, "internal dest-add-forward-headers dest-add-timestamp-header"),
    _ACK_MODE,
    Rule("internal_owner", ANYTHING),
    Rule("reconnect-delay", NUMBER),
    Rule("src-consumer-name", TEXT, since=SINCE_4_3),
    Rule("src-delete-after-duration", POSITIVE, since=SINCE_4_3),
)
_LOCAL_SOURCE = (
    *_list_rules(TEXT, "src-exchange src-exchange-key src-queue"),
    *list_argument_rules("src-queue-args"),
    *list_argument_rules("src-consumer-args"),
    Rule("src-delete-after", _DELETE_AFTER),
    Rule("src-predeclared", BOOLEAN),
)
_LOCAL_DESTINATION = (
    *_list_rules(TEXT, "dest-exchange dest-exchange-key"),
    Rule("dest-queue", _QUEUE_NAME),
    *list_argument_rules("dest-queue-args"),
    Rule("dest-predeclared", BOOLEAN),
)
_SOURCES = {
    "local": _LOCAL_SOURCE,
    "amqp091": (
        *_LOCAL_SOURCE,
        *_list_rules(NUMBER, "prefetch-count src-prefetch-count"),
        Rule("delete-after", _DELETE_AFTER),
    ),
    "amqp10": (
        Rule("src-address", TEXT, is_required=True),
        Rule("src-prefetch-count", NUMBER),
        Rule("src-delete-after", _count_or("never")),
        Rule("src-predeclared", BOOLEAN, since=SINCE_4_3),
        Rule("src-consumer-args", TABLE, since=SINCE_4_3),
    ),
}
_DESTINATIONS = {
    "local": _LOCAL_DESTINATION,
    "amqp091": (
        *_LOCAL_DESTINATION,
        *_list_rules(BOOLEAN, "add-forward-headers add-timestamp-header"),
        *_list_rules(
            TABLE, "publish-properties dest-publish-properties", fields=_PROPERTIES, allows_other_fields=False
        ),
    ),
    "amqp10": (
        Rule("dest-address", TEXT, is_required=True),
        *_list_rules(_STRINGS, "dest-application-properties dest-message-annotations dest-properties"),
        Rule("dest-predeclared", BOOLEAN, since=SINCE_4_3),
    ),
}


def check_parameter(fields: Mapping[str, Any], behaviour: Behaviour) -> Iterator[Fault]:
    value = fields.get("value")
    match fields.get("component"):
        case "vhost-limits":
            yield from check_fields(
                fields, [Rule("name", Values("limits", lambda name: name == "limits"))], behaviour.series
            )
            yield from _check_value(fields, _LIMITS, behaviour)
        case "operator_policy":
            yield from _check_value(fields, _OPERATOR_POLICY, behaviour)
            if isinstance(value, dict):
                yield from check_policy_definition(value.get("definition"), behaviour, "value.definition.")
        case "federation-upstream":
            yield from _check_value(fields, (*_list_uri_rules("uri"), *_LINK), behaviour)
        case "federation-upstream-set" if isinstance(value, list):
            for member in value:
                yield from _check_value(
                    {"value": member}, (Rule("upstream", TEXT, is_required=True), *_LINK), behaviour
                )
        case "federation-upstream-set" if value != {}:
            yield Fault("value must be a list of objects")
        case "shovel":
            yield from _check_shovel(fields, behaviour)


def _check_value(fields: Mapping[str, Any], rules: Sequence[Rule], behaviour: Behaviour) -> Iterator[Fault]:
    rule = Rule("value", TABLE, is_required=True, fields=rules, allows_other_fields=False)
    return check_fields({"value": {}} if fields.get("value") == [] else fields, [rule], behaviour.series)


def _check_shovel(fields: Mapping[str, Any], behaviour: Behaviour) -> Iterator[Fault]:
    value = fields["value"] if isinstance(fields.get("value"), dict) else {}
    source, destination = (str(value.get(f"{end}-protocol", "amqp091")) for end in ("src", "dest"))
    if source not in _PROTOCOLS or destination not in _PROTOCOLS:
        yield from check_fields(value, _SHOVEL, behaviour.series, "value.")
        return
    yield from _check_value(fields, (*_SHOVEL, *_SOURCES[source], *_DESTINATIONS[destination]), behaviour)
    if value and source != "amqp10" and not value.keys() & {"src-queue", "src-exchange"}:
        yield Fault("it has neither value.src-queue nor value.src-exchange", is_missing=True)
    for end in ("src", "dest"):
        if value.keys() >= {f"{end}-queue", f"{end}-exchange"}:
            yield Fault(f"it can have value.{end}-queue or value.{end}-exchange, but not both")
        yield from _check_declared_arguments(value, f"{end}-queue-args", behaviour)
    if value.get("ack-mode") == "no-ack" and type(value.get("src-delete-after", value.get("delete-after"))) is int:
        yield Fault("value.ack-mode cannot be no-ack if the shovel ends after a number of messages")


def _check_declared_arguments(value: Mapping[str, Any], key: str, behaviour: Behaviour) -> Iterator[Fault]:
    """A shovel declares its queues with these arguments."""
    rules = [Rule(name, setting.argument_values or setting.values) for name, setting in behaviour.arguments.items()]
    if isinstance(arguments := value.get(key), dict):
        yield from check_fields(arguments, rules, behaviour.series, f"value.{key}.")


def check_policy_definition(definition: object, behaviour: Behaviour, path: str) -> Iterator[Fault]:
    """Checks what the routing model does not, or what the reader corrects before the model sees it."""
    if not isinstance(definition, dict):
        return
    for key, value in definition.items():
        setting = behaviour.policy_keys.get(key)
        if setting and isinstance(value, float) and value.is_integer() and setting.values.accepts(int(value)):
            yield Fault(f"{path}{key} must be {INTEGER.description}")
    if sum(key in definition for key in _FEDERATION_KEYS) > 1:
        yield Fault(f"it can have only one of {', '.join(_FEDERATION_KEYS)}")
    if isinstance(definition.get("federation-upstream-pattern"), str):
        yield from check_fields(definition, list_pattern_rules("federation-upstream-pattern"), behaviour.series, path)
