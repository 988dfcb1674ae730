"""Decides what a photo shows, from a model's category, its name for the thing, and its situation tags.

A name overrules the category only for a danger or a known mistake. It never moves a thing to a less safe bin. If a tag
reports a danger, the new bin must be safer, or the named item must have that danger.
"""

from collections.abc import Sequence
from typing import NamedTuple

from app.domain.languages import Language, Text
from app.rules import NO_WASTE_TAG, RECYCLABLE, UNSURE_TAG
from app.rules.catalogue import ITEMS, METHODS, RULES, WARNINGS, Item, Method
from app.rules.conditions import CONDITIONS, MATERIAL_RULES, Insufficiency
from app.rules.item_search import Reading, compounds, read_name, words
from app.rules.item_search.compounds import APPLIANCES, BATTERIES, HAZARDOUS, SPECIAL_RULES, list_material_rules
from app.rules.item_search.effects import EFFECTS, Assessment, assess, change_item, find_tagged_conditions, rank_method
from app.rules.item_search.names import find_exact_matches
from app.rules.item_search.phrases import Meaning

_CLEAR_PET = "재활용폐기물_무색페트병"
_NOT_CLEAR_PET_TAGS = frozenset({"색깔_있음", "기름때_있음"})
_DOUBT_TAGS = frozenset({UNSURE_TAG, "용도_불분명"})
_MIXED_TAGS = frozenset({"복합재질", "여러_재질_섞임", "금속부품_있음", "고무_실리콘", "목재_있음", "재질_불분명"})
_BROKEN_LAMP_TAG = "조명_깨짐"

_CHECK_DANGER = Text(
    "‘{}’일 수 있어요. 그렇다면 여기에 버리면 안 되니 먼저 확인해 주세요.",
    "It may be or contain {}, which must not go in this bin. Check that first.",
)
_OTHER_STEPS = Text(
    "이 상태로는 평소의 수거함에 넣으면 안 돼요. 안내된 단계를 따라 주세요.",
    "It must not go in its usual bin in this condition. Follow the steps instead.",
)
_WAIT = Text("불이 붙었거나 가스가 새지 않는지 먼저 확인해 주세요.", "First check that there is no fire or gas leak.")


class Identification(NamedTuple):
    item: Item | None
    """The thing's item, if it belongs to the rule."""
    safer_method: Method | None
    """The method that replaces the thing's own, because its name or a tag reports a dangerous condition."""
    notices: Assessment
    """The most urgent advice for anything that the thing may be. Its alarm and its caution apply."""
    is_emergency: bool
    dangers: tuple[Item, ...] = ()
    """The other dangerous items that the thing may be or contain."""
    excluded: tuple[Item, ...] = ()
    """The items that the thing may be or contain, and that must not be disposed of under the rule."""
    damaged: tuple[Item, ...] = ()
    """The dangers that result from damage. Their precautions apply under any rule."""
    tags: frozenset[str] = frozenset()
    """The model's tags, and those that the name implies."""


def decide_rule(rule: str | None, name: str | None, tags: Sequence[str]) -> str | None:
    """Returns the model's rule, or that of the named item if the name may overrule the model."""
    if NO_WASTE_TAG in tags and rule is None:
        return None
    reading = read_name(name or "")
    all_tags = _collect_tags(reading, tags)
    meaning = _read_in_context(reading, rule, all_tags)
    candidates = _list_candidates(meaning, rule, reading.conditions | find_tagged_conditions(tags))
    rules = {item.rule for item in candidates}
    if len(rules) != 1 or rule in rules:
        return rule
    item, intact = next(iter(candidates.items()))
    if intact.rule == rule:
        # The rule itself refuses its items once they are broken or colored. Only shards explain a broken lamp's tag.
        explained = {_BROKEN_LAMP_TAG} if "sharp" in item.all_warnings else set()
        return item.rule if _covers_reported_dangers(item, all_tags - explained) else rule
    is_danger = bool(item.all_warnings) or (item.rule in SPECIAL_RULES and rule not in SPECIAL_RULES)
    has_reason = meaning.is_certain and (is_danger or rule is None)
    has_reason = has_reason or _is_known_mistake(item, rule, meaning, reading, all_tags)
    return item.rule if has_reason and _is_safe_move(item, rule, all_tags) else rule


