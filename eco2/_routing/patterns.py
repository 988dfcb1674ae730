"""Matches a regular expression in bounded time.

RabbitMQ and Python both match by backtracking, which can take exponential time. RabbitMQ gives up after some millions
of steps, but Python cannot be interrupted outside the main thread. So ``re`` gets only the patterns that are sure to be
quick. For the others, this module counts the steps of backtracking without repeating them. The result does not depend
on the speed of the machine.
"""

import math
import re
from collections.abc import Callable, Iterable, Sequence
from functools import cache

# The standard library has no public parser for patterns.
from re import _compiler, _parser  # type: ignore[attr-defined]
from typing import Any

_MOST_STEPS = 1_000_000
_MOST_WORK = 100_000
"""Bounds the steps that are really taken, for example in a very long name."""
_MOST_PARTS = 5000
_SINGLE = ("LITERAL", "NOT_LITERAL", "ANY", "IN", "AT")
_REPEATS = ("MAX_REPEAT", "MIN_REPEAT", "POSSESSIVE_REPEAT")

_Items = Sequence[tuple[Any, Any]]
"""A parsed pattern: operations with their arguments."""
_Part = Callable[["_Search", int], list["_State"]]
"""Returns the ways to continue from a position in the name, in the order in which they are tried."""
_State = tuple[_Part | None, int]
"""The next part and its position. None is the end of the pattern."""


class _TooSlowError(Exception):
    pass


def search(pattern: re.Pattern[str], name: str) -> bool | None:
    """Returns whether the pattern occurs in the name, or None if it takes too long to find out."""
    try:
        if _is_quick(pattern, len(name).bit_length()):
            return bool(pattern.search(name))
        start = _build(pattern)
        return _Search(name).run((start, position) for position in range(len(name) + 1)) is not None
    except (_TooSlowError, RecursionError):
        return None


@cache
def _is_quick(pattern: re.Pattern[str], bits: int) -> bool:
    """``bits`` rounds the length of the name, so that many names share the answer."""
    items = _parser.parse(pattern.pattern, pattern.flags)
    starts = 1 if list(items[:1]) == [(_parser.AT, _parser.AT_BEGINNING)] else 2**bits
    return starts * _count_ways(items, 2**bits) <= _MOST_STEPS


def _count_ways(items: _Items, length: int) -> float:
    """Returns an upper bound of the ways to try the items at one position."""
    ways = 1.0
    for operation, arguments in items:
        if operation.name in _REPEATS:
            least, most, body = arguments
            inner = _count_ways(body, length)
            ways *= (min(most - least, length) + 1) * (inner if inner == 1 or most == 1 else math.inf)
        elif operation.name == "BRANCH":
            ways *= sum(_count_ways(branch, length) for branch in arguments[1])
        elif operation.name in ("SUBPATTERN", "ASSERT", "ASSERT_NOT"):
            ways *= _count_ways(arguments[-1], length)
        elif operation.name not in (*_SINGLE, "GROUPREF", "FAILURE"):
            return math.inf
    return ways


class _Search:
    def __init__(self, name: str) -> None:
        self.name = name
        self._steps = 0
        self._work = 0

    def run(self, starts: Iterable[_State]) -> int | None:
        """Returns the end of the first match. A state that has failed before only adds the steps that it took."""
        entered: dict[_State, int] = {}
        left: dict[_State, int] = {}
        for start in starts:
            pending = [(start, False)]
            while pending:
                state, has_failed = pending.pop()
                part, position = state
                if part is None:
                    return position
                if has_failed:
                    left[state] = self._steps
                elif state in entered:
                    self._count(left.get(state, self._steps) - entered[state])
                else:
                    entered[state] = self._steps
                    self._count(1)
                    pending.append((state, True))
                    pending += [(following, False) for following in reversed(part(self, position))]
        return None

    def _count(self, steps: int) -> None:
        self._steps += steps
        self._work += 1
        if self._steps > _MOST_STEPS or self._work > _MOST_WORK:
            raise _TooSlowError


@cache
def _build(pattern: re.Pattern[str]) -> _Part:
    return _choose([_Builder().chain(_parser.parse(pattern.pattern, pattern.flags), pattern.flags, None)])


def _choose(options: list[_Part | None]) -> _Part:
    return lambda _, position: [(option, position) for option in options]


class _Builder:
    """Links the parts of a pattern from its end to its start. ``then`` is the part that follows."""

    def __init__(self) -> None:
        self._size = 0

    def chain(self, items: _Items, flags: int, then: _Part | None) -> _Part | None:
        self._size += len(items) + 1
        if self._size > _MOST_PARTS:
            raise _TooSlowError
        for item in reversed(list(items)):
            then = self._link(item, flags, then)
        return then

    def _link(self, item: tuple[Any, Any], flags: int, then: _Part | None) -> _Part | None:
        match item[0].name, item[1]:
            case name, _ if name in _SINGLE:
                test = _compiler.compile(_parser.SubPattern(_parser.State(), [item]), flags).match
                return lambda search, position: [(then, found.end())] if (found := test(search.name, position)) else []
            case "BRANCH", (_, branches):
                return _choose([self.chain(branch, flags, then) for branch in branches])
            case "SUBPATTERN", (_, added, removed, body):
                return self.chain(body, (flags | added) & ~removed, then)
            case "POSSESSIVE_REPEAT", arguments:
                return _commit(self._repeat(arguments, flags, None, is_greedy=True), then)
            case name, arguments if name in _REPEATS:
                return self._repeat(arguments, flags, then, is_greedy=name == "MAX_REPEAT")
            case "ATOMIC_GROUP", body:
                return _commit(self.chain(body, flags, None), then)
            case ("ASSERT" | "ASSERT_NOT") as name, (direction, body):
                behind = body.getwidth()[0] if direction < 0 else 0
                return _look(self.chain(body, flags, None), behind, then, must_match=name == "ASSERT")
        # A back reference depends on more than the position, so the steps cannot be counted.
        raise _TooSlowError

    def _repeat(self, arguments: Any, flags: int, then: _Part | None, *, is_greedy: bool) -> _Part | None:
        least, most, body = arguments
        order = 1 if is_greedy else -1
        start = then
        if most == _parser.MAXREPEAT:
            options: list[_Part | None] = []
            start = _choose(options)
            options += [self.chain(body, flags, start), then][::order]
        else:
            for _ in range(most - least):
                start = _choose([self.chain(body, flags, start), then][::order])
        for _ in range(least):
            start = self.chain(body, flags, start)
        return start


def _commit(body: _Part | None, then: _Part | None) -> _Part:
    """Continues only from the first match of ``body``."""
    return lambda search, position: [] if (end := search.run([(body, position)])) is None else [(then, end)]


def _look(body: _Part | None, behind: int, then: _Part | None, *, must_match: bool) -> _Part:
    def look(search: _Search, position: int) -> list[_State]:
        matches = position >= behind and search.run([(body, position - behind)]) is not None
        return [(then, position)] if matches == must_match else []

    return look
