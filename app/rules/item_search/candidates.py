"""Lists the items that a description may stand for."""

from itertools import takewhile
from typing import NamedTuple

from app.rules.catalogue import ITEMS, Item
from app.rules.item_search import compounds, names
from app.rules.item_search.description import Description
from app.rules.item_search.phrases import PHRASES, list_named_items
from app.rules.item_search.text import split_units
from app.rules.item_search.vocabulary import VOCABULARY

_POWERED = frozenset({compounds.APPLIANCES, compounds.BATTERIES})


class Candidates(NamedTuple):
    items: dict[Item, bool]
    """Maps each item, best first, to whether it has exactly this name."""
    is_known: bool
    """False if only a part of a word or of a longer name suggests the best item."""
    with_battery: list[Item]
    """The items with a battery that the name also mentions."""


def find_candidates(description: Description) -> Candidates:
    text = description.text
    name = description.name or text
    if not name:
        return Candidates({}, is_known=False, with_battery=[])
    stem = VOCABULARY.affixes.sub("", name).strip() or name
    exact = names.find_exact_matches(text) or names.find_exact_matches(name)
    # A single syllable beside an affix is too often part of another word, as in 종류.
    if not exact and (len(stem) > 1 or name != text):
        exact = names.find_exact_matches(stem)
    completed = names.find_by_suffix(name) + names.find_by_prefix(name if exact else text)
    unknown_device = [ITEMS["item-with-battery"]] if PHRASES.power.search(text) else []
    if exact:
        is_explained = exact[0].rule in _POWERED or PHRASES.power.search(name)
        items = dict.fromkeys(exact + completed, False) | dict.fromkeys(exact, True)
        return Candidates(items, is_known=True, with_battery=[] if is_explained else unknown_device)
    by_head = _guess_by_head(name)
    # A typo alone may suggest a battery or a device, which is safe in its collection. In "nail polsh" it is not alone.
    typos = names.find_with_typo(name)
    typos = [*takewhile(lambda it: " " in name or it.rule in _POWERED or not compounds.is_food_or_danger(it), typos)]
    reordered = names.find_exact_matches("".join(name.rpartition(" ")[::-1]))
    similar = [] if by_head else completed + reordered + names.find_by_prefix(name) or typos
    guesses = similar or completed + _prefer_whole_words(name, by_head)
    # An item that shares the name of the head is not a second thing: "vitamin tablets" are no computers.
    named = (item for item in list_named_items(name) if item not in guesses[:1] + compounds.find_head(name)[1])
    devices = [item for item in named if item.rule in _POWERED or "battery" in item.all_warnings]
    if description.conditions & {"fire", "escaping-gas"} and not (guesses and guesses[0].rule in _POWERED):
        # A sentence may go on after its subject: "laptop smells like burning plastic".
        guesses = devices + guesses
    with_battery = [it for it in devices if it.all_warnings or it.method == "battery-device"] or unknown_device
    items = dict.fromkeys(guesses + devices if guesses else with_battery, False)
    return Candidates(items, bool(guesses and description.name and not similar), with_battery)


def _guess_by_head(name: str, is_whole: bool = False) -> list[Item]:
    stem = VOCABULARY.affixes.sub("", name).strip() or name
    whole = VOCABULARY.parts.sub("", stem).strip()
    return next(filter(None, (compounds.guess_items_from_compound(it, is_whole) for it in (name, stem, whole))), [])


def _prefer_whole_words(name: str, by_head: list[Item]) -> list[Item]:
    """Drops words up to the last known noun, as a product's title often continues with its model or its style.

    A whole word beats a fragment of a later one, unless it names a food or a material: 유리 물잔 is a kind of 잔 (cup).
    """
    # The words before an accessory or an agent name another thing, as in "smart watch strap" and "grass killer".
    if PHRASES.accessories.search(name) or PHRASES.agents.search(name) or _guess_by_head(name, is_whole=True):
        return by_head
    words = name.split()
    for length in range(len(words) - 1, 0, -1):
        for noun in dict.fromkeys((words[length - 1], VOCABULARY.affixes.sub("", words[length - 1]))):
            shorter = " ".join((*words[: length - 1], noun))
            if compounds.find_head(shorter, is_whole=bool(by_head))[1]:
                found = names.find_exact_matches(shorter) + _guess_by_head(shorter)
                is_material = split_units(noun) in compounds.MATERIALS and found[0].rule not in _POWERED
                if found[0].rule != compounds.FOOD and not is_material:
                    return found + by_head
                by_head = by_head or found
    return by_head