def identify(rule: str | None, name: str | None, tags: Sequence[str]) -> Identification:
    """Returns what the thing is under a rule that has been decided."""
    reading = read_name(name or "")
    all_tags = _collect_tags(reading, tags)
    meaning = _read_in_context(reading, rule, all_tags)
    conditions = reading.conditions | find_tagged_conditions(tags)
    candidates = _list_candidates(meaning, rule, conditions)
    is_sure = meaning.is_exact and not all_tags & _DOUBT_TAGS
    item = next((item for item in candidates if item.rule == rule and (is_sure or not _adds_risky_steps(item))), None)
    others = [] if item else list(candidates)
    own = item or _describe_unknown_thing(rule)
    assessed = [assess(candidates.get(own, own), conditions, reading.conditions), *_assess_suggestions(reading, others)]
    suspects = (*others, *meaning.dangers, *(other for it in assessed for other in (it.item, *it.gained)))
    dangers = tuple(other for other in dict.fromkeys(suspects) if other is not item and other.all_warnings)
    mistakes = [other for other in others if rule in SPECIAL_RULES and other.id in RULES[rule].not_these]
    excluded = tuple(other for other in dict.fromkeys((*dangers, *mistakes)) if _is_excluded(other, rule))
    damaged = tuple(danger for danger in dangers if any(row.item == danger.id for row in EFFECTS.changes))
    supported = [it for it in assessed[1:] if not item and reading.candidates.is_known and _is_supported(it, rule)]
    methods = [it.method for it in (assessed[0], *supported)]
    safer_method = _find_safer_method(rule, own, all_tags, methods) if rule else None
    notices = max(assessed, key=lambda it: (it.is_emergency, bool(it.alarm), bool(it.caution), len(it.warnings)))
    is_emergency = notices.is_emergency or bool(notices.alarm and not (candidates or reading.candidates.is_known))
    return Identification(item, safer_method, notices, is_emergency, dangers, excluded, damaged, all_tags)


def list_insufficiencies(rule: str, name: str | None, tags: Sequence[str], language: Language) -> list[str]:
    """Returns what the name and the tags show to be unfinished, whether or not the model mentions it."""
    thing = identify(rule, name, tags)
    found = [_CHECK_DANGER.to(language).format(danger.name.to(language)) for danger in thing.excluded[:1]]
    found += [entry.text.to(language) for entry in _list_reported_insufficiencies(rule, thing.tags)]
    if not found and thing.safer_method and thing.safer_method.category != RULES[rule].name:
        return [_OTHER_STEPS.to(language)]
    return found or ([_WAIT.to(language)] if thing.is_emergency and rule.startswith(RECYCLABLE) else [])


def list_reported_dangers(tags: frozenset[str]) -> list[str]:
    """Returns the ids of the warnings that the tags trigger."""
    return [warning.id for warning in WARNINGS.values() if not tags.isdisjoint(warning.tags)]


def _list_reported_insufficiencies(rule: str, tags: frozenset[str]) -> list[Insufficiency]:
    reported = (entry for entry in CONDITIONS.insufficiencies if entry.tags & tags)
    return [entry for entry in reported if entry.under_every_rule or rule in MATERIAL_RULES | entry.also_under]


def _describe_unknown_thing(rule: str | None) -> Item:
    """Returns an item that has only what all things of the rule have."""
    entry = RULES[rule or compounds.GENERAL]
    return Item(id=entry.id, method=entry.default_method, name=entry.name)


def _assess_suggestions(reading: Reading, items: list[Item]) -> list[Assessment]:
    """Returns the advice for the first item, and the search's best match and battery, if the name reports a danger."""
    if not any(words.CONDITIONS[name].is_danger for name in reading.conditions):
        return []
    device = [Assessment(ITEMS["item-with-battery"])] if reading.candidates.with_battery else []
    suggested = items[:1] + [*reading.candidates.items][:1]
    return [assess(item, reading.conditions, reading.conditions) for item in suggested] + device


