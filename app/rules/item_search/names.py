"""Looks up normalized text in the names of all items. Each lookup returns its best item first, and may repeat items."""

from collections import defaultdict
from collections.abc import Iterable
from difflib import get_close_matches
from typing import NamedTuple, TypeVar

from app.rules.catalogue import ITEMS, Item
from app.rules.item_search.text import Units, normalize_text, split_units, text_to_keystrokes
from app.runtime.caching import cache

_T = TypeVar("_T")

_TYPO_SIMILARITY = 0.82
_TYPO_MIN_KEYS = 6
"""In a shorter word, one different key usually makes another word."""


class Name(NamedTuple):
    item: Item
    is_alias: bool
    text: str
    units: Units
    written: str
    """The name as the catalogue spells it. ``text`` is its normalized form."""


def look_up_names(units: Units) -> list[Name]:
    """Returns the names that consist of these units, however they are spaced."""
    return _get_index().by_key.get("".join(units), [])


def find_exact_matches(text: str) -> list[Item]:
    """Returns the items with this name. The literal spelling comes first: "glasses" is not the plural of "glass"."""
    return [name.item for name in sorted(look_up_names(split_units(text)), key=lambda name: name.text != text)]


def find_literally(text: str) -> Item | None:
    """Returns an item with this name or its regular plural. This is much faster than finding exact matches."""
    key, items = text.replace(" ", ""), _get_index().by_spelling
    return items.get(key) or items.get(key[:-2] if key.endswith("sses") else key.removesuffix("s"))


def find_by_suffix(text: str) -> list[Item]:
    """Returns the kinds of a thing, such as the frying pan for "pan"."""
    units = split_units(text)
    return [name.item for name in _get_index().by_last_unit.get(units[-1], ()) if name.units[-len(units) :] == units]


def find_by_prefix(text: str) -> list[Item]:
    """Completes a name that is still being typed, or that is given by its initial consonants: ㄱㅈㅈ for 건전지."""
    typed = text_to_keystrokes(text)
    index = _get_index().initials if all("ㄱ" <= key <= "ㅎ" for key in typed) else _get_index().keystrokes
    return [item for keys, item in index.get(typed[: 3 if len(typed) >= 3 else 1], ()) if keys.startswith(typed)]


def find_with_typo(text: str) -> list[Item]:
    """Returns the items whose name differs by a typo in the last word, after its first key."""
    typed, last = text_to_keystrokes(text), text_to_keystrokes(text.split()[-1])
    start = len(typed) - len(last)
    same_start = (it for it in _get_index().keystrokes.get(typed[0], ()) if it[0].startswith(typed[: start + 1]))
    candidates = {keys[start:]: item for keys, item in [*same_start][::-1] if abs(len(keys) - len(typed)) <= 1}
    close = get_close_matches(last, candidates, cutoff=_TYPO_SIMILARITY) if len(typed) >= _TYPO_MIN_KEYS else []
    return [candidates[keys] for keys in close]


class _Index:
    """The lookup tables. Own names come before aliases, and everyday items first."""

    def __init__(self) -> None:
        names = [
            Name(item, is_alias, text, split_units(text), written)
            for item in ITEMS.values()
            for is_alias, texts in ((False, item.name), (True, item.also))
            for written, text in zip(texts, map(normalize_text, texts), strict=True)
        ]
        names.sort(key=lambda name: (name.is_alias, name.item.prior != "high"))
        self.by_key = group_by_key(("".join(name.units), name) for name in names)
        self.by_spelling = {name.text.replace(" ", ""): name.item for name in reversed(names)}
        guessable = [name for name in names if name.item.prior != "never"]
        self.by_last_unit = group_by_key((name.units[-1], name) for name in guessable)
        self.keystrokes = _index_completions((text_to_keystrokes(name.text), name.item) for name in guessable)
        korean = (name for name in guessable if not name.text.isascii())
        initials = (("".join(text_to_keystrokes(syllable)[:1] for syllable in it.text), it.item) for it in korean)
        self.initials = _index_completions(initials)


_get_index = cache(_Index)


def _index_completions(entries: Iterable[tuple[str, Item]]) -> dict[str, list[tuple[str, Item]]]:
    """Groups by the first key, and by the first three. Short names come first, and then everyday items."""
    ranked = sorted(entries, key=lambda entry: (len(entry[0]), entry[1].prior != "high"))
    return group_by_key((start, (keys, item)) for keys, item in ranked for start in {keys[:1], keys[:3]})


def group_by_key(pairs: Iterable[tuple[str, _T]]) -> dict[str, list[_T]]:
    groups = defaultdict(list)
    for key, value in pairs:
        groups[key].append(value)
    return dict(groups)
