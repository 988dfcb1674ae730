"""Finds the dangerous items that a query may name with a typo. A scan does not use them, because nobody checks it."""

import re
from functools import lru_cache
from itertools import combinations, zip_longest
from unicodedata import normalize

from app.rules.catalogue import ITEMS, Item
from app.rules.item_search.description import Description
from app.rules.item_search.names import group_by_key
from app.rules.item_search.text import normalize_text, split_units, text_to_keystrokes
from app.rules.item_search.vocabulary import VOCABULARY
from app.rules.item_search.words import LONGEST_NAME, WORDS
from app.runtime.caching import cache


def find_mistyped_hazards(description: Description) -> list[Item]:
    """Returns the items with a warning whose name is one edit from unknown words. The longest name comes first."""
    stems = [VOCABULARY.affixes.sub("", word) for word in description.name.split()]
    # A longer query, such as a product's title, often has an ordinary word that resembles a short name.
    fewest_keys = 3 if len(stems) <= 2 else 5
    phrases = {phrase for text in {description.text, " ".join(stems)} for phrase in _list_unknown_phrases(text)}
    found = sorted(
        (-len(spelling), item.prior != "high", item.id)
        for typed in {typed for phrase in phrases for typed in _spell(phrase) if len(typed) >= fewest_keys}
        for half in _list_halves(typed, len(typed) - 1, len(typed), len(typed) + 1)
        for spelling, item in _index_hazards().get(half, ())
        if _is_within_one_edit(typed, spelling)
    )
    return [ITEMS[item] for *_, item in found]


@lru_cache(maxsize=4096)
def is_known(word: str) -> bool:
    """Plurals and participles count: "sliced" is a form of "slice", and no typo of "slicer"."""
    forms = (word, "".join(split_units(word)), re.sub("ed$", "e", word))
    return word.isdigit() or not _collect_known_words().isdisjoint(forms)


def _list_unknown_phrases(text: str) -> list[str]:
    """Lists each run of words that has an unknown one. A Korean word also ends beside a known one: 락쓰 in 락쓰병."""
    edges: set[int] = set()
    for word in re.finditer(r"[a-z]+|\d+|[^a-z\d ]+", text):
        start, end = word.span()
        inner = () if word[0].isascii() or is_known(word[0]) else range(start + 1, end)
        edges.update((start, end), (at for at in inner if is_known(text[start:at]) or is_known(text[at:end])))
    phrases = (text[start:end].strip() for start, end in combinations(sorted(edges), 2) if end - start <= LONGEST_NAME)
    return [phrase for phrase in phrases if len(phrase) > 1 and not all(map(is_known, phrase.split()))]


@cache
def _collect_known_words() -> frozenset[str]:
    """A single letter or syllable counts only if it is a whole name."""
    lists = [(*item.name, *item.also, *item.looks) for item in ITEMS.values()]
    lists += map(tuple, (*VOCABULARY.heads.values(), *WORDS.words.values(), WORDS.harmless_phrases))
    texts = {normalize_text(text) for texts in lists for text in texts}
    return frozenset(word for text in texts for word in text.split() if len(word) > 1 or word == text)


def _spell(text: str) -> set[str]:
    """Returns the forms in which edits count: as keys, also in the singular, and as letters, as ㅘ takes two keys."""
    return {*map(text_to_keystrokes, (text, "".join(split_units(text)))), normalize("NFD", text.replace(" ", ""))}


def _list_halves(spelling: str, *lengths: int) -> list[str]:
    """Returns the index's keys for names of these lengths. One edit leaves either a name's start or its end intact."""
    halves = {length: (length - 1) // 2 for length in lengths}
    return [f"{length} {part}" for length, half in halves.items() for part in (spelling[:half], spelling[-half:])]


@cache
def _index_hazards() -> dict[str, list[tuple[str, Item]]]:
    hazards = (item for item in ITEMS.values() if item.all_warnings and item.prior != "never")
    names = ((normalize_text(name), item) for item in hazards for name in (*item.name, *item.also))
    spelled = ((spelling, item) for name, item in names if len(name) > 1 for spelling in _spell(name))
    return group_by_key((half, (keys, item)) for keys, item in spelled for half in _list_halves(keys, len(keys)))


def _is_within_one_edit(typed: str, name: str) -> bool:
    """An edit replaces, adds or omits a letter, or swaps two adjacent ones."""
    same = next((at for at, (key, other) in enumerate(zip_longest(typed, name)) if key != other), 0)
    typed, name = typed[same:], name[same:]
    return typed[1:] in (name[1:], name) or typed == name[1:] or typed[1::-1] + typed[2:] == name
