"""What RabbitMQ's loader requires of the entries in each section of a definitions file.

tests/containers/test_definitions_loader.py compares these rules with a real broker.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from .field_rules import (
    BOOLEAN,
    INTEGER,
    NUMBER,
    OBJECT,
    SINCE_4_3,
    SINCE_4_4,
    TABLE,
    TEXT,
    Fault,
    Rule,
    always,
    check_fields,
    is_list,
    list_argument_rules,
    list_pattern_rules,
)
from .parameter_rules import check_parameter, check_policy_definition
from .refusals import suggest_upgrade
from .series import OLDEST, Behaviour, format_series
from .settings import ANYTHING, POSITIVE, QUEUE_TYPES, Values, one_of

_ATOM_LENGTH = 255
"""The broker converts tags and some names to Erlang atoms."""
_BASE64 = re.compile(r"(?:[A-Za-z0-9+/]{4})*+(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?")
_HASHES = tuple(f"rabbit_password_hashing_{name}" for name in ("sha256", "sha512", "md5"))
_PBKDF2 = "rabbit_password_hashing_pbkdf2_sha256"
_NO_LOGIN = "the user cannot log in"
_QUEUE_MODULES = tuple(f"rabbit_{kind}_queue" for kind in QUEUE_TYPES)


def _list_tags(value: Any) -> list[Any]:
    return value.split(",") if isinstance(value, str) else value or []


def _are_tags(value: object) -> bool:
    return isinstance(value, str | list) and all(isinstance(tag, str) for tag in _list_tags(value))


def _is_base64(value: object) -> bool:
    return isinstance(value, str) and bool(_BASE64.fullmatch(re.sub(r"[ \t\r\n]", "", value)))


def _name_types(*other_names: str | None) -> Values:
    return Values(one_of(*QUEUE_TYPES).description, lambda value: value in (*QUEUE_TYPES, "undefined", *other_names))


_TAGS = Values("a list of strings, or one string with commas", _are_tags)
_SHORT_TAGS = Values(
    f"words of at most {_ATOM_LENGTH} characters",
    lambda value: all(len(tag) <= _ATOM_LENGTH for tag in _list_tags(value)),
)
_NAME = Rule("name", TEXT, is_required=True, may_load=always)
_VHOST = Rule("vhost", TEXT)
_ARGUMENTS = list_argument_rules("arguments")
_GRANT = (Rule("user", TEXT, is_required=True), Rule("vhost", TEXT, is_required=True))
_VHOST_TAGS = (
    Rule("tags", Values(_TAGS.description, lambda value: value is None or _are_tags(value)), may_load=is_list),
    Rule("tags", _SHORT_TAGS),
)
_METADATA = (
    *_VHOST_TAGS,
    Rule("default_queue_type", _name_types(*_QUEUE_MODULES, "", None)),
    Rule("default_queue_type", _name_types(*_QUEUE_MODULES), until=OLDEST.series),
    Rule(
        "default_queue_type",
        _name_types("", None),
        may_load=always,
        effect="RabbitMQ refuses the queues that rely on it",
        doubt="every queue has the argument x-queue-type",
    ),
)
_LIMITS = (Rule("max-connections", INTEGER), Rule("max-channels", INTEGER))
_HASH_RULES = (
    Rule("password_hash", Values("Base64, as `rabbitmqctl hash_password` prints it", _is_base64), may_load=is_list),
    Rule(
        "hashing_algorithm",
        Values(one_of(*_HASHES).description, lambda value: value in (*_HASHES, _PBKDF2)),
        may_load=always,
        effect=_NO_LOGIN,
    ),
    Rule(
        "hashing_algorithm",
        one_of(*_HASHES),
        may_load=always,
        effect=_NO_LOGIN,
        fix=suggest_upgrade(format_series(SINCE_4_4), "hash the password again with one of these algorithms"),
        until=(4, 3),
    ),
)
_OLD_FLAG = Values("true or false", lambda value: isinstance(value, bool) or value in ("true", "false"))
_EXCHANGE_ARGUMENTS = {
    "x-consistent-hash": (
        Rule("hash-header", TEXT),
        Rule("hash-property", one_of("correlation_id", "message_id", "timestamp")),
    ),
    "x-recent-history": (Rule("x-recent-history-length", POSITIVE),),
}
_RULES: Mapping[str, Sequence[Rule]] = {
    "users": (
        _NAME,
        Rule("password", TEXT),
        Rule("tags", _TAGS, may_load=is_list),
        Rule("tags", _SHORT_TAGS),
        Rule("tags", Values("at most 32 words", lambda value: len(_list_tags(value)) <= 32), since=SINCE_4_3),
        Rule("limits", OBJECT, fields=_LIMITS, allows_other_fields=False),
        Rule("permissions", OBJECT),
    ),
    "vhosts": (
        _NAME,
        Rule("tracing", BOOLEAN),
        *_VHOST_TAGS,
        Rule("metadata", OBJECT, until=OLDEST.series),
        Rule("metadata", ANYTHING, fields=_METADATA),
    ),
    "permissions": (*_GRANT, *(rule for key in ("configure", "write", "read") for rule in list_pattern_rules(key))),
    "topic_permissions": (
        *_GRANT,
        Rule("exchange", TEXT, is_required=True, may_load=always),
        *(rule for key in ("write", "read") for rule in list_pattern_rules(key, may_be_list=True)),
    ),
    "global_parameters": (
        Rule("name", TEXT, may_load=always),
        Rule("name", Values(f"at most {_ATOM_LENGTH} characters long", lambda value: len(value) <= _ATOM_LENGTH)),
    ),
    "parameters": (_VHOST, _NAME, Rule("component", TEXT, is_required=True)),
    "policies": (
        _VHOST,
        *list_pattern_rules("pattern"),
        Rule("priority", NUMBER),
        Rule("apply-to", TEXT),
        Rule("definition", TABLE),
    ),
    "exchanges": (
        _VHOST,
        Rule("type", TEXT, is_required=True),
        *(
            Rule(key, BOOLEAN, may_load=always, effect="the broker refuses each client that declares the exchange")
            for key in ("durable", "auto_delete", "internal")
        ),
        *_ARGUMENTS,
    ),
    "queues": (_VHOST, Rule("durable", BOOLEAN), Rule("auto_delete", BOOLEAN), *_ARGUMENTS),
    "bindings": (_VHOST, Rule("destination_type", TEXT, is_required=True), *_ARGUMENTS),
}
SECTIONS = tuple(_RULES)


def check_entry(section: str, fields: Mapping[str, Any], behaviour: Behaviour) -> Iterator[Fault]:
    """Leaves out what the routing model reports, such as a queue argument with a wrong value."""
    yield from check_fields(fields, _RULES[section], behaviour.series)
    match section:
        case "users":
            yield from _check_user(fields, behaviour)
        case "queues" if isinstance(arguments := fields.get("arguments"), dict):
            yield from _check_queue_arguments(arguments, behaviour)
        case "exchanges" if isinstance(arguments := fields.get("arguments"), dict):
            rules = _EXCHANGE_ARGUMENTS.get(str(fields.get("type")), ())
            yield from check_fields(arguments, rules, behaviour.series, "arguments.")
        case "policies":
            yield from check_policy_definition(fields.get("definition"), behaviour, "definition.")
        case "parameters":
            yield from check_parameter(fields, behaviour)


def _check_user(fields: Mapping[str, Any], behaviour: Behaviour) -> Iterator[Fault]:
    if "password_hash" in fields and "password" in fields:
        yield Fault("it can have a password or a password_hash, but not both")
    elif "password_hash" in fields:
        yield from check_fields(fields, _HASH_RULES, behaviour.series)
    if "tags" not in fields:
        yield from check_fields(fields, [Rule("administrator", _OLD_FLAG)], behaviour.series)
    if not fields.keys() & {"tags", "administrator"}:
        yield Fault("it has no field tags, which may be an empty list", is_missing=True)


def _check_queue_arguments(arguments: Mapping[str, Any], behaviour: Behaviour) -> Iterator[Fault]:
    """The reader corrects these values before the routing model sees them."""
    for name, value in arguments.items():
        setting = behaviour.arguments.get(name)
        if setting and isinstance(value, float) and value.is_integer():
            values = setting.argument_values or setting.values
            if values.accepts(int(value)) and not values.accepts(value):
                yield Fault(f"arguments.{name} must be {INTEGER.description}", not setting.is_argument_tolerated)
    if arguments.get("x-queue-type") in (*_QUEUE_MODULES, ""):
        rules = (
            Rule("x-queue-type", _name_types("")),
            Rule("x-queue-type", _name_types(), until=OLDEST.series),
        )
        yield from check_fields(arguments, rules, behaviour.series, "arguments.")
