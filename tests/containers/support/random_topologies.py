"""Generates small RabbitMQ topologies. They share few names and words, so that many routes meet."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import product
from random import Random
from typing import Any, NamedTuple

from eco2._routing.keys import parse_key
from eco2._routing.objects import Binding, Declared, Exchange, Policy, Queue
from eco2._routing.refusals import find_missing_ends, find_refusals
from eco2._routing.router import Message
from eco2._routing.series import NEWEST
from eco2._routing.settings import APPLY_TO, CLASSIC, QUORUM, STREAM
from eco2._routing.vhost import VhostModel

LARGE = 3_600_000
"""A limit that no test reaches. As a TTL, it is long enough to count as the retention of dead letters."""
BODY_BYTES = 2000
"""The size of the messages that fill queues. A few empty messages fit into any limit on bytes."""
EXCHANGES = ("x", "y", "z")
QUEUES = ("a", "b", "a.b", "b.a")
PARKED = "parked"
"""The exchange and the queue that a fix adds for dead letters. No publisher uses them."""
VALUES: dict[str, tuple[Any, ...]] = {
    "message-ttl": (0, 1, 1, LARGE, LARGE),
    "dead-letter-routing-key": (*QUEUES, ""),
    "delivery-limit": (-1, 0, 1, 2),
    "overflow": ("reject-publish", "reject-publish", "reject-publish-dlx", "drop-head"),
    "max-length": (0, 1, 2, 2),
    "max-length-bytes": (BODY_BYTES * 3 // 2,),
    "dead-letter-strategy": ("at-least-once", "at-least-once", "at-most-once"),
    "expires": (LARGE,),
    "consumer-timeout": (100,),
    "consumer-disconnected-timeout": (100,),
    "delayed-retry-type": ("all", "failed", "returned"),
    "delayed-retry-min": (1,),
    "delayed-retry-max": (2,),
    "initial-cluster-size": (1,),
    "max-age": ("1s",),
    "max-in-memory-bytes": (1,),
    "max-in-memory-length": (1,),
    "max-priority": (5,),
    "queue-leader-locator": ("balanced",),
    "queue-master-locator": ("client-local",),
    "queue-mode": ("lazy",),
    "queue-version": (2,),
    "quorum-initial-group-size": (1,),
    "quorum-target-group-size": (1,),
    "single-active-consumer": (True,),
    "stream-filter-size-bytes": (16,),
    "stream-max-segment-size-bytes": (BODY_BYTES,),
    "target-group-size": (1,),
}
"""Values that take effect within a test. ``Flood`` shortens ``expires`` when it no longer needs the queue."""
_COMMON = ("message-ttl", "dead-letter-routing-key", "delivery-limit", "overflow")
_BOUNDS: tuple[dict[str, Any], ...] = (
    *({"max-length": 2, "overflow": overflow} for overflow in VALUES["overflow"]),
    {"max-length-bytes": VALUES["max-length-bytes"][0], "overflow": "reject-publish"},
    {"dead-letter-strategy": "at-least-once", "overflow": "reject-publish"},
    {"max-length": 1},
)
"""Settings that are usually set together."""
_INVALID: dict[str, tuple[Any, ...]] = {
    "dead-letter-strategy": ("once",),
    "max-age": ("7d",),
    "max-length": (-1, "5"),
    "expires": (0,),
    "x-message-ttl": (LARGE,),
    "federation-upstream-set": ("all",),
}
_SERIES_SETTINGS: tuple[dict[str, Any], ...] = (
    {"consumer-timeout": LARGE},
    {"consumer-timeout": "1h"},
    {"consumer-disconnected-timeout": LARGE},
    {"delayed-retry-type": "all", "delayed-retry-min": 1, "delayed-retry-max": 2},
    {"delayed-retry-type": "all", "delayed-retry-min": 2, "delayed-retry-max": 1},
    {"delayed-retry-type": "failed"},
    {"delayed-retry-type": "disabled"},
    {"queue-master-locator": "client-local"},
    {"queue-mode": "eager"},
    {"queue-version": 1},
    {"ha-mode": "all"},
)
"""Settings that depend on the series. x-stream-filter-size-bytes is left out, as it changed within 4.2."""
_SERIES_BOUNDS = (
    (STREAM, "stream-max-segment-size-bytes", (4095, 4096)),
    (STREAM, "stream-initial-offset", (-5, 5)),
    (QUORUM, "member-placement-tag", ("", "zone")),
)
"""Values on both sides of the bounds that RabbitMQ 4.3.8 and 4.4 add, each with its queue type."""


class Publication(NamedTuple):
    message: Message
    headers: dict[str, Any]


def generate_objects(random: Random) -> list[Declared]:
    """Returns objects in an order in which they can be declared. A few of them are invalid."""
    if random.random() < 0.3:
        return _generate_chains(random)
    return [
        *(_generate_policy(random, priority) for priority in random.sample(range(-2, 5), 3)),
        *(_generate_exchange(random, name) for name in EXCHANGES),
        *(_generate_queue(random, name) for name in QUEUES),
        *(_generate_binding(random) for _ in range(random.randint(6, 12))),
    ]


def _generate_chains(random: Random) -> list[Declared]:
    """Returns queues whose dead letters all reach other queues, so that few findings can hide a missing one."""
    queues = []
    for name in QUEUES:
        kind = random.choice((CLASSIC, CLASSIC, QUORUM))
        settings = {"queue-type": kind} | _choose(random, {"message-ttl": (1, 1, LARGE)}, 0.35)
        settings |= random.choice(_BOUNDS) if random.random() < 0.6 else {}
        if kind == QUORUM:
            settings |= _choose(random, {"delivery-limit": (-1, -1, 1)}, 0.8)
        else:
            settings.pop("dead-letter-strategy", None)
        if random.random() < 0.75:
            target = random.choice([other for other in QUEUES if other != name])
            settings |= {"dead-letter-exchange": random.choice(("", "", "y", "z")), "dead-letter-routing-key": target}
        queues.append(Queue(name=name, arguments=_to_arguments(settings)))
    first, second, third, _ = random.sample(QUEUES, len(QUEUES))
    return [
        Exchange(name="x"),
        Exchange(name="y", type="fanout"),
        Exchange(name="z", type="headers", arguments={"alternate-exchange": "y"}),
        *queues,
        *(Binding(source="x", destination=name, key=name) for name in random.sample(QUEUES, 2)),
        *(Binding(source="y", destination=name) for name in (first, second)[: random.randint(1, 2)]),
        Binding(source="z", destination=third, arguments={"colour": "red"}),
    ]


def drop_refused(model: VhostModel) -> VhostModel:
    """Returns the model without the objects that the broker would refuse."""
    for find_problems in (find_refusals, find_missing_ends):
        refused = {problem.subject for problem in find_problems(model)}
        model = replace(model, objects=[item for item in model.objects if item not in refused])
    return model


def generate_publications(random: Random, model: VhostModel, count: int) -> list[Publication]:
    """Most messages are meant for one of the bindings."""
    publications = []
    for _ in range(count):
        exchange = random.choice(["", *(name for name in (*EXCHANGES, "amq.topic") if name in model.exchanges)])
        key = generate_key(random)
        headers = generate_headers(random)
        if not exchange:
            key = random.choice(QUEUES)
        elif exchange in model.bindings and random.random() < 0.7:
            binding = random.choice(model.bindings[exchange])
            key = binding.key.replace("*", random.choice("ab")).replace("#", random.choice("ab"))
            headers |= binding.conditions
        publications.append(Publication(Message(exchange, parse_key(key)), headers))
    return publications


def list_series_cases() -> Iterator[Declared]:
    """Yields declarations on both sides of each difference between the series."""
    for number, settings in enumerate(_SERIES_SETTINGS):
        yield Policy(name=f"policy{number}", pattern=f"-{number}$", definition=settings)
        for kind in (CLASSIC, QUORUM):
            yield Queue(name=f"{kind}-{number}", arguments=_to_arguments({"queue-type": kind, **settings}))
    for kind, key, values in _SERIES_BOUNDS:
        for value in values:
            name = f"{key}-{value}"
            yield Queue(name=name, arguments=_to_arguments({"queue-type": kind, key: value}))
            yield Policy(name=name, pattern="^unused$", definition={key: value})
    for length in (1024, 1025):
        yield Policy(name="p" * length, pattern="^unused$", definition={"max-length": 1})
    yield Queue(name="transient", durable=False)
    yield Queue(name="temporary", auto_delete=True)
    yield Exchange(name="hash", type="x-modulus-hash")
    for source, key in product(("amq.topic", "amq.direct"), ("#.a.#", "#.#.#", "#.a.#.b.#", "###")):
        yield Binding(source=source, destination="temporary", key=key)


def _to_arguments(settings: dict[str, Any]) -> dict[str, Any]:
    return {f"x-{key}": value for key, value in settings.items()}


def generate_key(random: Random, words: str = "ab") -> str:
    return ".".join(random.choices([*words * 6, ""], k=random.choice((0, 1, 1, 1, 2, 2, 3))))


def generate_headers(random: Random) -> dict[str, Any]:
    return _choose(random, {"colour": ("red", "blue"), "size": (1, "1"), "x-tag": ("new",)}, 0.5)


def _choose(random: Random, options: dict[str, tuple[Any, ...]], probability: float) -> dict[str, Any]:
    return {key: random.choice(values) for key, values in options.items() if random.random() < probability}


def _choose_exchange(random: Random) -> str:
    return random.choice((*EXCHANGES * 5, "", "amq.topic", "missing"))


def _generate_settings(random: Random, probability: float, kind: str) -> dict[str, Any]:
    """Mostly chooses settings that a queue of this type supports."""
    supported = {
        key: values for key, values in VALUES.items() if kind in NEWEST.settings[key].types or random.random() < 0.05
    }
    common = _choose(random, {key: supported[key] for key in _COMMON if key in supported}, probability)
    rare = _choose(random, supported, 0.3 if kind == STREAM else 0.025) | _choose(random, _INVALID, probability / 20)
    if kind == STREAM:
        return rare
    dead_letters = _choose(random, {"dead-letter-exchange": (_choose_exchange(random),)}, 0.3 + 1.5 * probability)
    bounds = random.choice(_BOUNDS) if random.random() < 0.25 else {}
    by_series = random.choice(_SERIES_SETTINGS) if random.random() < probability / 2 else {}
    return dead_letters | common | {key: bounds[key] for key in bounds if key in supported} | rare | by_series


def _generate_policy(random: Random, priority: int) -> Policy:
    is_operator = random.random() < 0.2
    alternate = _choose(random, {"alternate-exchange": (_choose_exchange(random),)}, 0.3)
    if is_operator:
        definition = _choose(random, {key: VALUES[key] for key in (*_COMMON, "max-length", "expires")}, 0.25)
    else:
        definition = _generate_settings(random, 0.25, random.choice((CLASSIC, QUORUM))) | alternate
    return Policy(
        name=f"policy{priority}",
        pattern=random.choice((".*", ".*", "", "^a", "b$", "^a$", r"\.", "^(b|x)$", "[ay]", "^(?!a)", "*")),
        definition=definition,
        apply_to="queues" if is_operator else random.choice((*APPLY_TO, *["all"] * 4)),
        priority=priority,
        is_operator=is_operator,
    )


def _generate_exchange(random: Random, name: str) -> Exchange:
    kind = random.choice((*("direct", "topic", "topic", "fanout", "headers") * 8, "x-random", "topics"))
    arguments = _choose(random, {"alternate-exchange": (_choose_exchange(random),)}, 0.3)
    return Exchange(name=name, type=kind, arguments=arguments)


def _generate_queue(random: Random, name: str) -> Queue:
    kind = _choose(random, {"queue-type": (*("classic", "classic", "quorum") * 6, "stream")}, 0.7)
    arguments = _to_arguments(_generate_settings(random, 0.12, kind.get("queue-type", CLASSIC)) | kind)
    return Queue(name=name, durable=random.random() < 0.95, auto_delete=random.random() < 0.02, arguments=arguments)


def _generate_binding(random: Random) -> Binding:
    to_queue = random.random() < 0.8
    mode = _choose(random, {"x-match": (*("all", "any", "all-with-x", "any-with-x") * 3, "some")}, 0.6)
    return Binding(
        source=_choose_exchange(random),
        destination=random.choice(QUEUES) if to_queue else _choose_exchange(random),
        to_queue=to_queue,
        key=generate_key(random, random.choice(("ab", "ab*##"))),
        arguments=generate_headers(random) | mode,
    )
