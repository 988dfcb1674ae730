"""Tests that the search, the advice for its best match and a scan agree, for items combined with the danger words."""

from collections.abc import Iterator

import pytest

from app.rules.advice import advice_for_query, advice_for_scan, search_items
from app.rules.catalogue import ITEMS, Item
from app.rules.identification import decide_rule
from app.rules.item_search import read_name
from app.rules.item_search.words import CONDITIONS, WORDS

DANGERS = [name for name, condition in CONDITIONS.items() if condition.is_danger]
WORDS_PER_PIECE = 100
ALL_WORDS = [word for condition in DANGERS for word in WORDS.words[condition]]


def describe(item: Item, word: str, is_first: bool) -> str:
    word, name = word.removesuffix("*"), item.label("en" if word.isascii() else "ko")
    return f"{word} {name}" if is_first else f"{name} {word}"


def list_disagreements(item: Item, name: str) -> Iterator[str]:
    """The model of the scan has chosen the item's rule, and reports no tag."""
    match = next(iter(search_items(name, limit=1)), None)
    # A word and a name can form a harmless phrase, such as "mercury glass".
    if match is None or read_name(name).conditions.isdisjoint(DANGERS):
        return
    scan = advice_for_scan(decide_rule(item.rule, name, []), name)
    chosen = advice_for_query(match.item, name)
    if (match.warnings or match.emergency) and not (scan.warnings or scan.emergency):
        yield f"{name}: only the search warns"
    if match.emergency and not any("119" in text for text in (*scan.safety_steps, *scan.warnings)):
        yield f"{name}: only the search has a notice"
    if (chosen.emergency, chosen.category) != (match.emergency, match.category):
        yield f"{name}: the match leads to other advice"


@pytest.mark.parametrize("condition", DANGERS)
def test_scan_warns_whenever_the_search_does(condition: str) -> None:
    """Uses every word of the list, and a fifth of the items. The lists take turns, so that every item occurs."""
    words, items = WORDS.words[condition], list(ITEMS.values())[DANGERS.index(condition) % 5 :: 5]
    names = ((item, describe(item, words[at % len(words)], at % 3 > 0)) for at, item in enumerate(items))
    assert [problem for item, name in names for problem in list_disagreements(item, name)] == []


@pytest.mark.long
@pytest.mark.parametrize("start", range(0, len(ALL_WORDS), WORDS_PER_PIECE))
def test_scan_warns_whenever_the_search_does_for_every_item_and_word(start: int) -> None:
    words = ALL_WORDS[start : start + WORDS_PER_PIECE]
    names = ((item, describe(item, word, is_first=True)) for word in words for item in ITEMS.values())
    assert [problem for item, name in names for problem in list_disagreements(item, name)] == []
