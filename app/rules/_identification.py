"""Decides what a photo shows, from a model's category, its name for the thing, and its situation tags.

The model recognises the thing, but the catalogue knows better where it belongs.
"""

import tomllib
from collections.abc import Iterable, Sequence
from pathlib import Path
from re import Pattern
from typing import NamedTuple

from pydantic import BaseModel, field_validator

from app.rules import NO_WASTE_TAG, RECYCLABLE, RULE_NAMES
from app.rules._search.compounds import BATTERIES, HAZARDOUS, MATERIALS, split_known
from app.rules._search.phrases import Reading, read_name
from app.rules._search.text import normalize_text, split_units
from app.rules._search.vocabulary import VOCABULARY
from app.rules.catalogue import ITEMS, RULES, Item, Language, Text

_APPLIANCES = "재활용폐기물_전기전자제품"
_MATERIAL_RULES = frozenset(rule for rule in RULE_NAMES if rule.startswith(RECYCLABLE)) - {
    BATTERIES,
    _APPLIANCES,
    "재활용폐기물_조명제품",
}
"""The rules that collect one clean material. conditions.toml calls them "materials"."""

_CHECK_DANGER = Text(
    "‘{}’일 수 있어요. 그렇다면 여기에 버리면 안 되니 먼저 확인해 주세요.",
    "It may be or contain {}, which must not go in this bin. Check that first.",
)


class _Exception(BaseModel, extra="forbid"):
    """A reason why an item can belong under another rule than its own. Each field that is set must match."""

    rule: str
    """The rule that the model has chosen."""
    instead_of: frozenset[str] = frozenset()
    """The rules of the items to which it applies."""
    tags: frozenset[str] = frozenset()
    """The thing must have one of these tags."""
    cases: frozenset[str] = frozenset()
    """The item must have one of these cases, which say that it is also made of another material."""
    names_material: bool = False
    """Whether the name must state the rule's material, as in "plastic chair"."""
    is_safe: bool = False
    """Whether it also applies to dangerous items."""

    @field_validator("instead_of")
    @classmethod
    def _expand_materials(cls, rules: frozenset[str]) -> frozenset[str]:
        return rules - {"materials"} | _MATERIAL_RULES if "materials" in rules else rules

    def applies_to(self, item: Item, tags: frozenset[str], name: str) -> bool:
        stated = _list_rules_of_materials(name)
        return (
            (self.is_safe or not item.all_warnings)
            and (not self.instead_of or item.rule in self.instead_of)
            and (not self.tags or bool(self.tags & tags))
            and (not self.cases or (bool(self.cases & set(item.all_cases)) and (not stated or self.rule in stated)))
            and (not self.names_material or self.rule in stated)
        )


class _Insufficiency(BaseModel, extra="forbid"):
    """What a thing with one of these tags needs before it can be recycled as a material."""

    tags: frozenset[str]
    text: Text


class _Conditions(BaseModel, extra="forbid"):
    words: dict[str, Pattern[str]]
    exceptions: list[_Exception]
    insufficiencies: list[_Insufficiency]


CONDITIONS = _Conditions.model_validate(
    tomllib.loads(Path(__file__).with_name("conditions.toml").read_text(encoding="utf-8"))
)


class Identification(NamedTuple):
    item: Item | None
    """The thing's item, if it belongs to the rule."""
    dangers: tuple[Item, ...]
    """The other dangerous items that the thing may be or contain."""
    excluded: tuple[Item, ...]
    """The dangers that must not be disposed of under the rule."""
    tags: frozenset[str]
    """The model's tags, and those that the name implies."""


