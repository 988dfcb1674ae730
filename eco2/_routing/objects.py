"""The declared objects of a vhost, and a problem with one of them."""

import re
import warnings
from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from functools import cache
from typing import Any

from .causes import Cause
from .patterns import search
from .pcre import Validity, judge_pattern

MOST_NAMES = 3
_MOST_SLOW_NAMES = 10
"""After this many, a pattern counts as too slow for all further names."""
_EXACT = re.compile(r"\^(?:[\w.:/-]|\\\W)+\$")
_LITERAL = re.compile(r"\^((?:[\w:/-]|\\\W)+)\$")
_ONLY_PCRE = re.compile(r"\\[CEGHKNPQRVXceghkopz]|\\x\{|\[:\^?\w+:\]|\(\*[A-Z]|\(\?[<'|&R\d]|.\(\?[a-zA-Z-]+\)")


@dataclass(frozen=True, kw_only=True, eq=False)
class Declared:
    origin: Any = field(default=None, repr=False)
    """Whatever declares the object. The model only passes it on."""


@dataclass(frozen=True, kw_only=True, eq=False)
class Destination(Declared):
    name: str
    durable: bool = True
    auto_delete: bool = False
    arguments: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True, eq=False)
class Queue(Destination):
    """Its type is the argument ``x-queue-type``, or else the vhost's default."""

    durability_doubt: str = ""
    """The condition under which it is durable, although ``durable`` is false."""


@dataclass(frozen=True, kw_only=True, eq=False)
class Exchange(Destination):
    type: str = "direct"

    @property
    def routing_type(self) -> str:
        return str(self.arguments.get("x-delayed-type")) if self.type == "x-delayed-message" else self.type


@dataclass(frozen=True, kw_only=True, eq=False)
class Binding(Declared):
    source: str
    destination: str
    to_queue: bool = True
    key: str = ""
    arguments: Mapping[str, Any] = field(default_factory=dict)

    @property
    def match_mode(self) -> str:
        return str(self.arguments.get("x-match", "all"))

    @property
    def conditions(self) -> dict[str, Any]:
        """The headers that a headers exchange compares."""
        compares_all = self.match_mode.endswith("-with-x")
        return {
            name: value
            for name, value in self.arguments.items()
            if name != "x-match" and (compares_all or not name.startswith("x-"))
        }

    def matches_headers(self, headers: Mapping[str, Any]) -> bool:
        results = (headers.get(name) == value for name, value in self.conditions.items())
        return any(results) if self.match_mode.startswith("any") else all(results)


@dataclass(frozen=True, kw_only=True, eq=False)
class Policy(Declared):
    name: str
    pattern: str
    definition: Mapping[str, Any]
    apply_to: str = "all"
    priority: int = 0
    is_operator: bool = False

    @property
    def is_for_one_name(self) -> bool:
        return bool(_EXACT.fullmatch(self.pattern))

    def select(self, names: Collection[str]) -> dict[str, bool]:
        """Maps the names that the pattern matches to True, and those for which it takes too long to False.

        A literal pattern is looked up, because each queue may have its own policy.
        """
        if literal := _LITERAL.fullmatch(self.pattern):
            name = re.sub(r"\\(.)", r"\1", literal[1])
            return {name: True} if name in names else {}
        pattern = compile_pattern(self.pattern)
        if not pattern:
            return {}
        found: dict[str, bool] = {}
        failures = 0
        for name in names:
            result = search(pattern, name) if failures < _MOST_SLOW_NAMES else None
            failures += result is None
            if result is not False:
                found[name] = bool(result)
        return found


@dataclass(frozen=True)
class Problem:
    cause: Cause
    subject: Declared
    text: str
    doubt: str = ""
    """The condition under which this is no mistake. It is empty if the declarations alone prove the mistake."""
    _: KW_ONLY
    root: str = ""
    """What it has in common with the problems that are reported with it. By default, they have the same text."""
    target: str = ""
    """The name of the affected object, if that is not the subject's name."""
    scope: Hashable = None
    """Separates the problems of different vhosts."""
    depends_on_broker: bool = False
    """Whether it is reported because the broker differs, or may differ, from RabbitMQ 4.2 with its defaults."""
    own_fix: str = ""
    """Replaces the fix of its cause."""

    @property
    def fix(self) -> str:
        return self.own_fix or self.cause.fix

    @property
    def name(self) -> str:
        if self.target:
            return self.target
        if isinstance(self.subject, Binding):
            return f"{self.subject.source}->{self.subject.destination}"
        return self.subject.name if isinstance(self.subject, Destination | Policy) else ""

    @property
    def group(self) -> Hashable:
        verdict = self.doubt, self.fix, self.depends_on_broker
        # An export can have hundreds of bindings to exclusive queues.
        is_foreign_queue = self.cause is Cause.MISSING_QUEUE and self.doubt and isinstance(self.subject, Binding)
        return self.scope, self.cause, None if is_foreign_queue else self.root or self.text, verdict


Problems = Iterator[Problem]


def describe_subject(subject: Declared) -> str:
    match subject:
        case Binding():
            return f"binding from {subject.source} to {subject.destination}"
        case Destination() | Policy():
            return f"{type(subject).__name__.lower()} {subject.name}"
    return str(subject.origin.title)


def format_names(names: Sequence[str], total: int = 0) -> str:
    """Lists the first names, and counts the others. Pass ``total`` if ``names`` is already shortened."""
    listed = ", ".join(names[:MOST_NAMES])
    omitted = (total or len(names)) - MOST_NAMES
    return f"{listed} and {omitted} more" if omitted > 0 else listed


@cache
def compile_pattern(pattern: str) -> re.Pattern[str] | None:
    """Returns None if the pattern is invalid, or if Python would not read it as RabbitMQ's PCRE does."""
    try:
        with warnings.catch_warnings(action="error"):
            return re.compile(pattern, re.ASCII)
    except (re.error, OverflowError, RecursionError, FutureWarning):
        return None


def is_invalid_pattern(pattern: str) -> bool:
    """Is cautious, because the policy pack blocks such a pattern. `eco2 check` reports the other invalid ones too."""
    return (
        not compile_pattern(pattern) and not _ONLY_PCRE.search(pattern) and judge_pattern(pattern) is Validity.INVALID
    )
