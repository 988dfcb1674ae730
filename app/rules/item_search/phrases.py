"""Reads the name that a model has given a thing.

A user chooses among the search's guesses, but nobody checks a model's name. So this module separates what a name says
from what it only suggests.
"""

from functools import lru_cache
from typing import Annotated, NamedTuple

from pydantic import AfterValidator, BaseModel

from app.domain.languages import Language
from app.rules import read_toml
from app.rules.catalogue import ITEMS, Item
from app.rules.item_search import compounds, names
from app.rules.item_search.description import Description, describe
from app.rules.item_search.text import Units, normalize_text, split_units
from app.rules.item_search.vocabulary import VOCABULARY, ItemId, Regex


def _key(text: str) -> str:
    return "".join(split_units(normalize_text(text)))


class _Phrases(BaseModel, extra="forbid", title="app/rules/item_search/phrases.toml"):
    ordinary: Regex
    connectors: Regex
    quantities: Regex
    containers: Regex
    accessories: Regex
    agents: Regex
    power: Regex
    imitations: Regex
    lookalikes: Regex
    generic: frozenset[Annotated[str, AfterValidator(_key)]]
    ambiguous: frozenset[Annotated[str, AfterValidator(_key)]]
    any_contents: frozenset[Annotated[str, AfterValidator(_key)]]
    families: dict[ItemId, Regex]
    mentions: dict[ItemId, Regex]


PHRASES = _Phrases.model_validate(read_toml("item_search/phrases.toml"))


class Meaning(NamedTuple):
    items: tuple[Item, ...] = ()
    """The items that the name may stand for, best first."""
    is_certain: bool = False
    """Whether the name stands for nothing but these items."""
    is_generic: bool = False
    """Whether the name also fits things that are in no way like these items."""
    dangers: tuple[Item, ...] = ()
    """More dangerous items that the thing may be or contain."""
    is_exact: bool = False
    """Whether the name is precise enough for risky steps. "Wolf spray" is a spray, but of unknown contents."""


def find_meaning(description: Description) -> Meaning:
    """Returns what a name in Korean or English says about a thing."""
    text = description.text
    if meaning := _read_whole_name(text):
        return meaning
    meaning = _read_phrase(description.name)
    parts = PHRASES.connectors.sub("\n", PHRASES.lookalikes.sub("?", description.written.casefold())).splitlines()
    others = [find_meaning(describe(part)) for part in parts if len(parts) > 1]
    if description.conditions and not any(item.all_warnings for item in meaning.items):
        # The search drops the words for a condition, but some are part of a name: "broken crockery".
        others.append(_read_phrase(text))
    listed = [item for other in others for item in (*other.items, *other.dangers) if item.all_warnings]
    dangers = [*meaning.dangers, *listed]
    if not meaning.is_certain and not PHRASES.accessories.search(text):
        dangers += _find_mentions(text) + _find_mentions(description.name)
        # A family is the weakest hint, so any other danger replaces it.
        if not dangers and not any(item.all_warnings or item.rule == compounds.APPLIANCES for item in meaning.items):
            dangers = _find_families(description.name)
    return meaning._replace(dangers=tuple(dangers))


def choose_name(item: Item, query: Description, language: Language) -> str:
    """Returns the item's name, or else the alias with which the query ends, so that an answer does not rename a thing.

    A vague alias such as "bottle" is not used, because the item's name says which kind the advice assumes.
    """
    label = item.label(language)
    forms = map(split_units, (query.text, *_list_shorter_forms(query.name)))
    endings = sorted((units[start:] for units in forms for start in range(len(units))), key=len, reverse=True)
    known = next(filter(None, map(names.look_up_names, endings)), [])
    if {name.item.id for name in known} != {item.id}:
        return label
    alias = known[0]
    key = "".join(alias.units)
    is_vague = key in PHRASES.generic or key in PHRASES.ambiguous or key in _key(label)
    is_in_language = alias.written.isascii() == (language == "en")
    return alias.written if alias.is_alias and is_in_language and not is_vague else label


def _read_whole_name(text: str) -> Meaning | None:
    """Returns None unless the text is a name. The literal spelling counts: "tablets" is not the plural of "tablet"."""
    matches = names.look_up_names(split_units(text))
    if not matches:
        return None
    spelled = [match for match in matches if match.text == text] or matches
    items = {match.item.id: match.item for match in spelled}
    is_generic = _key(text) in PHRASES.generic
    is_certain = not is_generic and _key(text) not in PHRASES.ambiguous
    return Meaning(tuple(items.values()), is_certain, is_generic, is_exact=True)


@lru_cache(maxsize=1024)
def _read_phrase(text: str) -> Meaning:
    forms = _list_shorter_forms(text)
    if whole := next(filter(None, map(_read_whole_name, forms)), None):
        return whole
    meanings = [_read_compound(_remove(PHRASES.lookalikes, form, "?")) for form in forms]
    return next((meaning for meaning in meanings if meaning.items), meanings[-1] if meanings else Meaning())


def _list_shorter_forms(text: str) -> list[str]:
    """Drops one dispensable word after another, because a known name may include some of them."""
    stem = _remove(VOCABULARY.affixes, text)
    # 자동차용 배터리 (a battery for cars) is a 자동차 배터리 (car battery).
    forms = [text, text.replace("용 ", " "), stem, _drop_ending(PHRASES.quantities, stem)]
    for form in (_drop_ending(PHRASES.quantities, text), forms[-1]):
        forms += [form, *(_remove(PHRASES.ordinary, form, count=count + 1) for count in range(len(form.split())))]
    # A single syllable beside an affix is too often part of another word.
    return [form for form in dict.fromkeys(forms) if len(form) > 1 or form in text.split()]