def decide_rule(rule: str | None, name: str | None, tags: Sequence[str]) -> str | None:
    """Returns the rule of the item that the name identifies, unless something explains the model's choice."""
    if NO_WASTE_TAG in tags and rule is None:
        return None
    name = name or ""
    reading = read_name(name)
    replacements = _find_replacements(name, tags)
    items = _list_candidates(reading, rule, replacements)
    rules = {item.rule for item in items}
    if len(rules) != 1 or rule in rules:
        return rule
    item = items[0]
    # A rule lists the items that are often mistaken for its own, so an unknown modifier casts no doubt on these.
    is_known_mistake = rule is not None and item.id in RULES[rule].not_these and not reading.is_generic
    is_damaged = rule is not None and RULES[rule].default_method in replacements and item in replacements.values()
    if not (reading.is_certain or is_known_mistake or is_damaged):
        return rule
    all_tags = _collect_tags(name, tags)
    exceptions = (exception for exception in CONDITIONS.exceptions if exception.rule == rule)
    return rule if any(exception.applies_to(item, all_tags, name) for exception in exceptions) else item.rule


def identify(rule: str | None, name: str | None, tags: Sequence[str]) -> Identification:
    """Returns what the thing is under a rule that has been decided."""
    name = name or ""
    reading = read_name(name)
    items = _list_candidates(reading, rule, _find_replacements(name, tags))
    item = next((item for item in items if item.rule == rule), None)
    suspects = (*(() if item else items), *reading.dangers)
    dangers = tuple({other.id: other for other in suspects if other.all_warnings and other is not item}.values())
    excluded = tuple(danger for danger in dangers if _is_excluded(danger, rule))
    return Identification(item, dangers, excluded, _collect_tags(name, tags))


def list_insufficiencies(rule: str, name: str | None, tags: Sequence[str], language: Language) -> list[str]:
    """Returns what the name and the tags show to be unfinished, whether or not the model mentions it."""
    thing = identify(rule, name, tags)
    found = [_CHECK_DANGER.to(language).format(danger.name.to(language)) for danger in thing.excluded[:1]]
    if rule in _MATERIAL_RULES:
        found += [entry.text.to(language) for entry in CONDITIONS.insufficiencies if entry.tags & thing.tags]
    return found


def _find_replacements(name: str, tags: Iterable[str]) -> dict[str, Item]:
    """Maps each method whose steps the thing's damage makes unsafe to the item that replaces its items."""
    text = normalize_text(name)
    return {
        method: ITEMS[item]
        for condition in reversed(VOCABULARY.conditions)
        if condition.words.search(text) or set(condition.tags) & set(tags)
        for method, item in condition.instead.items()
    }


def _list_candidates(reading: Reading, rule: str | None, replacements: dict[str, Item]) -> list[Item]:
    """Returns the name's items, or what damage has made of them. Without any, damage applies to the rule's default."""
    is_unknown = not reading.is_certain and not any(item.rule == rule or item.all_warnings for item in reading.items)
    if is_unknown and rule is not None and (damaged := replacements.get(RULES[rule].default_method)):
        return [damaged]
    return [replacements.get(item.method, item) for item in reading.items]


def _collect_tags(name: str, tags: Iterable[str]) -> frozenset[str]:
    """An item's own name implies no tag, because its advice already allows for what the name says."""
    if any(name in item.name for item in read_name(name).items):
        return frozenset(tags)
    text = normalize_text(name)
    return frozenset((*tags, *(tag for tag, words in CONDITIONS.words.items() if words.search(text))))


def _list_rules_of_materials(name: str) -> set[str]:
    """Returns the rules that take the materials which the name states."""
    text = normalize_text(name)
    words = split_known(split_units(text), {split_units(word) for word in text.split()})
    stated = (material for word, material in MATERIALS.items() if any(run[: len(word)] == word for run in words))
    return {ITEMS[material.item].rule for material in stated}


def _is_excluded(danger: Item, rule: str | None) -> bool:
    """The steps for hazardous waste are safe for anything, and appliances are collected with their batteries."""
    return rule not in (danger.rule, HAZARDOUS) and (danger.rule, rule) != (BATTERIES, _APPLIANCES)
