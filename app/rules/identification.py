"""Decides what a photo shows, from a model's category, its name for the thing, and its situation tags.

A name overrules the category only for a danger or a known mistake. It never moves a thing to a less safe bin. If a tag
reports a danger, the new bin must be safer, or the named item must have that danger.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from app.rules import NO_WASTE_TAG, UNSURE_TAG
from app.rules._conditions import CONDITIONS, MATERIAL_RULES, SPECIAL_RULES, Insufficiency
from app.rules._search import extract_name
from app.rules._search.compounds import APPLIANCES, BATTERIES, BLADE_METHOD, HAZARDOUS, MATERIALS, split_known
from app.rules._search.conditions import (
    Override,
    find_conditions,
    find_override,
    rank_method,
    select_case,
    strip_purposes,
)
from app.rules._search.names import find_exact_matches
from app.rules._search.phrases import Reading, read_name
from app.rules._search.text import normalize_text, split_units
from app.rules.catalogue import CASES, ITEMS, METHODS, RULES, WARNINGS, Item, Language, Method, Text
from app.runtime.caching import cache

_GENERAL = "일반종량제폐기물"
_CLEAR_PET = "재활용폐기물_무색페트병"
_NOT_CLEAR_PET_TAGS = frozenset({"색깔_있음", "기름때_있음"})
_DOUBT_TAGS = frozenset({UNSURE_TAG, "용도_불분명"})
_MIXED_TAGS = frozenset({"복합재질", "여러_재질_섞임", "금속부품_있음", "고무_실리콘", "목재_있음", "재질_불분명"})
_BROKEN_LAMP_TAG = "조명_깨짐"

_CHECK_DANGER = Text(
    "‘{}’일 수 있어요. 그렇다면 여기에 버리면 안 되니 먼저 확인해 주세요.",
    "It may be or contain {}, which must not go in this bin. Check that first.",
)


class SaferSteps(NamedTuple):
    method: Method
    summary: Text


class Identification(NamedTuple):
    item: Item | None
    """The thing's item, if it belongs to the rule."""
    dangers: tuple[Item, ...]
    """The other dangerous items that the thing may be or contain."""
    excluded: tuple[Item, ...]
    """The items that the thing may be or contain, and that must not be disposed of under the rule."""
    damaged: tuple[Item, ...]
    """The dangers that result from damage. Their precautions apply under any rule."""
    tags: frozenset[str]
    """The model's tags, and those that the name implies."""
    safer_steps: SaferSteps | None
    """The steps that replace the thing's own, because its name or a tag reports a dangerous condition."""


def decide_rule(rule: str | None, name: str | None, tags: Sequence[str]) -> str | None:
    """Returns the model's rule, or that of the named item if the name may overrule the model."""
    if NO_WASTE_TAG in tags and rule is None:
        return None
    name = name or ""
    all_tags = _collect_tags(name, tags)
    reading = _read_in_context(name, rule, all_tags)
    replacements = _find_replacements(name, tags)
    items = _list_candidates(reading, rule, replacements)
    rules = {item.rule for item in items}
    if len(rules) != 1 or rule in rules:
        return rule
    item = items[0]
    if any(METHODS[method].rule == rule and damaged is item for method, damaged in replacements.items()):
        # The rule itself refuses its items once they are broken or colored. Only shards explain a broken lamp's tag.
        explained = {_BROKEN_LAMP_TAG} if "sharp" in item.all_warnings else set()
        return item.rule if _covers_reported_dangers(item, all_tags - explained) else rule
    is_danger = bool(item.all_warnings) or (item.rule in SPECIAL_RULES and rule not in SPECIAL_RULES)
    has_reason = reading.is_certain and (is_danger or rule is None)
    has_reason = has_reason or _is_known_mistake(item, rule, reading, name, all_tags)
    return item.rule if has_reason and _is_safe_move(item, rule, all_tags) else rule


