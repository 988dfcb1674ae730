"""Applies effects.toml: what the conditions that a name or a tag reports do to the advice for a thing."""

from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Annotated, Literal, NamedTuple

from pydantic import BaseModel

from app.rules import SITUATION_TAGS, read_toml
from app.rules.catalogue import CASES, ITEMS, METHODS, RULES, WARNINGS, Item, Method
from app.rules.item_search import compounds
from app.rules.item_search.vocabulary import CaseId, ItemId, Plain, require

_FILE = read_toml("item_search/effects.toml")
_PREFIXED = {"warning": WARNINGS, "case": CASES, "reports": _FILE["conditions"]}
_LABELS = {"anything", *ITEMS, *METHODS, *RULES, *_FILE["groups"]}
_LABELS |= {f"{prefix}:{name}" for prefix, names in _PREFIXED.items() for name in names}
_Label = Annotated[str, require("a known thing or group", lambda label: label in _LABELS)]
Tag = Annotated[str, require("a situation tag", lambda tag: tag in SITUATION_TAGS)]
ConditionId = Annotated[str, require("in [conditions] of effects.toml", lambda name: name in _FILE["conditions"])]


class Condition(BaseModel, extra="forbid"):
    role: Literal["state", "feature", "noun"] = "state"
    is_danger: bool = True
    cases: tuple[CaseId, ...] = ()
    tags: frozenset[Tag] = frozenset()
    implies: Tag | None = None


class _Row(BaseModel, extra="forbid"):
    when: frozenset[ConditionId] = frozenset()
    things: frozenset[_Label] = frozenset({"anything"})
    unless: frozenset[_Label] = frozenset()
    keeps: frozenset[_Label] = frozenset()
    item: ItemId = ""
    case: CaseId = ""
    modifier: Plain = ""
    then: tuple[CaseId, ...] = ()


class _Effects(BaseModel, extra="forbid", title="app/rules/item_search/effects.toml"):
    alarms: list[_Row]
    cautions: list[_Row]
    changes: list[_Row]
    contents: list[_Row]
    damage: list[_Row]
    notices: dict[CaseId, _Row]
    groups: dict[str, frozenset[_Label]]
    conditions: dict[str, Condition]


EFFECTS = _Effects.model_validate(_FILE)


class Assessment(NamedTuple):
    """The advice for a thing in its condition."""

    item: Item
    """The item whose steps apply, unless its case replaces them."""
    case: str | None = None
    gained: tuple[Item, ...] = ()
    """The other items whose warnings apply."""
    alarm: str | None = None
    """The case of the notice about fire or gas."""
    caution: str | None = None
    """The case of the notice about something that the thing may have."""

    @property
    def method(self) -> Method:
        return METHODS[(self.case and CASES[self.case].method) or self.item.method]

    @property
    def has_other_steps(self) -> bool:
        return self.method.id != self.item.method

    @property
    def warnings(self) -> tuple[str, ...]:
        gained = (warning for item in self.gained for warning in item.all_warnings)
        return tuple(dict.fromkeys((*self.item.all_warnings, *self.method.warnings, *gained)))

    @property
    def is_emergency(self) -> bool:
        return self.alarm is not None and "powered" in _list_labels(self, frozenset())


def find_tagged_conditions(tags: Iterable[str]) -> frozenset[str]:
    return frozenset(name for name, condition in EFFECTS.conditions.items() if not condition.tags.isdisjoint(tags))


def change_item(item: Item, conditions: frozenset[str]) -> Item:
    """Returns the item that the conditions have made of this one, such as broken glass of a bottle."""
    return next((ITEMS[row.item] for row in _select(EFFECTS.changes, Assessment(item), conditions)), item)


@lru_cache(maxsize=4096)
def assess(thing: Item, conditions: frozenset[str] = frozenset(), named: frozenset[str] = frozenset()) -> Assessment:
    """Returns the advice for a thing in these conditions. Only the ``named`` ones can bring in another item's steps."""
    item = change_item(thing, conditions)
    # A damaged button cell can still be swallowed.
    result = Assessment(item, _select_case(item, conditions), gained=() if item is thing else (thing,))
    result = _add_items(result, EFFECTS.contents, conditions, named)
    for rows in (EFFECTS.alarms, EFFECTS.cautions):
        if row := next(_select(rows, result, conditions), None):
            result = add_case(result, row.case)
    return _add_items(result, EFFECTS.damage, conditions, named)


def add_case(result: Assessment, case: str) -> Assessment:
    """Returns the advice if the case applies too."""
    if case not in EFFECTS.notices:
        return result._replace(case=case)
    if any(row.case == case for row in EFFECTS.cautions):
        return result._replace(caution=case)
    following = (other for other in EFFECTS.notices[case].then if other in result.item.all_cases)
    return result._replace(alarm=case, case=next(following, result.case))


def rank_method(method: Method | None) -> tuple[bool, bool]:
    """Sorts the steps for dangerous conditions. Those for an intact battery come last."""
    return method is None, method is not None and method.rule == compounds.APPLIANCES


def _select_case(item: Item, conditions: frozenset[str]) -> str | None:
    """Returns the most urgent one of the item's cases that the conditions describe."""
    reported = (condition for name, condition in EFFECTS.conditions.items() if name in conditions)
    cases = [case for condition in reported for case in condition.cases if case in item.all_cases]
    return min(cases, key=lambda case: rank_method(METHODS.get(CASES[case].method or "")), default=None)


def _add_items(result: Assessment, rows: list[_Row], conditions: frozenset[str], named: frozenset[str]) -> Assessment:
    """Dangers build on each other: a "leaking LED candle" has a battery, and so it is the battery that leaks."""
    for row in _select([row for row in rows if row.when & named], result, conditions):
        other = ITEMS[row.item]
        is_new = not set(result.warnings).issuperset(other.all_warnings)
        is_kept = (row.keeps | {"special"}) & _list_labels(result, conditions)
        # A battery-powered bicycle is an electric one.
        specific = compounds.find_items_with_hazard(result.item, [(row.modifier,)])
        if kind := next((item for item in specific if set(item.all_warnings).issuperset(other.all_warnings)), None):
            other, is_kept = kind, frozenset()
        if not is_kept and (is_new or other.rule == compounds.BATTERIES):
            gained = (*result.gained, result.item)
            result = result._replace(item=other, case=_select_case(other, conditions), gained=gained)
        elif is_new:
            result = result._replace(gained=(*result.gained, other))
    return result


def _select(rows: list[_Row], result: Assessment, conditions: frozenset[str]) -> Iterator[_Row]:
    """Returns the rows that apply."""
    labels = _list_labels(result, conditions)
    reported = (row for row in rows if not row.when or row.when & conditions)
    return (row for row in reported if row.things & labels and not row.unless & labels)


@lru_cache(maxsize=4096)
def _list_labels(result: Assessment, conditions: frozenset[str]) -> frozenset[str]:
    """Returns everything by which a row can name the thing."""
    item, method = result.item, result.method
    labels = {"anything", item.id, item.method, method.id, method.rule, *(f"reports:{name}" for name in conditions)}
    labels.update((f"warning:{name}" for name in result.warnings), (f"case:{name}" for name in item.all_cases))
    for name, members in EFFECTS.groups.items():
        if members & labels:
            labels.add(name)
    return frozenset(labels)