def _is_supported(suggestion: Assessment, rule: str | None) -> bool:
    """Returns whether an unidentified thing gets these steps, because the category agrees or in an emergency."""
    if suggestion.item.rule == rule:
        return suggestion.has_other_steps
    return suggestion.is_emergency and rule not in SPECIAL_RULES


def _find_safer_method(rule: str, thing: Item, tags: frozenset[str], methods: list[Method]) -> Method | None:
    """Returns the most urgent method for a dangerous condition that the name or a tag reports."""
    tagged = [METHODS[entry.method] for entry in _list_reported_insufficiencies(rule, tags) if entry.method]
    return min((method for method in methods + tagged if method.id != thing.method), key=rank_method, default=None)


def _is_known_mistake(item: Item, rule: str | None, meaning: Meaning, reading: Reading, tags: frozenset[str]) -> bool:
    """Returns whether the item is often put under the rule, and this thing is not a variant that belongs there."""
    if rule is None or (item.rule == _CLEAR_PET and tags & _NOT_CLEAR_PET_TAGS):
        return False
    if CONDITIONS.variants.get(rule) in item.all_cases and list_material_rules(reading.description.text) <= {rule}:
        return False
    if item.rule in MATERIAL_RULES and rule not in MATERIAL_RULES:
        # A model may not know that the item is now recycled. But it may also have seen why this one is not.
        is_fit = not tags & _MIXED_TAGS and not _list_reported_insufficiencies(item.rule, tags)
        return is_fit and meaning.is_certain and item.id in RULES[rule].not_these
    if item.id in RULES[rule].not_these:
        # The category supports the match, so an unknown modifier casts no doubt on it.
        return not meaning.is_generic
    return meaning.is_certain and item.rule in CONDITIONS.mistakes.get(rule, ())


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


def _read_in_context(reading: Reading, rule: str | None, tags: frozenset[str]) -> Meaning:
    """Reads a name together with the category and the tags: a "razor" among the appliances is an electric one."""
    meaning, name = reading.meaning, reading.description.name
    for qualifier in CONDITIONS.qualifiers:
        if rule != qualifier.rule and not tags & qualifier.tags:
            continue
        if own := tuple(item for item in meaning.items if item.rule == qualifier.rule):
            return meaning._replace(items=own)
        matches = (item for word in qualifier.words for item in find_exact_matches(f"{word} {name}"))
        if meaning.items and (item := next((item for item in matches if item.rule == qualifier.rule), None)):
            return Meaning((item,), is_certain=True, is_exact=True)
    is_empty = "내용물_비움" in tags and "내용물_남음" not in tags and not list_reported_dangers(tags)
    return _remove_contents(meaning, rule) if is_empty and rule in MATERIAL_RULES else meaning


def _remove_contents(meaning: Meaning, rule: str | None) -> Meaning:
    """Returns the meaning of an empty container of the rule's material."""
    emptied = CONDITIONS.emptied
    containers = {item: ITEMS[other] for item, other in emptied.instead.items() if ITEMS[other].rule == rule}
    items = tuple(containers.get(item.id, item) for item in meaning.items if item.id not in emptied.harmless)
    dangers = tuple(item for item in meaning.dangers if item.id not in emptied.harmless)
    return meaning._replace(items=items, dangers=dangers)


def _list_candidates(meaning: Meaning, rule: str | None, conditions: frozenset[str]) -> dict[Item, Item]:
    """Maps what damage has made of the name's items to the intact items. Without any, it changes the rule's default."""
    is_unknown = not meaning.is_certain and not any(item.rule == rule or item.all_warnings for item in meaning.items)
    default = _describe_unknown_thing(rule)
    if is_unknown and (damaged := change_item(default, conditions)) is not default:
        return {damaged: default}
    return {change_item(item, conditions): item for item in meaning.items}


def _collect_tags(reading: Reading, tags: Sequence[str]) -> frozenset[str]:
    return frozenset((*tags, *filter(None, (words.CONDITIONS[name].implies for name in reading.conditions))))


def _is_excluded(item: Item, rule: str | None) -> bool:
    """Hazardous waste is safe for anything, and appliances are collected with their batteries and blades."""
    is_part = rule == APPLIANCES and (item.rule == BATTERIES or item.method == compounds.BLADE_METHOD)
    return rule not in (item.rule, HAZARDOUS) and not is_part