@lru_cache(maxsize=1024)
def _read_compound(text: str) -> Meaning:
    head = _read_head(text)
    contents = _drop_ending(PHRASES.containers, text)
    if any(item.all_warnings for item in head.items) or contents in (text, "") or _key(contents) in PHRASES.ambiguous:
        return head
    inside = _read_phrase(contents)
    if dangers := tuple(filter(compounds.is_dangerous_content, inside.items)):
        return Meaning(dangers, inside.is_certain, is_exact=inside.is_exact)
    return head._replace(dangers=(*head.dangers, *filter(compounds.is_dangerous_content, inside.dangers)))


def _read_head(text: str) -> Meaning:
    """Reads a name by its last noun."""
    if chemical := compounds.find_dosed_chemical(text):
        return Meaning((chemical,), is_certain=True)
    start, items = compounds.find_head(text)
    if not items:
        if PHRASES.accessories.search(text) or PHRASES.imitations.search(text):
            return Meaning()
        named = [item for item in list_named_items(text) if " " in text or compounds.is_dangerous_content(item)]
        return Meaning(dangers=tuple(item for item in named if item.all_warnings))
    head, modifiers = split_units(text)[start:], compounds.split_known(text, start)
    is_imitation = PHRASES.imitations.search(text) and not PHRASES.imitations.search("".join(head))
    if "".join(head) in PHRASES.ambiguous or (is_imitation and items[0].rule != compounds.BATTERIES):
        return Meaning()
    if hazards := compounds.find_items_with_hazard(items[0], modifiers):
        return Meaning((hazards[0],), is_certain=True, is_exact=True)
    if any(item.all_warnings for item in items):
        return _read_dangerous_head(text, head, items)
    return _read_harmless_head(split_units(text)[:start], head, modifiers)


def _read_dangerous_head(text: str, head: Units, items: list[Item]) -> Meaning:
    """Any modifier leaves the thing dangerous, but a modifier may name the greater danger: "pesticide spray"."""
    words = text.split()
    endings = (" ".join(words[index:]) for index in range(len(words)))
    whole_words = next((ending for ending in endings if split_units(ending) == head), None)
    named = _read_whole_name(whole_words or " ".join(head))
    if named is None or not (whole_words or len(head) >= compounds.SHORTEST_DISTINCT_NAME):
        return Meaning(dangers=tuple(item for item in items if item.all_warnings))
    best = compounds.guess_items_from_compound(text)[0]
    if best.all_warnings and best not in items:
        return Meaning((best,), is_certain=True)
    contents = names.look_up_names(split_units(text)[: -len(head)])
    has_known_contents = any(name.item.method == best.method for name in contents)
    return named._replace(is_exact=has_known_contents or "".join(head) not in PHRASES.any_contents)


def _read_harmless_head(before: Units, head: Units, modifiers: list[Units]) -> Meaning:
    """An unknown modifier may make the thing another one, and so does a material that does not fit it."""
    named = _read_whole_name(" ".join(head))
    if named is None:
        return Meaning()
    material = compounds.MATERIALS.get(before)
    if others := compounds.find_items_of_material(named.items[0], head, modifiers):
        # A material that is never recycled decides the bin, whatever the thing is.
        return Meaning((others[0],), is_certain=True) if material and others[0].rule == compounds.GENERAL else Meaning()
    if named.is_generic and (material is None or ITEMS[material.item].rule != named.items[0].rule):
        return Meaning()
    is_exact = len(head) > 1 and "".join(head) not in PHRASES.any_contents
    return Meaning(named.items, is_certain=material is not None, is_exact=is_exact)


def list_named_items(text: str) -> list[Item]:
    """Returns the items that any part of normalized text names, as in "iphone 12 pro"."""
    runs = (run for run in compounds.split_known(text) if "".join(run) not in PHRASES.ambiguous)
    return compounds.look_up_items(*runs)


def _find_mentions(text: str) -> list[Item]:
    text = _remove(PHRASES.lookalikes, text, "?")
    patterns = {**PHRASES.mentions, "pills": VOCABULARY.drugs}
    return [ITEMS[item] for item, pattern in patterns.items() if pattern.search(text)]


def _find_families(name: str) -> list[Item]:
    """Returns the dangers that the form of an unknown product's name suggests, such as the ending "-cide"."""
    product = _remove(PHRASES.containers, _remove(PHRASES.ordinary, _remove(PHRASES.lookalikes, name, "?")))
    # A box or a leaflet only bears the product's name.
    is_paper = any(item.rule == "재활용폐기물_종이" for item in compounds.find_head(name)[1])
    if is_paper or _read_whole_name(product) or PHRASES.imitations.search(name):
        return []
    return [ITEMS[item] for item, pattern in PHRASES.families.items() if pattern.search(product)]


def _drop_ending(pattern: Regex, text: str) -> str:
    """Keeps an ending that is part of a longer name, as in "pill bottle"."""
    ending = pattern.search(text)
    if ending is None or len(split_units(text)) - compounds.find_head(text)[0] > len(split_units(ending[0])):
        return text
    return text[: ending.start()].strip()


def _remove(pattern: Regex, text: str, replacement: str = " ", count: int = 0) -> str:
    return " ".join(pattern.sub(replacement, text, count).split())
