"""Finds items by their Korean or English names."""

import re
import unicodedata
from collections import defaultdict
from collections.abc import Iterator
from difflib import get_close_matches
from functools import cache
from typing import NamedTuple

from app.rules.catalogue import ITEMS, Item

_QUERY_CHARACTERS = 100
_TYPO_SIMILARITY = 0.8
_FILLER = frozenset({"a", "an", "the", "of", "or", "and", "with", "in", "on", "for"})


class _Name(NamedTuple):
    item: Item
    words: tuple[str, ...]
    kind: int
    """0 for the item's name, 1 for another name, 2 for a description."""


def search(query: str) -> list[Item]:
    """Returns the matching items, best match first. Similar spellings count only if nothing else matches."""
    words = _words(query[:_QUERY_CHARACTERS])
    if not words:
        return []
    matches = [(rank, name) for name in _names() if (rank := _rank(words, name))]
    matches.sort(key=lambda match: (match[0], match[1].kind, match[1].item.prior != "high", len(match[1].words)))
    found = [name.item for _, name in matches] or _similar(words)
    return list({item.id: item for item in found}.values())


def named(name: str) -> list[Item]:
    """Returns the items that have this name. An item's own name hides the other names of other items."""
    matches = _by_spelling().get(_spelling(_words(name)), [])
    own = [match for match in matches if match.kind == 0]
    return list({match.item.id: match.item for match in own or matches}.values())


def _rank(words: tuple[str, ...], name: _Name) -> tuple[int, int] | None:
    """Returns a key that sorts better matches first, or None if the name does not match."""
    query, text = "".join(words), "".join(name.words)
    if name.kind == 2:
        return (3, 0) if set(words) <= set(name.words) else None
    if query == text:
        return 0, 0
    if set(words) <= set(name.words):
        return 1, 0
    # Korean writes compounds without spaces and attaches particles, so any part of a word may match.
    if not query.isascii() and query in text:
        return 2, 0
    if set(name.words) <= set(words) or (not text.isascii() and len(text) > 1 and text in query):
        return 4, -len(text)
    if all(any(word.startswith(start) for word in name.words) for start in words):
        return 5, 0
    return None


def _similar(words: tuple[str, ...]) -> list[Item]:
    spellings = get_close_matches(_spelling(words), _by_spelling(), cutoff=_TYPO_SIMILARITY)
    return [name.item for spelling in spellings for name in _by_spelling()[spelling]]


def _words(text: str) -> tuple[str, ...]:
    words = re.findall(r"[^\W_]+", unicodedata.normalize("NFKC", text).casefold())
    return tuple(_stem(word) for word in words if word not in _FILLER)


def _stem(word: str) -> str:
    """Gives the singular and the plural of an English word the same form."""
    return re.sub(r"(?<=\w\w\w)(ies|ie|y|es|e|(?<!s)s)$", "", word)


def _spelling(words: tuple[str, ...]) -> str:
    """Joins the words and splits Korean syllables into letters, so that one wrong letter is a small difference."""
    return unicodedata.normalize("NFD", "".join(words))


def _names_of(item: Item) -> Iterator[_Name]:
    for kind, texts in enumerate((item.name, item.also, item.looks)):
        yield from (_Name(item, _words(text), kind) for text in texts)


@cache
def _names() -> list[_Name]:
    return [name for item in ITEMS.values() for name in _names_of(item)]


@cache
def _by_spelling() -> dict[str, list[_Name]]:
    found = defaultdict(list)
    for name in _names():
        if name.kind != 2:
            found[_spelling(name.words)].append(name)
    return dict(found)
