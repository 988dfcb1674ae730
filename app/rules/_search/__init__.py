"""Finds items by the Korean or English names that people use for them."""

import re
import unicodedata
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from app.rules._search import compounds, names
from app.rules._search.text import normalize_text
from app.rules._search.vocabulary import VOCABULARY, Condition
from app.rules.catalogue import CASES, ITEMS, Item

_QUERY_CHARACTERS = 100
_QUALIFIER = re.compile(r"\(.*?(?:\)|$)| - .*")
_PREPOSITION = re.compile(r"^(.+?) (?:made of|of|for|from|with|without|in) (.+)$")


class Match(NamedTuple):
    item: Item
    exact: bool
    """Whether the query is a name of the item. Any other match is a guess."""
    case: str | None = None
    """The id of the item's case that the query describes."""


def find_matching_items(query: str) -> list[Match]:
    """Returns the matching items: exact matches first, then guesses, best first."""
    # One character can expand to many, so the limit applies afterwards.
    query = unicodedata.normalize("NFKC", query)[:_QUERY_CHARACTERS]
    text = normalize_text(query)
    conditions = find_conditions(text)
    name = extract_name(query) or text
    if not name:
        return []
    stem = VOCABULARY.affixes.sub("", name).strip() or name
    exact = names.find_exact_matches(text) or names.find_exact_matches(name)
    # A single syllable beside an affix is too often part of another word, as in 종류.
    if not exact and (len(stem) > 1 or name != text):
        exact = names.find_exact_matches(stem)
    guesses = _find_longer_names(name) if exact else _guess_items(text, name, stem)
    exact_ids = {item.id for item in exact}
    matches: dict[str, Match] = {}
    for item in {item.id: item for item in exact + guesses}.values():
        match = _apply_conditions(Match(item, exact=item.id in exact_ids), conditions)
        matches.setdefault(match.item.id, match)
    return list(matches.values())


def extract_name(query: str) -> str:
    """Returns the name with its head last: "can of paint" and "can (paint)" give "paint can"."""
    qualifiers = _strip_noise_words(" ".join(_QUALIFIER.findall(query)))
    name = _PREPOSITION.sub(r"\2 \1", _strip_noise_words(_QUALIFIER.sub(" ", query)))
    return f"{qualifiers} {name}".strip()


def strip_purposes(text: str) -> str:
    """Returns the words of normalized text that describe the thing itself."""
    return VOCABULARY.purposes.sub(" ", text).strip()


def find_conditions(text: str, tags: Iterable[str] = ()) -> list[Condition]:
    """Returns the states of a thing that its normalized name or its situation tags report."""
    own_words, reported = strip_purposes(text), set(tags)
    return [entry for entry in VOCABULARY.conditions if entry.words.search(own_words) or reported & set(entry.tags)]


def select_case(conditions: Sequence[Condition], cases: Sequence[str]) -> str | None:
    """Returns the one of the cases that the conditions describe. A dangerous case comes before any other."""
    described = [case for condition in conditions for case in condition.cases if case in cases]
    return min(described, key=lambda case: CASES[case].method is None, default=None)


def _strip_noise_words(query: str) -> str:
    text = normalize_text(query)
    for pattern in (*(condition.words for condition in VOCABULARY.conditions), *VOCABULARY.noise):
        text = pattern.sub(" ", text)
    return " ".join(text.split())


def _find_longer_names(name: str) -> list[Item]:
    return names.find_by_suffix(name) + names.find_by_prefix(name) + names.find_by_words(name)


def _guess_items(text: str, name: str, stem: str) -> list[Item]:
    whole = VOCABULARY.parts.sub("", stem).strip()
    by_head = next(filter(None, map(compounds.guess_items_from_compound, dict.fromkeys((name, stem, whole)))), [])
    found = names.find_by_suffix(name) + names.find_by_prefix(text) + by_head + _find_longer_names(name)
    return found or [item for typed in dict.fromkeys((name, name.split()[-1])) for item in names.find_with_typo(typed)]


def _apply_conditions(match: Match, conditions: Sequence[Condition]) -> Match:
    method = match.item.method
    item = next((ITEMS[entry.instead[method]] for entry in conditions if method in entry.instead), match.item)
    return Match(item, match.exact, select_case(conditions, item.all_cases))