def identify(rule: str | None, name: str | None, tags: Sequence[str]) -> Identification:
    """Returns what the thing is under a rule that has been decided."""
    name = name or ""
    all_tags = _collect_tags(name, tags)
    reading = _read_in_context(name, rule, all_tags)
    replacements = _find_replacements(name, tags)
    items = _list_candidates(reading, rule, replacements)
    is_sure = reading.is_exact and not all_tags & _DOUBT_TAGS
    item = next((item for item in items if item.rule == rule and (is_sure or not _adds_risky_steps(item))), None)
    others = [] if item else items
    # A damaged button cell can still be swallowed.
    intact = [other for other in reading.items[:1] if item and other.method in replacements and other.rule == rule]
    suspects = {other.id: other for other in (*others, *intact, *reading.dangers) if other is not item}
    dangers = tuple(other for other in suspects.values() if other.all_warnings)
    own = item or _describe_unknown_thing(rule)
    override = find_override(find_conditions(normalize_text(name)), item or next(iter(items), own), own.all_cases)
    replacing = override if override and rule and override.outranks(own) else None
    if override:
        dangers += override.earlier if replacing else (override.item, *override.earlier)
    mistakes = [other for other in others if rule in SPECIAL_RULES and other.id in RULES[rule].not_these]
    excluded = tuple(other for other in dict.fromkeys((*dangers, *mistakes)) if _is_excluded(other, rule))
    damaged = tuple(danger for danger in dangers if danger in replacements.values())
    safer_steps = _find_safer_steps(rule, own, name, all_tags, replacing) if rule else None
    return Identification(item, dangers, excluded, damaged, all_tags, safer_steps)


def list_insufficiencies(rule: str, name: str | None, tags: Sequence[str], language: Language) -> list[str]:
    """Returns what the name and the tags show to be unfinished, whether or not the model mentions it."""
    thing = identify(rule, name, tags)
    found = [_CHECK_DANGER.to(language).format(danger.name.to(language)) for danger in thing.excluded[:1]]
    found += [entry.text.to(language) for entry in _list_reported_insufficiencies(rule, thing.tags)]
    if not found and thing.safer_steps and thing.safer_steps.method.category != RULES[rule].name:
        return [thing.safer_steps.summary.to(language)]
    return found


def list_reported_dangers(tags: frozenset[str]) -> list[str]:
    """Returns the ids of the warnings that the tags trigger."""
    return [warning.id for warning in WARNINGS.values() if not tags.isdisjoint(warning.tags)]


def _list_reported_insufficiencies(rule: str, tags: frozenset[str]) -> list[Insufficiency]:
    return [entry for entry in CONDITIONS.insufficiencies if entry.applies_under(rule) and entry.tags & tags]


@cache
def _describe_unknown_thing(rule: str | None) -> Item:
    """Returns an item that has only what all things of the rule have."""
    entry = RULES[rule or _GENERAL]
    return Item(id=entry.id, method=entry.default_method, name=entry.name)


def _find_safer_steps(
    rule: str, thing: Item, name: str, tags: frozenset[str], override: Override | None
) -> SaferSteps | None:
    """Returns the most urgent steps for a dangerous condition: those of a case, of a tag or of a word in the name."""
    described = select_case(find_conditions(normalize_text(name), tags), thing.all_cases)
    options = [(CASES[described].method, CASES[described].then)] if described else []
    options += [(entry.method, entry.text) for entry in _list_reported_insufficiencies(rule, tags)]
    steps = [SaferSteps(METHODS[method], text) for method, text in options if method and method != thing.method]
    if override:
        steps.append(SaferSteps(override.method, _join_steps(override.method)))
    return min(steps, key=lambda option: rank_method(option.method), default=None)


def _join_steps(method: Method) -> Text:
    return Text(" ".join(step.ko for step in method.steps), " ".join(step.en for step in method.steps))


def _is_known_mistake(item: Item, rule: str | None, reading: Reading, name: str, tags: frozenset[str]) -> bool:
    """Returns whether the item is often put under the rule, and this thing is not a variant that belongs there."""
    if rule is None or (item.rule == _CLEAR_PET and tags & _NOT_CLEAR_PET_TAGS):
        return False
    if CONDITIONS.variants.get(rule) in item.all_cases and _list_rules_of_materials(name) <= {rule}:
        return False
    if item.rule in MATERIAL_RULES and rule not in MATERIAL_RULES:
        # A model may not know that the item is now recycled. But it may also have seen why this one is not.
        is_fit = not tags & _MIXED_TAGS and not _list_reported_insufficiencies(item.rule, tags)
        return is_fit and reading.is_certain and item.id in RULES[rule].not_these
    if item.id in RULES[rule].not_these:
        # The category supports the match, so an unknown modifier casts no doubt on it.
        return not reading.is_generic
    return reading.is_certain and item.rule in CONDITIONS.mistakes.get(rule, ())


