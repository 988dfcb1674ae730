"""Reads the name that a model has given a thing.

A user chooses among the search's guesses, but nobody checks a model's name. So this module separates what a name says
from what it only suggests.
"""

from functools import lru_cache
from re import Pattern
from typing import NamedTuple

from pydantic import BaseModel

from app.rules import read_toml
from app.rules._search import compounds, names
from app.rules._search.description import Description, describe
from app.rules._search.text import Units, normalize_text, split_units, split_words
from app.rules._search.vocabulary import VOCABULARY
from app.rules.catalogue import ITEMS, Item, Language


class _Phrases(BaseModel, extra="forbid"):
    ordinary: Pattern[str]
    connectors: Pattern[str]
    quantities: Pattern[str]
    containers: Pattern[str]
    accessories: Pattern[str]
    agents: Pattern[str]
    imitations: Pattern[str]
    lookalikes: Pattern[str]
    generic: list[str]
    ambiguous: list[str]
    any_contents: list[str]
    families: dict[str, Pattern[str]]
    mentions: dict[str, Pattern[str]]


PHRASES = _Phrases.model_validate(read_toml("_search/phrases.toml"))


def _key(text: str) -> str:
    return "".join(split_units(normalize_text(text)))


_GENERIC = frozenset(map(_key, PHRASES.generic))
_AMBIGUOUS = frozenset(map(_key, PHRASES.ambiguous))
_ANY_CONTENTS = frozenset(map(_key, PHRASES.any_contents))
_PAPER = "재활용폐기물_종이"
_SHORTEST_DISTINCT_NAME = 3
"""A Korean name with fewer syllables is often the end of an unrelated word."""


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
    meaning = meaning._replace(dangers=(*meaning.dangers, *listed))
    is_settled = meaning.is_certain or PHRASES.accessories.search(text)
    return meaning if is_settled else _add_suggested_dangers(meaning, description)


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
    is_vague = key in _GENERIC or key in _AMBIGUOUS or key in _key(label)
    is_in_language = alias.written.isascii() == (language == "en")
    return alias.written if alias.is_alias and is_in_language and not is_vague else label


def _add_suggested_dangers(meaning: Meaning, description: Description) -> Meaning:
    """Adds the dangers that single words suggest. A family is the weakest hint, so any other danger replaces it."""
    dangers = (*meaning.dangers, *_find_mentions(description.text), *_find_mentions(description.name))
    is_explained = dangers or any(item.all_warnings or item.rule == compounds.APPLIANCES for item in meaning.items)
    return meaning._replace(dangers=dangers if is_explained else tuple(_find_families(description.name)))


def _read_whole_name(text: str) -> Meaning | None:
    """Returns None unless the text is a name. The literal spelling counts: "tablets" is not the plural of "tablet"."""
    matches = names.look_up_names(split_units(text))
    if not matches:
        return None
    spelled = [match for match in matches if match.text == text] or matches
    items = {match.item.id: match.item for match in spelled}
    is_generic = _key(text) in _GENERIC
    is_certain = not is_generic and _key(text) not in _AMBIGUOUS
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
    if any(item.all_warnings for item in head.items) or contents in (text, "") or _key(contents) in _AMBIGUOUS:
        return head
    inside = _read_phrase(contents)
    if dangers := tuple(filter(compounds.is_dangerous_content, inside.items)):
        return Meaning(dangers, inside.is_certain, is_exact=inside.is_exact)
    return head._replace(dangers=(*head.dangers, *filter(compounds.is_dangerous_content, inside.dangers)))


def _read_head(text: str) -> Meaning:
    """Reads a name by its last noun."""
    units = split_units(text)
    words = split_words(text)
    if chemical := compounds.find_dosed_chemical(units, words):
        return Meaning((chemical,), is_certain=True)
    start, items = compounds.find_head(units, words)
    if not items:
        if PHRASES.accessories.search(text) or PHRASES.imitations.search(text):
            return Meaning()
        return Meaning(dangers=_find_dangers_among_words(text) or _find_dangers_inside_words(units))
    modifiers, head = units[:start], units[start:]
    is_imitation = PHRASES.imitations.search(text) and not PHRASES.imitations.search("".join(head))
    if "".join(head) in _AMBIGUOUS or (is_imitation and items[0].rule != compounds.BATTERIES):
        return Meaning()
    if hazards := compounds.find_items_with_hazard(items[0], compounds.split_known(modifiers, words)):
        return Meaning((hazards[0],), is_certain=True, is_exact=True)
    if any(item.all_warnings for item in items):
        return _read_dangerous_head(text, head, items)
    return _read_harmless_head(modifiers, head, words)


