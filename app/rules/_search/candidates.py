"""Lists the items that a description may stand for."""

from typing import NamedTuple

from app.rules._search import compounds, names
from app.rules._search.description import Description
from app.rules._search.phrases import PHRASES
from app.rules._search.text import split_units
from app.rules._search.vocabulary import VOCABULARY
from app.rules.catalogue import Item

_POWERED = frozenset({compounds.APPLIANCES, compounds.BATTERIES})


class Candidates(NamedTuple):
    items: dict[Item, bool]
    """Maps each item, best first, to whether it has exactly this name."""
    is_known: bool
    """False if only a part of a word or of a longer name suggests the best item."""


def find_candidates(description: Description) -> Candidates:
    text = description.text
    name = description.name or text
    if not name:
        return Candidates({}, is_known=False)
    stem = VOCABULARY.affixes.sub("", name).strip() or name
    exact = names.find_exact_matches(text) or names.find_exact_matches(name)
    # A single syllable beside an affix is too often part of another word, as in 종류.
    if not exact and (len(stem) > 1 or name != text):
        exact = names.find_exact_matches(stem)
    longer = names.find_by_suffix(name)
    similar = names.find_by_prefix(name) + names.find_by_words(name)
    if exact:
        return Candidates(dict.fromkeys(exact + longer + similar, False) | dict.fromkeys(exact, True), is_known=True)
    by_head = _guess_by_head(name)
    guesses = longer + names.find_by_prefix(text) + by_head + similar
    if description.conditions & {"fire", "escaping-gas"} and by_head and by_head[0].rule not in _POWERED:
        # A sentence may go on after its subject: "laptop smells like burning plastic".
        guesses = [item for item in compounds.list_named_items(name) if item.rule in _POWERED] + guesses
    if not guesses:
        guesses = [item for typed in dict.fromkeys((name, name.split()[-1])) for item in names.find_with_typo(typed)]
    # The words before an accessory or an agent name another thing, as in "smart watch strap" and "grass killer".
    if not guesses and not PHRASES.accessories.search(name) and not PHRASES.agents.search(name):
        guesses = by_head = _guess_without_last_words(name)
    return Candidates(dict.fromkeys(guesses, False), is_known=bool(by_head and description.name))


def _guess_by_head(name: str) -> list[Item]:
    stem = VOCABULARY.affixes.sub("", name).strip() or name
    whole = VOCABULARY.parts.sub("", stem).strip()
    return next(filter(None, map(compounds.guess_items_from_compound, dict.fromkeys((name, stem, whole)))), [])


def _guess_without_last_words(name: str) -> list[Item]:
    """Drops words up to the last known noun, as a product's title often continues with its model or its style."""
    words = name.split()
    for length in range(len(words) - 1, 0, -1):
        for noun in dict.fromkeys((words[length - 1], VOCABULARY.affixes.sub("", words[length - 1]))):
            units = split_units(" ".join((*words[max(length - 3, 0) : length - 1], noun)))
            if compounds.find_head(units, {split_units(noun)})[1]:
                shorter = " ".join((*words[: length - 1], noun))
                return names.find_exact_matches(shorter) + _guess_by_head(shorter)
    return []