def _is_safe_move(item: Item, rule: str | None, tags: frozenset[str]) -> bool:
    """Returns whether the item's bin is at least as safe for the thing as the rule's bin."""
    if item.rule == HAZARDOUS:
        return True
    if rule not in SPECIAL_RULES:
        return item.rule in SPECIAL_RULES or _covers_reported_dangers(item, tags)
    is_less_safe = item.rule not in SPECIAL_RULES or (rule, item.rule) == (HAZARDOUS, APPLIANCES)
    return not is_less_safe and _covers_reported_dangers(item, tags)


def _covers_reported_dangers(item: Item, tags: frozenset[str]) -> bool:
    """Returns whether the item's advice allows for every danger that the tags report."""
    covered = {*item.all_warnings, "battery"} if item.rule in (BATTERIES, APPLIANCES) else set(item.all_warnings)
    return covered.issuperset(list_reported_dangers(tags))


def _adds_risky_steps(item: Item) -> bool:
    """Returns whether the item has risky steps that an unknown thing of its rule would not get."""
    return bool(METHODS[item.method].risky_steps) and item.method != RULES[item.rule].default_method


def _read_in_context(name: str, rule: str | None, tags: frozenset[str]) -> Reading:
    """Reads a name together with the category and the tags: a "razor" among the appliances is an electric one."""
    reading = read_name(name)
    for qualifier in CONDITIONS.qualifiers:
        if rule != qualifier.rule and not tags & qualifier.tags:
            continue
        if own := tuple(item for item in reading.items if item.rule == qualifier.rule):
            return reading._replace(items=own)
        matches = (item for word in qualifier.words for item in find_exact_matches(f"{word} {extract_name(name)}"))
        if reading.items and (item := next((item for item in matches if item.rule == qualifier.rule), None)):
            return Reading((item,), is_certain=True, is_exact=True)
    is_empty = "내용물_비움" in tags and "내용물_남음" not in tags and not list_reported_dangers(tags)
    if is_empty and rule in MATERIAL_RULES:
        return _remove_contents(reading, rule)
    return reading


def _remove_contents(reading: Reading, rule: str) -> Reading:
    """Returns the reading of an empty container of the rule's material."""
    emptied = CONDITIONS.emptied
    containers = {item: ITEMS[other] for item, other in emptied.instead.items() if ITEMS[other].rule == rule}
    items = tuple(containers.get(item.id, item) for item in reading.items if item.id not in emptied.harmless)
    dangers = tuple(item for item in reading.dangers if item.id not in emptied.harmless)
    return reading._replace(items=items, dangers=dangers)


def _find_replacements(name: str, tags: Iterable[str]) -> dict[str, Item]:
    """Maps each method whose steps the thing's damage makes unsafe to the item that replaces its items."""
    conditions = reversed(find_conditions(normalize_text(name), tags))
    return {method: ITEMS[item] for condition in conditions for method, item in condition.instead.items()}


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
    text = strip_purposes(normalize_text(name))
    return frozenset((*tags, *(tag for tag, words in CONDITIONS.words.items() if words.search(text))))


def _list_rules_of_materials(name: str) -> set[str]:
    """Returns the rules that take the materials which the name states."""
    text = normalize_text(name)
    words = split_known(split_units(text), {split_units(word) for word in text.split()})
    stated = (material for word, material in MATERIALS.items() if any(run[: len(word)] == word for run in words))
    return {ITEMS[material.item].rule for material in stated}


def _is_excluded(item: Item, rule: str | None) -> bool:
    """Hazardous waste is safe for anything, and appliances are collected with their batteries and blades."""
    is_part = rule == APPLIANCES and (item.rule == BATTERIES or item.method == BLADE_METHOD)
    return rule not in (item.rule, HAZARDOUS) and not is_part
