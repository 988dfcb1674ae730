"""Guesses the item for an unknown name from its parts.

In both languages, the last noun (the head) names the thing. The words before it can name a material or a danger.
"""

from itertools import product

from app.rules.catalogue import ITEMS, Item
from app.rules.item_search import names
from app.rules.item_search.text import Units, find_word_edges, split_units
from app.rules.item_search.vocabulary import VOCABULARY

_HEADS = {split_units(word): ITEMS[item] for item, words in VOCABULARY.heads.items() for word in words}
MATERIALS = {split_units(word): material for material in VOCABULARY.materials for word in material.words}
_HAZARDS = {
    (split_units(word), replaced): ITEMS[item]
    for hazard in VOCABULARY.hazards
    for word in hazard.words
    for item, group in hazard.instead.items()
    for replaced in group
}
_DISTINCT = {split_units(word) for word in VOCABULARY.distinct_words}
_DOSE_FORMS = {split_units(word) for word in VOCABULARY.dose_forms}
_MEDICINAL = {split_units(word) for word in VOCABULARY.medicinal_chemicals}
_USES = {split_units(word): ITEMS[item] for item, words in VOCABULARY.chemical_uses.items() for word in words}
_MODIFIERS = {*MATERIALS, *(word for word, _ in _HAZARDS), *_DOSE_FORMS, *_MEDICINAL, *_USES}
_CONTAINERS = {split_units(word) for word in VOCABULARY.containers}
_PACKAGING = frozenset(f"재활용폐기물_{kind}" for kind in ("플라스틱류", "무색페트병", "유리병", "발포합성수지"))
_LONGEST_NAME = 10
"""The maximum number of units of a name inside a query."""
SHORTEST_DISTINCT_NAME = 3
"""A Korean name with fewer syllables is often a part of an unrelated word."""
_DANGEROUS_CONTENTS = frozenset({"gas", "chemical", "medicine", "needle", "mercury", "asbestos", "cylinder"})
GENERAL = "일반종량제폐기물"
HAZARDOUS = "생활계유해폐기물"
BATTERIES = "재활용폐기물_전지"
APPLIANCES = "재활용폐기물_전기전자제품"
SPECIAL_RULES = frozenset({HAZARDOUS, BATTERIES, "재활용폐기물_조명제품", APPLIANCES})
"""The special collections, which are safer than all other bins because they expect dangerous things."""
FOOD = "음식물류폐기물"
BLADE_METHOD = "blade"
APPLIANCES_AND_FURNITURE = frozenset({APPLIANCES, "대형폐기물"})
_ANY_MATERIAL = APPLIANCES_AND_FURNITURE | {"재활용폐기물_조명제품", "공사장생활폐기물", FOOD}
"""The rules that apply to their items regardless of the material."""


def guess_items_from_compound(text: str, is_whole: bool = False) -> list[Item]:
    """Returns the items that the head of normalized text suggests, and the dangerous items that the text mentions."""
    if chemical := find_dosed_chemical(text):
        return [chemical]
    start, items = find_head(text, is_whole)
    head, modifiers = split_units(text)[start:], split_known(text, start)
    dangers = [item for item in look_up_items(*modifiers) if is_dangerous_content(item)]
    if VOCABULARY.drugs.search(text):
        dangers.append(ITEMS["pills"])
    if not items:
        return dangers
    if hazards := find_items_with_hazard(items[0], modifiers):
        return hazards + dangers
    if head in _CONTAINERS:
        items = [item for item in look_up_items(*modifiers) if item.rule in _PACKAGING] + items
    items = find_items_of_material(items[0], head, modifiers) + items
    return dangers + items if dangers and _takes_precedence(dangers[0], items[0]) else items + dangers


def find_dosed_chemical(text: str) -> Item | None:
    """Returns the chemical that a name such as "chlorine tablets" or 정제 락스 (tablet bleach) stands for."""
    runs = split_known(text)
    if not runs or split_units(text)[-len(runs[-1]) :] != runs[-1]:
        return None
    modifiers = runs[:-1] if runs[-1] in _DOSE_FORMS else runs[-1:] if runs[0] in _DOSE_FORMS else []
    if not _MEDICINAL.isdisjoint(modifiers):
        return None
    named = [item for item in look_up_items(*modifiers) if "chemical" in item.all_warnings]
    # The items of other rules are containers or small amounts, such as the empty bleach bottle.
    found = [item if item.rule == HAZARDOUS else ITEMS["chemicals"] for item in named]
    return next(iter(found + [_USES[run] for run in modifiers if run in _USES]), None)


def list_material_rules(text: str) -> set[str]:
    """Returns the rules that take the materials which normalized text states."""
    runs = split_known(text)
    return {ITEMS[it.item].rule for word, it in MATERIALS.items() if any(run[: len(word)] == word for run in runs)}


