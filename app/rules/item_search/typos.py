"""Finds the dangerous items whose name a query has with a typo. Only the search uses them, because a user checks them."""

import re
import unicodedata
from collections.abc import Iterator
from itertools import combinations
from os.path import commonprefix

from app.rules.catalogue import ITEMS, Item
from app.rules.item_search import compounds, names
from app.rules.item_search.description import Description
from app.rules.item_search.text import normalize_text, split_units, text_to_keystrokes
from app.rules.item_search.vocabulary import VOCABULARY
from app.rules.item_search.words import LONGEST_NAME, WORDS
from app.runtime.caching import cache

_WORD = re.compile(r"[a-z]+|\d+|[^a-z\d ]+")


def find_mistyped_hazards(description: Description) -> list[Item]:
    """Returns the items with a warning whose name is one edit from unknown words. The longest name comes first."""
    stems = " ".join(VOCABULARY.affixes.sub("", word) for word in description.name.split())
    phrases = {phrase for text in {description.text, description.name, stems} for phrase in _list_unknown_phrases(text)}
    # A longer query, such as a product's title, often has an ordinary word that resembles a short name.
    fewest_keys = 3 if len(stems.split()) <= 2 else 5
    found = [
        (-len(spelling), item.prior != "high", item.id)
        for typed in {typed for phrase in phrases for typed in _spell(phrase) if len(typed) >= fewest_keys}
        for length in range(len(typed) - 1, len(typed) + 2)
        for half in _list_halves(typed, length)
        for spelling, item in _index_hazards().get(half, ())
        if _is_within_one_edit(typed, spelling)
    ]
    return [ITEMS[item] for *_, item in sorted(found)]


def _list_unknown_phrases(text: str) -> Iterator[str]:
    """Yields each run of words that has an unknown one. A Korean word also ends beside a known one: 락쓰 in 락쓰병."""
    edges: set[int] = set()
    for word in _WORD.finditer(text):
        start, end = word.span()
        inner = () if word[0].isascii() or _is_known(word[0]) else range(start + 1, end)
        edges.update((start, end), (at for at in inner if _is_noun(text[start:at]) or _is_noun(text[at:end])))
    for start, end in combinations(sorted(edges), 2):
        if 1 < end - start <= LONGEST_NAME and not all(map(_is_known, text[start:end].split())):
            yield text[start:end].strip()


def _is_noun(part: str) -> bool:
    return _is_known(part) if len(part) > 1 else bool(compounds.find_head(part)[1])


def _is_known(word: str) -> bool:
    return word.isdigit() or _to_stem(word) in _collect_known_words()


def _to_stem(text: str) -> str:
    """Unifies spellings, plurals and participles: "sliced" is a form of "slice", and no typo of "slicer"."""
    return "".join(split_units(re.sub("(?<=e)d$", "", text)))


@cache
def _collect_known_words() -> frozenset[str]:
    lists = [(*item.name, *item.also, *item.looks) for item in ITEMS.values()]
    lists += [*VOCABULARY.heads.values(), *WORDS.words.values(), WORDS.harmless_phrases]
    words = {word for texts in lists for text in texts for word in normalize_text(text).split()}
    return frozenset(map(_to_stem, words))


def _spell(text: str) -> set[str]:
    """Returns the forms in which edits count: as keys, also in the singular, and as letters, as ㅘ takes two keys."""
    letters = unicodedata.normalize("NFD", text.replace(" ", ""))
    return {text_to_keystrokes(text), text_to_keystrokes("".join(split_units(text))), letters}


def _list_halves(spelling: str, length: int) -> list[tuple[int, str]]:
    """Returns the index's keys for a name of this length. One edit leaves either its start or its end intact."""
    half = (length - 1) // 2
    return [(length, spelling[:half]), (length, spelling[-half:])]


@cache
def _index_hazards() -> dict[tuple[int, str], list[tuple[str, Item]]]:
    hazards = (item for item in ITEMS.values() if item.all_warnings and item.prior != "never")
    written = ((normalize_text(name), item) for item in hazards for name in (*item.name, *item.also))
    spelled = [(spelling, item) for name, item in written if len(name) > 1 for spelling in _spell(name)]
    return names.group_by_key((half, entry) for entry in spelled for half in _list_halves(entry[0], len(entry[0])))


def _is_within_one_edit(typed: str, name: str) -> bool:
    """An edit replaces, adds or omits a letter, or swaps two adjacent ones."""
    same = len(commonprefix((typed, name)))
    typed, name = typed[same:], name[same:]
    return typed[1:] in (name[1:], name) or typed == name[1:] or typed[1::-1] + typed[2:] == name
