"""Reads the Korean or English name of a thing, for both the search and a scan."""

from functools import cached_property, lru_cache
from typing import NamedTuple

from app.rules.catalogue import ITEMS
from app.rules.item_search.candidates import Candidates, find_candidates
from app.rules.item_search.description import describe
from app.rules.item_search.effects import EFFECTS, Assessment, assess, change_item
from app.rules.item_search.names import group_by_key
from app.rules.item_search.phrases import Meaning, find_meaning
from app.rules.item_search.typos import find_mistyped_hazards


class Reading:
    """What a name says: the conditions that it reports, and the items that it may be."""

    def __init__(self, name: str) -> None:
        self.description = describe(name)
        self.conditions = self.description.conditions

    @cached_property
    def candidates(self) -> Candidates:
        """All items that are worth offering to a user."""
        return find_candidates(self.description)

    @cached_property
    def meaning(self) -> Meaning:
        """The items that a scan can rely on, although nobody checks them."""
        return find_meaning(self.description)


class Match(NamedTuple):
    advice: Assessment
    exact: bool
    """Whether the query is a name of the item. Any other match is a guess."""


read_name = lru_cache(maxsize=1024)(Reading)


def find_matching_items(reading: Reading) -> list[Match]:
    """Returns the matching items: exact matches first, then guesses, best first."""
    (items, is_known, with_battery), conditions = reading.candidates, reading.conditions
    matches = [Match(assess(item, conditions), exact) for item, exact in items.items()]
    thing = next(iter(items), ITEMS["unrecyclable-object"])
    best = assess(thing, conditions, conditions)
    if (notice := best.alarm or best.caution) and not is_known:
        stand_in = assess(ITEMS[EFFECTS.notices[notice].item], conditions)
        best = stand_in._replace(gained=(best.item, *best.gained))
    if with_battery and "battery" not in best.warnings:
        gained = (*best.gained, *with_battery, ITEMS["item-with-battery"])
        best = best._replace(caution=best.caution or "may-have-battery", gained=gained)
    if added := [item for item in (best.item, *best.gained) if item not in (thing, change_item(thing, conditions))]:
        # The name reports a danger that its item does not allow for, so every match is a guess.
        first = [best] if items or best.item is not thing else []
        others = [assess(item, conditions) for item in added]
        matches = [Match(advice, exact=False) for advice in (*first, *others, *(match.advice for match in matches))]
    if not any(items.values()):
        matches[1:1] = [Match(assess(it, conditions), exact=False) for it in find_mistyped_hazards(reading.description)]
    return [first for first, *_ in group_by_key((match.advice.item.id, match) for match in matches).values()]