def look_up_items(*runs: Units) -> list[Item]:
    return [name.item for run in runs for name in names.look_up_names(run)]


def find_head(text: str, is_whole: bool = False) -> tuple[int, list[Item]]:
    """Returns the position and the items of the longest known name at the end. ``is_whole`` excludes fragments."""
    units = split_units(text)
    for start in range(len(units))[-_LONGEST_NAME:]:
        head = units[start:]
        items = ([_HEADS[head]] if head in _HEADS else []) + look_up_items(head)
        if items and _is_meaningful(text, start, len(units), is_whole) and not _splits_a_name(units, start):
            return start, items
    return len(units), []


def _splits_a_name(units: Units, start: int) -> bool:
    """농약병 is a 병 (bottle) of 농약 (pesticide), although it ends with 약병 (medicine bottle)."""
    is_compound = start < len(units) - 1 and units[-1:] in _HEADS
    return is_compound and any(names.look_up_names(units[earlier:-1]) for earlier in range(start))


def split_known(text: str, stop: int | None = None) -> list[Units]:
    """Returns the names and modifiers before the unit ``stop``. The longest wins: 돈가스 (cutlet) has no 가스 (gas)."""
    units = split_units(text)[:stop]
    found, start = [], 0
    while start < len(units):
        runs = (units[start : start + length] for length in range(_LONGEST_NAME, 0, -1))
        known = (run for run in runs if run in _MODIFIERS or names.look_up_names(run))
        if run := next((it for it in known if len(units) == 1 or _is_meaningful(text, start, start + len(it))), ()):
            found.append(run)
        start += len(run) or 1
    return found


def _is_meaningful(text: str, start: int, end: int, is_whole: bool = False) -> bool:
    """Returns whether the name in these units is meant. A short fragment never stands for food or a danger."""
    run, rest = split_units(text)[start:end], split_units(text)[end:]
    edges = find_word_edges(text) | ({end} if rest in _HEADS else set())
    if not edges.isdisjoint(range(start + 1, end)):
        # Syllables meet by chance across a space: 레고 프로 판매 has neither 고프로 (GoPro) nor 프로판 (propane).
        return end in edges and (start in edges or start + 1 not in edges)
    # Inside a word, one syllable is usually a coincidence: 의자 (chair) is no kind of 자 (ruler).
    if len("".join(run)) == 1 and not (end in edges and (start in edges or run in _HEADS)):
        return False
    is_distinct = {start, end} <= edges or run in _DISTINCT or len("".join(run)) >= SHORTEST_DISTINCT_NAME
    return is_distinct or not (is_whole or any(map(is_food_or_danger, look_up_items(run))))


def is_food_or_danger(item: Item) -> bool:
    return item.rule in (FOOD, HAZARDOUS) or bool(item.all_warnings)


def find_items_with_hazard(item: Item, modifiers: list[Units]) -> list[Item]:
    """Returns the dangerous items that the modifiers make of the item: a "gas grill" is a gas appliance."""
    return [_HAZARDS[key] for key in product(modifiers, (item.id, item.method)) if key in _HAZARDS]


def find_items_of_material(item: Item, head: Units, modifiers: list[Units]) -> list[Item]:
    """Returns the items to prefer if the modifiers name a material that does not fit the item."""
    word = next((word for word in MATERIALS if word in modifiers), None)
    if word is None or item.rule in _ANY_MATERIAL:
        return []
    material = MATERIALS[word]
    specific = look_up_items(*(word + head[start:] for start in range(len(head))))
    if item.all_warnings:
        # A material does not remove a danger, but it can show that the name is that of a medicine's packaging.
        return [other for other in specific if item.method == "medicine" and "medicine-left" in other.all_cases]
    is_kept = item.rule in material.keeps and material.case not in item.all_cases
    if is_kept or item.rule == ITEMS[material.item].rule:
        return []
    return specific or [ITEMS[material.item]]


def is_dangerous_content(item: Item) -> bool:
    """Returns whether the item also makes its container dangerous."""
    return item.rule == BATTERIES or not _DANGEROUS_CONTENTS.isdisjoint(item.all_warnings)


def _takes_precedence(danger: Item, head: Item) -> bool:
    """A pesticide bottle counts as pesticide, but a medicine cabinet is a cabinet, and an insulin needle a needle."""
    if head.rule == BATTERIES:
        # The word "battery" alone finds the least dangerous kind.
        return head.method == "dry-cell" and danger.rule == BATTERIES
    if head.method in (BLADE_METHOD, "lighter", "torch"):
        # A tool is named after its use or its fuel, as in "paint knife". Only a needle or a battery outranks it.
        return danger.method == "needle" or danger.rule == BATTERIES
    if head.rule == danger.rule:
        return not head.all_warnings
    return head.rule not in (*APPLIANCES_AND_FURNITURE, HAZARDOUS)
