"""Guesses the item for an unknown name from its parts.

In both languages, the last noun (the head) names the thing. The words before it can name a material or a danger.
"""

from itertools import product

from app.rules._search import names
from app.rules._search.text import Units, split_units, split_words
from app.rules._search.vocabulary import VOCABULARY
from app.rules.catalogue import ITEMS, Item

_HEADS = {split_units(word): ITEMS[item] for item, words in VOCABULARY.heads.items() for word in words}
MATERIALS = {split_units(word): material for material in VOCABULARY.materials for word in material.words}
_HAZARDS = {
    (split_units(word), replaced): ITEMS[item]
    for hazard in VOCABULARY.hazards
    for word in hazard.words
    for item, group in hazard.instead.items()
    for replaced in group
}
_MODIFIERS = {*MATERIALS, *(word for word, _ in _HAZARDS)}
_DOSE_FORMS = [split_units(word) for word in VOCABULARY.doses.forms]
_MEDICINAL = {split_units(word) for word in VOCABULARY.doses.medicinal}
_USES = {split_units(word): ITEMS[item] for item, words in VOCABULARY.doses.uses.items() for word in words}
_DOSE_MODIFIERS = {*_MEDICINAL, *_USES}
_CONTAINERS = {split_units(word) for word in VOCABULARY.containers}
_PACKAGING = frozenset(f"재활용폐기물_{kind}" for kind in ("플라스틱류", "무색페트병", "유리병", "발포합성수지"))
_LONGEST_NAME = 10
"""The maximum number of units of a name inside a query."""
_DANGEROUS_CONTENTS = frozenset({"gas", "chemical", "medicine", "needle", "mercury", "asbestos", "cylinder"})
GENERAL = "일반종량제폐기물"
HAZARDOUS = "생활계유해폐기물"
BATTERIES = "재활용폐기물_전지"
APPLIANCES = "재활용폐기물_전기전자제품"
BLADE_METHOD = "blade"
APPLIANCES_AND_FURNITURE = frozenset({APPLIANCES, "대형폐기물"})
_ANY_MATERIAL = APPLIANCES_AND_FURNITURE | {"재활용폐기물_조명제품", "공사장생활폐기물", "음식물류폐기물"}
"""The rules that apply to their items regardless of the material."""


def guess_items_from_compound(text: str) -> list[Item]:
    """Returns the items that the head of normalized text suggests, and the dangerous items that the text mentions."""
    units = split_units(text)
    words = split_words(text)
    if chemical := find_dosed_chemical(units, words):
        return [chemical]
    start, items = find_head(units, words)
    modifiers = split_known(units[:start], words)
    dangers = [item for item in _look_up_items(modifiers) if is_dangerous_content(item)]
    if VOCABULARY.drugs.search(text):
        dangers.append(ITEMS["pills"])
    if not items:
        return dangers
    if hazards := find_items_with_hazard(items[0], modifiers):
        return hazards + dangers
    if units[start:] in _CONTAINERS:
        items = [item for item in _look_up_items(modifiers) if item.rule in _PACKAGING] + items
    items = find_items_of_material(items[0], units[start:], modifiers) + items
    return dangers + items if dangers and _takes_precedence(dangers[0], items[0]) else items + dangers


def find_dosed_chemical(units: Units, words: set[Units]) -> Item | None:
    """Returns the chemical that a name such as "chlorine tablets" stands for."""
    modifiers = _split_beside_dose_form(units, words)
    if not _MEDICINAL.isdisjoint(modifiers):
        return None
    named = [item for item in _look_up_items(modifiers) if "chemical" in item.all_warnings]
    # The items of other rules are containers or small amounts, such as the empty bleach bottle.
    found = [item if item.rule == HAZARDOUS else ITEMS["chemicals"] for item in named]
    return next(iter(found + [_USES[run] for run in modifiers if run in _USES]), None)


def _split_beside_dose_form(units: Units, words: set[Units]) -> list[Units]:
    """Returns the known words before a final form, or the head after a leading one: 정제 락스 (tablet bleach)."""
    for form in _DOSE_FORMS:
        if units[-len(form) :] == form and find_head(units, words)[0] >= len(units) - len(form):
            return split_known(units[: -len(form)], words, _DOSE_MODIFIERS)
        if units[: len(form)] == form:
            return [run for run in split_known(units, words, _DOSE_MODIFIERS) if units[-len(run) :] == run]
    return []


def list_named_items(text: str) -> list[Item]:
    """Returns the items that any part of normalized text names."""
    return _look_up_items(split_known(split_units(text), split_words(text)))


def list_material_rules(text: str) -> set[str]:
    """Returns the rules that take the materials which normalized text states."""
    runs = split_known(split_units(text), split_words(text))
    return {ITEMS[it.item].rule for word, it in MATERIALS.items() if any(run[: len(word)] == word for run in runs)}


def _look_up_items(runs: list[Units]) -> list[Item]:
    return [name.item for run in runs for name in names.look_up_names(run)]


def find_head(units: Units, words: set[Units]) -> tuple[int, list[Item]]:
    """Returns the position and the items of the longest known name at the end."""
    for start in range(len(units))[-_LONGEST_NAME:]:
        head = units[start:]
        items = [_HEADS[head]] if head in _HEADS else []
        if _is_meaningful(head, words):
            items += _look_up_items([head])
        if items and not _splits_a_name(units, start):
            return start, items
    return len(units), []


def _splits_a_name(units: Units, start: int) -> bool:
    """농약병 is a 병 (bottle) of 농약 (pesticide), although it ends with 약병 (medicine bottle)."""
    is_compound = start < len(units) - 1 and units[-1:] in _HEADS
    return is_compound and any(names.look_up_names(units[earlier:-1]) for earlier in range(start))


def split_known(units: Units, words: set[Units], modifiers: set[Units] = _MODIFIERS) -> list[Units]:
    """Returns the known names and modifiers. The longest wins, so that 돈가스 (cutlet) does not mention 가스 (gas)."""
    found = []
    rest = units
    while rest:
        runs = (rest[:length] for length in range(_LONGEST_NAME, 0, -1))
        run = next((run for run in runs if run in modifiers or names.look_up_names(run)), ())
        if run == units or _is_meaningful(run, words):
            found.append(run)
        rest = rest[len(run) or 1 :]
    return found


def _is_meaningful(units: Units, words: set[Units]) -> bool:
    """A single syllable inside a word is usually a coincidence: 의자 (chair) is no kind of 자 (ruler)."""
    return len("".join(units)) > 1 or units in words


def find_items_with_hazard(item: Item, modifiers: list[Units]) -> list[Item]:
    """Returns the dangerous items that the modifiers make of the item: a "gas grill" is a gas appliance."""
    return [_HAZARDS[key] for key in product(modifiers, (item.id, item.method)) if key in _HAZARDS]


def find_items_of_material(item: Item, head: Units, modifiers: list[Units]) -> list[Item]:
    """Returns the items to prefer if the modifiers name a material that does not fit the item."""
    word = next((word for word in MATERIALS if word in modifiers), None)
    if word is None or item.rule in _ANY_MATERIAL:
        return []
    material = MATERIALS[word]
    specific = _look_up_items([word + head[start:] for start in range(len(head))])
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
