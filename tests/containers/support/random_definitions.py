"""Generates definitions files, each of which differs from a valid one in one place."""

import copy
import json
from collections.abc import Callable, Iterator
from functools import cache
from random import Random
from typing import Any, NamedTuple

SECRET = "c2VjcmV0LXdvcmQh"
"""It serves as each password and hash, and is valid Base64."""
_URI = f"amqp://app:{SECRET}@localhost"
_SHOP = {"vhost": "shop"}
_FLAGS = {"durable": True, "auto_delete": False}
_RIGHTS = {"write": ".*", "read": "^orders$"}
_POLICY = {"pattern": "^orders$", "apply-to": "queues", "priority": 1}


def _binding(source: str, destination: str, kind: str, key: str, **arguments: Any) -> dict[str, Any]:
    ends = {"source": source, "destination": destination, "destination_type": kind}
    return _SHOP | ends | {"routing_key": key, "arguments": arguments}


def _queue(name: str, arguments: dict[str, Any]) -> dict[str, Any]:
    return _SHOP | {"name": name} | _FLAGS | {"arguments": arguments}


def _parameter(component: str, name: str, value: object) -> dict[str, Any]:
    return {"parameters": [_SHOP | {"component": component, "name": name, "value": value}]}


def _shovel(source: dict[str, Any], destination: dict[str, Any], **common: Any) -> dict[str, Any]:
    ends = {"src": {"uri": _URI} | source, "dest": {"uri": _URI} | destination}
    value = {f"{end}-{key}": item for end, fields in ends.items() for key, item in fields.items()}
    return _parameter("shovel", "-".join(source), value | {key.replace("_", "-"): item for key, item in common.items()})


BASE = {
    "users": [{"name": "app", "password_hash": SECRET, "tags": []}],
    "vhosts": [{"name": "shop"}],
    "permissions": [_SHOP | {"user": "app", "configure": ""} | _RIGHTS],
    "exchanges": [_SHOP | {"name": "events", "type": "topic", "arguments": {}} | _FLAGS],
    "queues": [_queue("orders", {})],
    "bindings": [_binding("events", "orders", "queue", "order.#")],
}
_METADATA = {"description": "Staging", "tags": ["qa"], "default_queue_type": "classic", "protected_from_deletion": True}
_LIMITS = {"max-connections": 10, "max-channels": 10}
_UPSTREAM = {"exchange": "events", "expires": 600_000, "trust-user-id": False, "ack-mode": "on-confirm"}
ADDITIONS: dict[str, dict[str, Any]] = {
    "versions": {"rabbit_version": "4.2.5", "rabbitmq_version": "4.2.5", "product_name": "RabbitMQ"},
    "password": {"users": [{"name": "ops", "password": SECRET, "tags": "management,monitoring", "limits": _LIMITS}]},
    "hash": {
        "users": [
            {
                "name": "admin",
                "password_hash": SECRET,
                "hashing_algorithm": "rabbit_password_hashing_sha512",
                "tags": ["administrator"],
            }
        ]
    },
    "old user": {"users": [{"name": "old", "administrator": True}]},
    "metadata": {
        "vhosts": [{"name": "staging", "metadata": _METADATA, "limits": []}],
        "queues": [{"vhost": "staging", "name": "trial"}],
    },
    "old vhost": {"vhosts": [{"name": "old", "description": "Old", "tags": "a,b", "tracing": False}]},
    "topic permission": {"topic_permissions": [_SHOP | {"user": "app", "exchange": "events"} | _RIGHTS]},
    "global parameter": {"global_parameters": [{"name": "region", "value": "north"}]},
    "cluster name": {"global_parameters": [{"name": "cluster_name", "value": "north"}]},
    "limits": _parameter("vhost-limits", "limits", {"max-connections": 10, "max-queues": 10}),
    "operator policy": _parameter("operator_policy", "cap", _POLICY | {"definition": {"max-length": 1000}}),
    "upstream": _parameter("federation-upstream", "north", {"uri": _URI, "queue-type": "quorum"} | _UPSTREAM),
    "upstream set": _parameter("federation-upstream-set", "both", [{"upstream": "north", "max-hops": 2}]),
    "queue shovel": _shovel(
        {"protocol": "amqp091", "queue": "orders", "delete-after": "never", "queue-args": {"x-max-length": 9}},
        {"queue": "copy", "uri": [_URI], "add-forward-headers": True, "publish-properties": {"delivery_mode": 2}},
        ack_mode="on-confirm",
        reconnect_delay=600,
    ),
    "exchange shovel": _shovel(
        {"exchange": "events", "exchange-key": "#", "prefetch-count": 10}, {"protocol": "local", "exchange": "events"}
    ),
    "AMQP 1.0 shovel": _shovel(
        {"protocol": "amqp10", "address": "/queues/orders"},
        {"protocol": "amqp10", "address": "/queues/copy", "properties": {"subject": "order"}},
    ),
    "policy": {"policies": [_SHOP | {"name": "ttl", "definition": {"message-ttl": 600_000}} | _POLICY]},
    "federation policy": {
        "policies": [_SHOP | {"name": "far", "pattern": "^far", "definition": {"federation-upstream-pattern": "^n"}}]
    },
    "unbound exchange": {"exchanges": [_SHOP | {"name": "spare", "type": "direct", "internal": False} | _FLAGS]},
    "built-in exchanges": {
        "bindings": [_binding(f"amq.{kind}", "orders", "queue", "paid") for kind in ("direct", "fanout")]
    },
    "internal exchange": {
        "exchanges": [_SHOP | {"name": "inner", "type": "headers", "internal": True, "arguments": {"note": "a"}}],
        "bindings": [_binding("events", "inner", "exchange", "#"), _binding("inner", "orders", "queue", "", size="s")],
    },
    "hash exchange": {
        "exchanges": [_SHOP | {"name": "spread", "type": "x-consistent-hash", "arguments": {"hash-header": "id"}}],
        "bindings": [_binding("spread", "orders", "queue", "1")],
    },
    "local exchange": {
        "exchanges": [
            _SHOP | {"name": "near", "type": "x-local-random", "arguments": {"alternate-exchange": "events"}}
        ],
        "bindings": [_binding("near", "orders", "queue", "")],
    },
    "history exchange": {
        "exchanges": [_SHOP | {"name": "last", "type": "x-recent-history", "arguments": {"x-recent-history-length": 5}}]
    },
    "classic queue": {"queues": [_queue("jobs", {"x-message-ttl": 600_000, "x-dead-letter-exchange": "events"})]},
    "quorum queue": {"queues": [_queue("safe", {"x-queue-type": "quorum", "x-delivery-limit": -1})]},
    "stream": {"queues": [_queue("log", {"x-queue-type": "stream", "x-max-age": "7D"})]},
}
"""Valid parts, each of which can be added to ``BASE``."""

