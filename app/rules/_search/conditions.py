"""Finds the conditions that a name reports, such as "leaking", and what they mean for an item."""

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from app.rules._search import compounds, names
from app.rules._search.vocabulary import VOCABULARY, Condition, Danger
from app.rules.catalogue import CASES, ITEMS, METHODS, Item, Method

_ENTRIES = (*VOCABULARY.features, *VOCABULARY.conditions)
_LIGHTS = frozenset({"desk-lamp", "flashlight", "string-lights"})
_UNSAFE_IN_OTHER_BINS = frozenset({"gas", "mercury", "asbestos"})


class Override(NamedTuple):
    """The advice for a dangerous condition for which a thing has no case."""

    item: Item
    case: str | None
    danger: Danger
    earlier: tuple[Item, ...]
    """The items for other dangers of the same thing, whose warnings still apply."""

    @property
    def method(self) -> Method:
        return find_method(self.item, self.case)

    def outranks(self, thing: Item, case: str | None = None) -> bool:
        """Returns whether this advice replaces that for the thing and its case. Otherwise, it only adds warnings."""
        is_powered_kind = self.item.id != self.danger.item
        if self.method.is_emergency or is_powered_kind:
            return True
        method = find_method(thing, case)
        if self.method.id == self.item.method and _is_listed(self.danger.keeps, thing, method):
            return False
        is_special = method.rule in (compounds.HAZARDOUS, compounds.BATTERIES)
        return not is_special and _UNSAFE_IN_OTHER_BINS.isdisjoint(method.warnings)


def strip_purposes(text: str) -> str:
    """Returns the words of normalized text that describe the thing itself."""
    return " ".join(VOCABULARY.purposes.sub(" ", text).split())


def find_conditions(text: str, tags: Iterable[str] = ()) -> list[Condition]:
    """Returns the features and states of a thing that its normalized name or its situation tags report."""
    named = _find_named_conditions(text)
    if not (reported := set(tags)):
        return list(named.values())
    return [entry for index, entry in enumerate(_ENTRIES) if index in named or not reported.isdisjoint(entry.tags)]


def strip_conditions(text: str) -> str:
    """Replaces each word for a state in normalized text with a space. Features stay."""
    for index in [index for index in _search_entries(text) if index >= len(VOCABULARY.features)]:
        for found in reversed(list(_ENTRIES[index].words.finditer(text))):
            ending = VOCABULARY.verb_endings.match(text, found.end()) or found
            text = f"{text[: found.start()]} {text[ending.end() :]}"
    return text


def count_words_before_final_feature(text: str) -> int:
    """Returns 0 unless normalized text ends with words such as "LED" or "remote controlled"."""
    features = (found for index, found in _search_entries(text).items() if index < len(VOCABULARY.features))
    return min((text.count(" ", 0, found.start()) for found in features if found.end() == len(text)), default=0)


def select_case(conditions: Sequence[Condition], cases: Sequence[str]) -> str | None:
    """Returns the most urgent one of the cases that the conditions describe."""
    described = [case for condition in conditions for case in condition.cases if case in cases]
    return min(described, key=lambda case: rank_method(METHODS.get(CASES[case].method or "")), default=None)


def rank_method(method: Method | None) -> tuple[bool, bool, bool]:
    """Sorts the steps for dangerous conditions: an emergency first, and those for an intact battery last."""
    if method is None:
        return True, True, True
    return False, not method.is_emergency, method.rule == compounds.APPLIANCES


def find_method(item: Item, case: str | None) -> Method:
    """Returns the item's method, or the one with which its case replaces it."""
    return METHODS[(case and CASES[case].method) or item.method]


def find_override(conditions: Sequence[Condition], thing: Item, cases: Sequence[str]) -> Override | None:
    """Returns the advice for a danger that neither the thing's warnings nor its cases allow for.

    Dangers build on each other: a "leaking LED candle" has a battery, and so it is the battery that leaks.
    """
    override: Override | None = None
    item, case = thing, None
    for condition in conditions:
        if find_method(item, case).is_emergency:
            break
        own_case = select_case([condition], cases)
        if own_case and CASES[own_case].method:
            case = own_case
        elif condition.danger and _is_in_scope(condition.danger, item, find_method(item, case)):
            other = _choose_item(condition.danger, item)
            if other is not item and not _is_warned_of(other, item):
                earlier = (*override.earlier, override.item) if override else ()
                override = Override(other, select_case(conditions, other.all_cases), condition.danger, earlier)
                item, case, cases = other, None, other.all_cases
    return override


@lru_cache(maxsize=1024)
def _search_entries(text: str) -> Mapping[int, re.Match[str]]:
    """Maps the index of each feature or condition that occurs in the text to its first words."""
    return {index: found for index, entry in enumerate(_ENTRIES) if (found := entry.words.search(text))}


@lru_cache(maxsize=1024)
def _find_named_conditions(text: str) -> Mapping[int, Condition]:
    """Returns the features and conditions that describe the thing itself, by their index."""
    own_words = strip_purposes(text)
    return {
        index: _ENTRIES[index]
        for index, found in _search_entries(own_words).items()
        if index >= len(VOCABULARY.features) or not _describes_another_thing(_ENTRIES[index], found)
    }


def _describes_another_thing(feature: Condition, found: re.Match[str]) -> bool:
    """An "LED bulb box" and a "digital camera strap" have no battery. An "LED gift bag" is a gift bag with an LED."""
    rest = found.string[found.end() :]
    if VOCABULARY.packaging.match(rest) and not names.find_exact_matches(rest):
        return True
    words = rest.split()
    nouns = [" ".join(words[:length]) for length in range(1, len(words))[:2]]
    items = [item for noun in nouns for name in (noun, f"{found[0]} {noun}") for item in names.find_exact_matches(name)]
    # A light is usually part of the thing, as in "LED light shoes".
    devices = (item for item in items if item.rule in compounds.APPLIANCES_AND_FURNITURE and item.id not in _LIGHTS)
    never = feature.danger.never if feature.danger else frozenset()
    return any(_is_listed(never, device, METHODS[device.method]) for device in devices)


def _is_in_scope(danger: Danger, item: Item, method: Method) -> bool:
    return not _is_listed(danger.never, item, method) and (not danger.only or _is_listed(danger.only, item, method))


def _is_listed(things: frozenset[str], item: Item, method: Method) -> bool:
    return not things.isdisjoint((item.id, item.method, method.id, method.rule))


def _choose_item(danger: Danger, thing: Item) -> Item:
    """A battery-powered bicycle is an electric one."""
    specific = compounds.find_items_with_hazard(thing, [(danger.modifier,)]) if danger.modifier else []
    return next((item for item in specific if _is_warned_of(ITEMS[danger.item], item)), ITEMS[danger.item])


def _is_warned_of(danger: Item, thing: Item) -> bool:
    """An emergency or a damaged battery needs its own steps, and not only a warning."""
    needs_steps = METHODS[danger.method].is_emergency or danger.rule == compounds.BATTERIES
    return not needs_steps and set(thing.all_warnings).issuperset(danger.all_warnings)