def _read_dangerous_head(text: str, head: Units, items: list[Item]) -> Meaning:
    """Any modifier leaves the thing dangerous, but a modifier may name the greater danger: "pesticide spray"."""
    words = text.split()
    endings = (" ".join(words[index:]) for index in range(len(words)))
    whole_words = next((ending for ending in endings if split_units(ending) == head), None)
    is_distinct = whole_words or len("".join(head)) >= _SHORTEST_DISTINCT_NAME
    named = _read_whole_name(whole_words or " ".join(head))
    if named is None or not is_distinct:
        return Meaning(dangers=tuple(item for item in items if item.all_warnings))
    best = compounds.guess_items_from_compound(text)[0]
    if best.all_warnings and best not in items:
        return Meaning((best,), is_certain=True)
    contents = names.look_up_names(split_units(text)[: -len(head)])
    has_known_contents = any(name.item.method == best.method for name in contents)
    return named._replace(is_exact=has_known_contents or "".join(head) not in _ANY_CONTENTS)


def _read_harmless_head(modifiers: Units, head: Units, words: set[Units]) -> Meaning:
    """An unknown modifier may make the thing another one, and so does a material that does not fit it."""
    named = _read_whole_name(" ".join(head))
    if named is None:
        return Meaning()
    material = compounds.MATERIALS.get(modifiers)
    if others := compounds.find_items_of_material(named.items[0], head, compounds.split_known(modifiers, words)):
        # A material that is never recycled decides the bin, whatever the thing is.
        return Meaning((others[0],), is_certain=True) if material and others[0].rule == compounds.GENERAL else Meaning()
    if named.is_generic and (material is None or ITEMS[material.item].rule != named.items[0].rule):
        return Meaning()
    is_exact = len(head) > 1 and "".join(head) not in _ANY_CONTENTS
    return Meaning(named.items, is_certain=material is not None, is_exact=is_exact)


def _find_dangers_among_words(text: str) -> tuple[Item, ...]:
    """Returns the dangerous items that whole words name, as in "iphone 12 pro". The longest name wins."""
    words = text.split()
    dangers: list[Item] = []
    while words:
        runs = (" ".join(words[:length]) for length in range(len(words), 0, -1))
        run = next((run for run in runs if _read_whole_name(run)), words[0])
        if _key(run) not in _AMBIGUOUS:
            dangers += [item for item in names.find_exact_matches(run) if item.all_warnings]
        words = words[len(run.split()) :]
    return tuple(dangers)


def _find_dangers_inside_words(units: Units) -> tuple[Item, ...]:
    """Returns the dangerous contents in a Korean compound whose last part is unknown, as in 살충제원액."""
    runs = (run for run in compounds.split_known(units, set()) if len(run) >= _SHORTEST_DISTINCT_NAME)
    found = (name.item for run in runs if "".join(run) not in _AMBIGUOUS for name in names.look_up_names(run))
    return tuple(filter(compounds.is_dangerous_content, found))


def _find_mentions(text: str) -> list[Item]:
    text = _remove(PHRASES.lookalikes, text, "?")
    patterns = {**PHRASES.mentions, "pills": VOCABULARY.drugs}
    return [ITEMS[item] for item, pattern in patterns.items() if pattern.search(text)]


def _find_families(name: str) -> list[Item]:
    """Returns the dangers that the form of an unknown product's name suggests, such as the ending "-cide"."""
    product = _remove(PHRASES.containers, _remove(PHRASES.ordinary, _remove(PHRASES.lookalikes, name, "?")))
    _, heads = compounds.find_head(split_units(name), set())
    # A box or a leaflet only bears the product's name.
    is_paper = any(item.rule == _PAPER for item in heads)
    if is_paper or _read_whole_name(product) or PHRASES.imitations.search(name):
        return []
    return [ITEMS[item] for item, pattern in PHRASES.families.items() if pattern.search(product)]


def _drop_ending(pattern: Pattern[str], text: str) -> str:
    """Keeps an ending that is part of a longer name, as in "pill bottle"."""
    ending = pattern.search(text)
    if ending is None:
        return text
    units = split_units(text)
    start, _ = compounds.find_head(units, split_words(text))
    return text if len(units) - start > len(split_units(ending[0])) else text[: ending.start()].strip()


def _remove(pattern: Pattern[str], text: str, replacement: str = " ", count: int = 0) -> str:
    return " ".join(pattern.sub(replacement, text, count).split())
