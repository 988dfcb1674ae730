"""Finds the bindings that match a set of routing keys, without comparing it with each of them."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Generic, TypeVar

from .keys import Keys, Wildcard, contains, has_wildcard, intersect

Item = TypeVar("Item")

_OVERLAP_BUDGET = 1500
"""How many partial overlaps an index computes in full. Each ``a.#`` overlaps with each ``#.b``, so they multiply."""
_OVERLAPS_BEYOND_BUDGET = 4
_MOST_HASHES = 8
_MOST_WORDS = 80


class KeyIndex(Generic[Item]):
    """Always finds the items whose keys contain a set, or are contained in it. Only partial overlaps are limited."""

    def __init__(self, entries: Iterable[tuple[Keys, Item]]) -> None:
        self._items: dict[Keys, list[Item]] = defaultdict(list)
        for keys, item in entries:
            self._items[keys].append(item)
        self._literals = [keys for keys in self._items if not has_wildcard(keys)]
        self._literals_by_word: dict[str, list[Keys]] = defaultdict(list)
        for keys in self._literals:
            for word in _list_words(keys):
                self._literals_by_word[word].append(keys)
        self._patterns = _Patterns(list(filter(has_wildcard, self._items)))
        self._budget = _OVERLAP_BUDGET
        self.incomplete: set[Keys] = set()
        """The sets for which ``find`` has skipped partial overlaps."""

    def find(self, keys: Keys) -> list[tuple[Item, Keys]]:
        """Returns each item with the keys that it shares with ``keys``."""
        matches = self._match_pattern(keys) if has_wildcard(keys) else self._match_key(keys)
        return [(item, shared) for own, shared in matches for item in self._items.get(own, ())]

    def _match_key(self, key: Keys) -> list[tuple[Keys, Keys]]:
        return [(own, key) for own in (key, *self._patterns.find_nested(key))]

    def _match_pattern(self, keys: Keys) -> Iterator[tuple[Keys, Keys]]:
        choices = (self._literals_by_word.get(word, []) for word in _list_words(keys))
        yield from ((own, own) for own in min(choices, key=len, default=self._literals) if contains(keys, own))
        nested = dict.fromkeys(self._patterns.find_nested(keys))
        others = (own for own in self._patterns.find_compatible(keys) if own not in nested)
        for own in (*nested, *self._limit_overlaps(keys, others)):
            yield from ((own, shared) for shared in intersect(own, keys))

    def _limit_overlaps(self, keys: Keys, candidates: Iterator[Keys]) -> list[Keys]:
        taken = list(islice(candidates, max(self._budget, _OVERLAPS_BEYOND_BUDGET)))
        self._budget -= len(taken)
        simple = [own for own in taken if _is_cheap_to_intersect(own, keys)]
        if len(simple) < len(taken) or next(candidates, None):
            self.incomplete.add(keys)
        return simple


class _Patterns:
    """Selects patterns by their words. Each selection is an integer with one bit for each pattern."""

    def __init__(self, patterns: list[Keys]) -> None:
        self._patterns = patterns
        self._all = (1 << len(patterns)) - 1
        self._by_position: dict[int, int] = defaultdict(int)
        self._by_placed_word: dict[tuple[int, str], int] = defaultdict(int)
        self._by_word: dict[str, int] = defaultdict(int)
        self._by_rarest_word: dict[str | None, int] = defaultdict(int)
        frequency = Counter(word for pattern in patterns for word in _list_words(pattern))
        for number, pattern in enumerate(patterns):
            bit = 1 << number
            words = _list_words(pattern)
            self._by_rarest_word[min(words, key=frequency.__getitem__, default=None)] |= bit
            for word in words:
                self._by_word[word] |= bit
            for position, word in _list_placed_words(pattern):
                self._by_position[position] |= bit
                self._by_placed_word[position, word] |= bit

    def find_nested(self, keys: Keys) -> list[Keys]:
        """Returns the patterns that contain the set, or that it contains. The narrower one has all words of both."""
        wider = self._by_rarest_word[None]
        narrower = self._all
        for word in _list_words(keys):
            wider |= self._by_rarest_word[word]
            narrower &= self._by_word[word]
        return [own for own in self._select(wider | narrower, keys) if contains(own, keys) or contains(keys, own)]

    def find_compatible(self, keys: Keys) -> Iterator[Keys]:
        """Yields the patterns that may overlap with the set, because they have no other word in the same position."""
        return self._select(self._all, keys)

    def _select(self, bits: int, keys: Keys) -> Iterator[Keys]:
        for position, word in _list_placed_words(keys) if bits else ():
            bits &= ~self._by_position[position] | self._by_placed_word[position, word]
        while bits:
            lowest = bits & -bits
            yield self._patterns[lowest.bit_length() - 1]
            bits ^= lowest


def _is_cheap_to_intersect(first: Keys, second: Keys) -> bool:
    words = first + second
    return len(words) <= _MOST_WORDS and words.count(Wildcard.MANY) <= _MOST_HASHES


def _list_words(keys: Keys) -> list[str]:
    return [word for word in dict.fromkeys(keys) if isinstance(word, str)]


def _list_placed_words(keys: Keys) -> Iterator[tuple[int, str]]:
    """Yields the words at a fixed distance from the start, and with negative positions those from the end."""
    for positions in (range(len(keys)), range(-1, -len(keys) - 1, -1)):
        for position in positions:
            word = keys[position]
            if word is Wildcard.MANY:
                break
            if isinstance(word, str):
                yield position, word
