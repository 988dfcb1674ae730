"""Sets of routing keys, written like the patterns of a topic exchange. A single key is a set without wildcards."""

from collections import defaultdict
from collections.abc import Iterable
from enum import Enum
from functools import cache
from itertools import takewhile
from typing import Generic, TypeVar


class Wildcard(Enum):
    ONE = "*"
    MANY = "#"

    # Keys are hashed very often, and Enum's own method is slow.
    __hash__ = object.__hash__


Keys = tuple[str | Wildcard, ...]
Item = TypeVar("Item")

ANY: Keys = (Wildcard.MANY,)
_UNBOUND_WORD = "\0"
_SAMPLE_LENGTHS = (0, 1, 2, 3, 8)


def parse_key(text: str) -> Keys:
    return tuple(text.split(".")) if text else ()


def parse_pattern(text: str) -> Keys:
    return tuple(Wildcard(word) if word in ("*", "#") else word for word in parse_key(text))


def format_keys(keys: Keys) -> str:
    return ".".join(word if isinstance(word, str) else word.value for word in keys)


def has_wildcard(keys: Keys) -> bool:
    return Wildcard.ONE in keys or Wildcard.MANY in keys


def list_samples(keys: Keys) -> list[Keys]:
    """Returns the keys of the set that a binding is least likely to match."""
    if not has_wildcard(keys):
        return [keys]
    samples = []
    for length in _SAMPLE_LENGTHS:
        fillers: dict[object, Keys] = {Wildcard.ONE: (_UNBOUND_WORD,), Wildcard.MANY: (_UNBOUND_WORD,) * length}
        samples.append(tuple(part for word in keys for part in fillers.get(word, (word,))))
    return list(dict.fromkeys(samples))


@cache
def intersect(first: Keys, second: Keys) -> tuple[Keys, ...]:
    """Returns sets that together contain exactly the keys that are in both sets."""
    if _contains(first, second):
        return (second,)
    if _contains(second, first):
        return (first,)
    if not (has_wildcard(first) and has_wildcard(second)):
        return ()
    if second[0] is Wildcard.MANY:
        return _intersect_many(second, first)
    if first[0] is Wildcard.MANY:
        return _intersect_many(first, second)
    word = second[0] if first[0] is Wildcard.ONE else first[0]
    if second[0] not in (word, Wildcard.ONE):
        return ()
    return tuple((word, *rest) for rest in intersect(first[1:], second[1:]))


def _intersect_many(many: Keys, other: Keys) -> tuple[Keys, ...]:
    """``many`` starts with ``#``, which either ends here or also covers the first word of ``other``."""
    shared = ANY if other[0] is Wildcard.MANY else ()
    found = [(*shared, *rest) for rest in intersect(many[1:], other)]
    found += [(other[0], *rest) for rest in intersect(many, other[1:])]
    widest: list[Keys] = []
    for keys in found:
        if not any(_contains(kept, keys) for kept in widest):
            widest = [*(kept for kept in widest if not _contains(keys, kept)), keys]
    return tuple(widest)


@cache
def _contains(outer: Keys, inner: Keys) -> bool:
    if not outer or not inner:
        return not inner and all(word is Wildcard.MANY for word in outer)
    if outer[0] is Wildcard.MANY:
        return _contains(outer[1:], inner) or _contains(outer, inner[1:])
    return inner[0] is not Wildcard.MANY and outer[0] in (inner[0], Wildcard.ONE) and _contains(outer[1:], inner[1:])


class KeyIndex(Generic[Item]):
    """Finds the items whose keys overlap with a set. It compares only those with the same first or last words."""

    def __init__(self, entries: Iterable[tuple[Keys, Item]]) -> None:
        self._entries = list(entries)
        self._by_start = _PrefixIndex(keys for keys, _ in self._entries)
        self._by_end = _PrefixIndex(keys[::-1] for keys, _ in self._entries)

    def find(self, keys: Keys) -> list[tuple[Item, Keys]]:
        """Returns each item with the keys that it shares with ``keys``."""
        positions = min(self._by_start.find(keys), self._by_end.find(keys[::-1]), key=len)
        candidates = (self._entries[position] for position in sorted(positions))
        return [(item, shared) for own, item in candidates for shared in intersect(own, keys)]


class _PrefixIndex:
    def __init__(self, sets: Iterable[Keys]) -> None:
        self._equal: dict[Keys, list[int]] = defaultdict(list)
        self._longer: dict[Keys, list[int]] = defaultdict(list)
        for position, keys in enumerate(sets):
            *shorter, whole = _list_prefixes(keys)
            self._equal[whole].append(position)
            for prefix in shorter:
                self._longer[prefix].append(position)

    def find(self, keys: Keys) -> list[int]:
        prefixes = _list_prefixes(keys)
        positions = list(self._longer.get(prefixes[-1], ())) if has_wildcard(keys) else []
        for prefix in prefixes:
            positions += self._equal.get(prefix, ())
        return positions


def _list_prefixes(keys: Keys) -> list[Keys]:
    words = tuple(takewhile(lambda word: isinstance(word, str), keys))
    return [words[:length] for length in range(len(words) + 1)]
