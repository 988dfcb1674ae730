"""Generates small RabbitMQ topologies. They share few names and words, so that many routes meet."""

from collections.abc import Iterator
from itertools import product
from random import Random
from typing import Any

from eco2._routing.objects import Binding, Declared, Exchange, Policy, Queue
from eco2._routing.settings import APPLY_TO, CLASSIC, QUORUM

SHORT_TTL = 1
EXCHANGES = ("x", "y", "z")
QUEUES = ("a", "b", "a.b", "b.a")
_LARGE = 3_600_000
_SETTINGS: dict[str, tuple[Any, ...]] = {
    "message-ttl": (SHORT_TTL, _LARGE),
    "dead-letter-routing-key": (*QUEUES, ""),
    "delivery-limit": (-1, 0, 1, 2),
    "overflow": ("reject-publish", "drop-head"),
}
_RARE_SETTINGS: dict[str, tuple[Any, ...]] = {
    "dead-letter-strategy": ("at-least-once", "at-most-once", "once"),
    "queue-mode": ("lazy",),
    "max-age": ("7D", "7d"),
    "max-priority": (5,),
    "max-length": (_LARGE, -1, "5"),
    "expires": (_LARGE, 0),
    "x-message-ttl": (_LARGE,),
}
_SERIES_SETTINGS: tuple[dict[str, Any], ...] = (
    {"consumer-timeout": _LARGE},
    {"consumer-timeout": "1h"},
    {"consumer-disconnected-timeout": _LARGE},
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


def generate_objects(random: Random) -> list[Declared]:
    """Returns objects in an order in which they can be declared. A few of them are invalid."""
    return [
        *(_generate_policy(random, priority) for priority in random.sample(range(-2, 5), 3)),
        *(_generate_exchange(random, name) for name in EXCHANGES),
        *(_generate_queue(random, name) for name in QUEUES),
        *(_generate_binding(random) for _ in range(random.randint(6, 12))),
    ]


def list_series_cases() -> Iterator[Declared]:
    """Yields declarations on both sides of each difference between the series."""
    for number, settings in enumerate(_SERIES_SETTINGS):
        yield Policy(name=f"policy{number}", pattern=f"-{number}$", definition=settings)
        for kind in (CLASSIC, QUORUM):
            yield Queue(name=f"{kind}-{number}", arguments=_to_arguments({"queue-type": kind, **settings}))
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


def _generate_settings(random: Random, probability: float) -> dict[str, Any]:
    dead_letters = _choose(random, {"dead-letter-exchange": (_choose_exchange(random),)}, 3 * probability)
    rare = _choose(random, _RARE_SETTINGS, probability / 7)
    by_series = random.choice(_SERIES_SETTINGS) if random.random() < probability / 2 else {}
    return dead_letters | _choose(random, _SETTINGS, probability) | rare | by_series


def _generate_policy(random: Random, priority: int) -> Policy:
    is_operator = random.random() < 0.2
    alternate = _choose(random, {"alternate-exchange": (_choose_exchange(random),)}, 0.3)
    return Policy(
        name=f"policy{priority}",
        pattern=random.choice((".*", ".*", "", "^a", "b$", "^a$", r"\.", "^(b|x)$", "[ay]", "^(?!a)", "*")),
        definition=_choose(random, _SETTINGS, 0.4) if is_operator else _generate_settings(random, 0.3) | alternate,
        apply_to="queues" if is_operator else random.choice((*APPLY_TO, *["all"] * 4)),
        priority=priority,
        is_operator=is_operator,
    )


def _generate_exchange(random: Random, name: str) -> Exchange:
    kind = random.choice((*("direct", "topic", "topic", "fanout", "headers") * 8, "x-random", "topics"))
    arguments = _choose(random, {"alternate-exchange": (_choose_exchange(random),)}, 0.3)
    return Exchange(name=name, type=kind, arguments=arguments)


def _generate_queue(random: Random, name: str) -> Queue:
    kind = _choose(random, {"queue-type": (*("classic", "classic", "quorum") * 10, "stream")}, 0.7)
    arguments = _to_arguments(_generate_settings(random, 0.12) | kind)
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
