"""Sets of routing keys, written like the patterns of a topic exchange. A single key is a set without wildcards."""

from enum import Enum
from functools import lru_cache


class Wildcard(Enum):
    ONE = "*"
    MANY = "#"

    # Keys are hashed very often, and Enum's own method is slow.
    __hash__ = object.__hash__


Keys = tuple[str | Wildcard, ...]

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


@lru_cache(maxsize=2**15)
def intersect(first: Keys, second: Keys) -> tuple[Keys, ...]:
    """Returns sets that together contain exactly the keys that are in both sets."""
    if contains(first, second):
        return (second,)
    if contains(second, first):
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
        if not any(contains(kept, keys) for kept in widest):
            widest = [*(kept for kept in widest if not contains(keys, kept)), keys]
    return tuple(widest)


def contains(outer: Keys, inner: Keys) -> bool:
    """After a mismatch, the last ``#`` covers one more word, and the comparison resumes from there."""
    position = matched = 0
    resume = None
    while matched < len(inner):
        word = outer[position] if position < len(outer) else None
        if word is Wildcard.MANY:
            resume = position, matched + 1
            position += 1
        elif word in (inner[matched], Wildcard.ONE) and inner[matched] is not Wildcard.MANY:
            position += 1
            matched += 1
        elif resume:
            position, matched = resume
        else:
            return False
    return all(word is Wildcard.MANY for word in outer[position:])
