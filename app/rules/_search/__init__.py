"""Finds items by the Korean or English names that people use for them."""

import re
import unicodedata
from collections.abc import Sequence
from typing import NamedTuple

from app.rules._search import compounds, names
from app.rules._search.text import normalize_text
from app.rules._search.vocabulary import VOCABULARY, Condition
from app.rules.catalogue import ITEMS, Item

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
    conditions = [condition for condition in VOCABULARY.conditions if condition.words.search(text)]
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
    for condition in conditions:
        if replacement := condition.instead.get(match.item.method):
            return match._replace(item=ITEMS[replacement])
    cases = (case for condition in conditions for case in condition.cases if case in match.item.all_cases)
    return Match(match.item, match.exact, next(cases, None))