_VALUES = (
    *(None, True, False, 0, -1, 600_000, 600_000.0, 1.5),
    *("", "true", "60", "other", "한글", "(", "a" * 256, "a" * 1100),
    *([], ["a"], [["a", "b"]], [None], {}, {"a": "b"}),
)
_URIS = (
    *("amqp://", "amqp:///%2f", "amqp://localhost/a/b", "amqp://:5672", "amqps://", "localhost:5672", "amqp:localhost"),
    *(f"{_URI}{rest}" for rest in (":0", ":x", ":", "/", "/%zz", "?heartbeat=5", "?heartbeat=x", "?port=1", "?a=b")),
    *(f"amqp://app:{SECRET}{sign}@localhost" for sign in "#/%@:?"),
    *(_URI.replace("amqp", scheme) for scheme in ("AMQP", "amqps", "http")),
)
_PATTERNS = (
    *("*", "^*", "$*", "[a", "a{2,1}", "a**", "a++", "\\", r"\y", r"\u0041", "a{70000}", "(?a)a", "(?i)a", "a(?i)b"),
    *(r"\p{L}+", "(?<name>a)", "[[:alpha:]]", r"[\w-.]", "[[a]", "[a||b]", "(?<=a|bc)d", "(?<=a+)b", r"\p{L}("),
)
_TYPES = ("quorum", "stream", "Quorum", "undefined", "rabbit_quorum_queue")
_SPECIAL_VALUES: dict[str, tuple[Any, ...]] = {
    "vhost": ("/", "Shop"),
    "user": ("guest",),
    "name": ("amq.gen-1", "amq.topic", "/", "limits"),
    **dict.fromkeys(("source", "exchange"), ("amq.topic", "amq.rabbitmq.trace", "amq.rabbitmq.log", "amq.other")),
    "destination": ("amq.gen-1", "amq.topic", "events"),
    "destination_type": ("queue", "exchange", "Queue"),
    "routing_key": ("#.#.#", "10001"),
    "type": ("fanout", "Topic", "x-random"),
    "tags": ([f"tag{number}" for number in range(33)], ["a" * 256], [{}], [1.5], "administrator"),
    "password_hash": (f"{SECRET}=", f"{SECRET}a", f"{SECRET}ab", f"{SECRET}ab==", f"{SECRET}\n", f"{SECRET}-_-_"),
    "hashing_algorithm": ("sha256", "rabbit_password_hashing_md5"),
    "component": ("policy", "shovels", "federation", "vhost-limits", "operator_policy"),
    "max-queues": (1,),
    "apply-to": ("exchanges", "quorum_queues"),
    "ack-mode": ("no-ack",),
    "src-delete-after": ("queue-length",),
    **dict.fromkeys(("x-queue-type", "default_queue_type"), _TYPES),
    **dict.fromkeys(("src-protocol", "dest-protocol"), ("amqp091", "amqp10", "local")),
    **dict.fromkeys(("uri", "dest-uri"), _URIS),
    **dict.fromkeys(("pattern", "read"), _PATTERNS),
}
_EXTRA_FIELDS: dict[str, dict[str, Any]] = {
    "users": {"password": SECRET, "password_hash": SECRET, "permissions": {"shop": {"configure": ""} | _RIGHTS}},
    "vhosts": {"metadata": {"default_queue_type": "quorum"}},
    "arguments": {"hash-property": "id", "x-match": "some", "x-dead-letter-routing-key": "failed"},
    "queues": {"exclusive": True, "type": "quorum"},
    "definition": {"federation-upstream": "north", "ha-mode": "all"},
    "value": {
        **dict.fromkeys(("src-queue", "src-exchange", "dest-queue", "dest-exchange", "src-consumer-name"), "a"),
        **dict.fromkeys(("src-predeclared", "dest-predeclared"), True),
        **dict.fromkeys(("prefetch-count", "src-prefetch-count", "delete-after", "src-delete-after-duration"), 600),
    },
}
_TEXTS: dict[str, Callable[[str], bytes]] = {
    **{
        encoding: lambda text, encoding=encoding: text.encode(encoding)
        for encoding in ("utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32")
    },
    "Latin-1": lambda text: text.replace("order.#", "é").encode("latin-1"),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "two documents": lambda text: (text + text).encode(),
    "list": lambda text: f"[{text}]".encode(),
    "comment": lambda text: f"// Shop\n{text}".encode(),
    "trailing comma": lambda text: f"{text[:-1]},}}".encode(),
    "truncated": lambda text: text[:-9].encode(),
    **{
        f"field {value}": lambda text, value=value: f'{text[:-1]}, "note": {value}}}'.encode()
        for value in ("NaN", "1e999", "1e3", "01", r'"\ud800"', r'"\u0000"', '"\t"', '1, "note": 1')
    },
}

