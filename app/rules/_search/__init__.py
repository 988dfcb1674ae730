"""Finds items by the Korean or English names that people use for them."""

import re
import unicodedata
from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple

from app.rules._search import compounds, names
from app.rules._search.conditions import (
    count_words_before_final_feature,
    find_conditions,
    find_method,
    find_override,
    select_case,
    strip_conditions,
)
from app.rules._search.text import normalize_text, split_units
from app.rules._search.vocabulary import VOCABULARY, Condition
from app.rules.catalogue import ITEMS, Item

_QUERY_CHARACTERS = 100
_LONGEST_DESCRIPTION = 5
"""The maximum number of words that can follow a name."""
_UNKNOWN_THING = ITEMS["unrecyclable-object"]
_QUALIFIER = re.compile(r"\(.*?(?:\)|$)| - .*")
_PREPOSITION = re.compile(r"^(.+?) (?:made of|of|for|from|with|without|in) (.+)$")


class Match(NamedTuple):
    item: Item
    exact: bool
    """Whether the query is a name of the item. Any other match is a guess."""
    case: str | None = None
    """The id of the item's case that the query describes."""
    warnings: tuple[str, ...] = ()
    """The ids of more dangers that the query names."""

    def list_warnings(self) -> list[str]:
        """Returns the ids of the warnings for the item, its case and the query."""
        of_case = find_method(self.item, self.case).warnings
        return list(dict.fromkeys((*self.item.all_warnings, *of_case, *self.warnings)))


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
    return _apply_override(list(matches.values()), conditions)


@lru_cache(maxsize=1024)
def extract_name(query: str) -> str:
    """Returns the name with its head last: "can of paint" and "can (paint)" give "paint can"."""
    qualifiers = _strip_noise_words(" ".join(_QUALIFIER.findall(query)))
    name = _PREPOSITION.sub(r"\2 \1", _strip_noise_words(_QUALIFIER.sub(" ", query)))
    return f"{qualifiers} {_move_description_first(name)}".strip()


def _strip_noise_words(query: str) -> str:
    if not query:
        return ""
    # A leading space would make the name's first word look like a question that follows a name.
    text = strip_conditions(normalize_text(query)).lstrip()
    for pattern in VOCABULARY.noise:
        text = pattern.sub(" ", text)
    return " ".join(text.split())


def _move_description_first(name: str) -> str:
    """Turns 컵 유리로 된 거 (a cup, one made of glass) and "candle LED" into the usual word order."""
    described = VOCABULARY.pronouns.sub("", name).strip()
    has_pronoun = described != name
    words = described.split()
    longest_name = len(words) if has_pronoun else count_words_before_final_feature(name)
    for length in range(longest_name, 0, -1)[:_LONGEST_DESCRIPTION]:
        thing = " ".join(words[:length])
        for form in (thing, VOCABULARY.affixes.sub("", thing)):
            _, heads = compounds.find_head(split_units(form), {split_units(words[length - 1])})
            if heads:
                # An "aquarium LED" is a lamp.
                is_part = heads[0].rule in compounds.APPLIANCES_AND_FURNITURE and names.find_exact_matches(words[-1])
                return name if is_part and not has_pronoun else " ".join((*words[length:], form))
    return described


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
    # A damaged button cell can still be swallowed.
    warnings = () if item is match.item else match.item.all_warnings
    return Match(item, match.exact, select_case(conditions, item.all_cases), warnings)


def _apply_override(matches: list[Match], conditions: Sequence[Condition]) -> list[Match]:
    """Lets a danger decide if the best match does not allow for it. All matches are then guesses."""
    best = matches[0] if matches else Match(_UNKNOWN_THING, exact=False)
    override = find_override(conditions, best.item, best.item.all_cases)
    if override is None:
        return matches
    guesses = [match._replace(exact=False) for match in matches if match.item is not override.item]
    position = 0 if override.outranks(best.item, best.case) else 1
    guesses.insert(position, Match(override.item, exact=False, case=override.case))
    added = (warning for item in (override.item, *override.earlier) for warning in item.all_warnings)
    warnings = (*best.list_warnings(), *added)
    return [guesses[0]._replace(warnings=warnings), *guesses[1:]]