KeyPath = tuple[str | int, ...]
_REMOVED = object()


class Mutation(NamedTuple):
    addition: str
    path: KeyPath
    """It is empty for a change to the file's text, which ``value`` then names."""
    value: Any

    def __str__(self) -> str:
        value = "removed" if self.value is _REMOVED else repr(self.value)[:80]
        return f"{self.addition or 'base'}: {'.'.join(map(str, self.path))} = {value}"

    def build_file(self, *other_additions: str) -> bytes:
        document = build_document(self.addition, *other_additions)
        if not self.path:
            return _TEXTS[self.value](json.dumps(document, indent=1))
        *steps, last = self.path
        parent = document
        for step in steps:
            parent = parent[step]
        if self.value is _REMOVED:
            del parent[last]
        elif last == len(parent):
            parent.append(self.value)
        else:
            parent[last] = self.value
        return json.dumps(document, indent=1, ensure_ascii=False).encode()


def build_document(*additions: str) -> dict[str, Any]:
    document: dict[str, Any] = dict(BASE)
    for name in filter(None, dict.fromkeys(additions)):
        for key, value in ADDITIONS[name].items():
            document[key] = document.get(key, []) + value if isinstance(value, list) else value
    return json.loads(json.dumps(document))


@cache
def list_mutations() -> list[Mutation]:
    mutations = [Mutation("", (), name) for name in _TEXTS]
    seen: set[KeyPath] = set()
    for addition in ("", *ADDITIONS):
        for path, value in _walk(build_document(addition), ()):
            is_in_base = len(path) > 1 and path[1] == 0 and path[0] in BASE
            if path not in seen or not (len(path) == 1 or is_in_base):
                mutations += [Mutation(addition, *change) for change in _list_changes(path, value)]
            seen.add(path)
    return mutations


def _walk(value: object, path: KeyPath) -> Iterator[tuple[KeyPath, Any]]:
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, item in items:
        yield (*path, key), item
        yield from _walk(item, (*path, key))


def _list_changes(path: KeyPath, value: Any) -> Iterator[tuple[KeyPath, Any]]:
    key = str(path[-1])
    for other in (_REMOVED, *_VALUES, *_SPECIAL_VALUES.get(key, ())):
        yield path, other
    if isinstance(value, dict):
        extra = _EXTRA_FIELDS.get(str(path[0]) if len(path) == 2 else key, {})
        for name, item in {"note": "a", "empty": None, **extra}.items():
            yield (*path, name), item
        yield path, [list(pair) for pair in value.items()]
    if len(path) == 2:
        section, index = path
        yield (section, int(index) + 1), copy.deepcopy(value)


def generate_file(seed: int) -> tuple[Mutation, bytes]:
    """Chooses the section first, because a few sections have most of the fields."""
    random = Random(seed)
    section = random.choice(sorted({str(mutation.path[:1]) for mutation in list_mutations()}))
    mutation = random.choice([mutation for mutation in list_mutations() if str(mutation.path[:1]) == section])
    return mutation, mutation.build_file(*random.sample(sorted(ADDITIONS), random.randrange(3)))
