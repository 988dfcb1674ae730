"""Separates the name of a thing from the words around it: its conditions, its size, and a question about it."""

import re
import unicodedata
from functools import lru_cache
from typing import NamedTuple

from app.rules.catalogue import ITEMS, Item
from app.rules.item_search import compounds, names
from app.rules.item_search.effects import change_item
from app.rules.item_search.text import normalize_text, split_units
from app.rules.item_search.vocabulary import VOCABULARY, Regex
from app.rules.item_search.words import CONDITIONS, find_enclosing_names, find_words

_CHARACTERS = 100
_LONGEST_DESCRIPTION = 5
"""The maximum number of words that can follow a name."""
_AMOUNTS = (VOCABULARY.counts, VOCABULARY.measures)
_UNKNOWN = ITEMS["unrecyclable-object"]
_APPROXIMATELY = re.compile(r"([(\[])약 ?(\d)")
_QUALIFIER = re.compile(r"[(\[](.*?)(?:[)\]]|$)| [-|] (.*)")
_PREPOSITION = re.compile(r"^(.+?) (?:made of|of|for|from|with|without|in|when|while|after) (.+)$")


class Description(NamedTuple):
    written: str
    text: str
    """The normalized form."""
    name: str
    """The words that identify the thing, with the head last: "can of paint" and "can (paint)" give "paint can"."""
    conditions: frozenset[str]
    """The lists of words.toml that the description has a word of."""


@lru_cache(maxsize=1024)
def describe(written: str) -> Description:
    # One character can expand to many, so the limit applies afterwards.
    written = _APPROXIMATELY.sub(r"\1\2", unicodedata.normalize("NFKC", written)[:_CHARACTERS])
    text = normalize_text(written)
    # An item's own name reports nothing, because its advice already allows for what the name says. Nor does a
    # first syllable, because it is usually still being typed.
    plain = _remove(text, VOCABULARY.failing_light, *_AMOUNTS)
    if len(text) == 1 or names.find_exact_matches(plain):
        return Description(written, text, plain, frozenset())
    qualifiers, qualifier_words = _split(" ".join(map("".join, _QUALIFIER.findall(written))))
    name, words = _split(_QUALIFIER.sub(" ", written))
    features = [word for word, condition in words if CONDITIONS[condition].role == "feature"]
    name = _move_description_first(_PREPOSITION.sub(r"\2 \1", name), features)
    reported = frozenset(condition for _, condition in qualifier_words + words)
    return Description(written, text, f"{qualifiers} {name}".strip(), reported)


def _remove(text: str, *patterns: Regex) -> str:
    for pattern in patterns:
        if not names.find_exact_matches(text):
            text = " ".join(pattern.sub(lambda found: _keep(found).rjust(len(found[0])), text).split())
    return text


def _keep(found: re.Match[str]) -> str:
    """Returns the end of an amount or of a failing light that still says something about the thing."""
    text, start, groups = found.string, found.start(), found.groupdict("")
    numeral = groups.get("numeral", "")
    # A numeral without a space before it has to follow a name: 수박한통 has an amount, but 투명한 통 has none.
    is_ending = numeral.isalpha() and text[start - 1 : start].isalpha() and not compounds.find_head(text[:start])[1]
    is_name = any(any(find_enclosing_names(text, start, start + len(part))) for part in (numeral, found[0]) if part)
    sources = [ids for group, ids in VOCABULARY.light_sources.items() if groups.get(group)]
    if is_name or (is_ending and " " in found[0]) or any(_find_subject(found).id not in ids for ids in sources):
        return found[0]
    return (groups.get("counter") and _keep_counter(found)) or (found[0] if is_ending else "")


def _find_subject(found: re.Match[str]) -> Item:
    """Returns the item that is named last before a phrase, or else first after it."""
    before, after = map(compounds.split_known, (found.string[: found.start()], found.string[found.end() :]))
    return next(iter(compounds.look_up_items(*before[-1:], *after[:1])), _UNKNOWN)


def _keep_counter(count: re.Match[str]) -> str:
    """A counter is the thing if it is broken or empty, or completes a name, unless that would hide a danger."""
    text, counter = count.string, count.string[count.start("counter") : count.end()]
    conditions = frozenset(word.condition for word in find_words(text))
    contents = change_item(_find_subject(count), conditions)
    if any(change_item(item, conditions).all_warnings for item in compounds.find_head(count["counter"])[1][:1]):
        # The numeral stays too, because a broken bottle of cola is glass, although 콜라병 (cola bottle) is plastic.
        return "" if contents.rule in compounds.APPLIANCES_AND_FURNITURE else count[0]
    state = VOCABULARY.food_state.search(text)
    if state and (contents.rule == compounds.FOOD or (state["eaten"] and contents is _UNKNOWN)):
        return counter if state["eaten"] else ""
    product = text[count.end() :] if counter.endswith(" of") else text[: count.start()]
    start, named = compounds.find_head(f"{product} {count['counter']}")
    if start >= len(split_units(product)) or contents.rule in compounds.SPECIAL_RULES:
        return ""
    return counter if change_item(named[0], conditions).all_warnings or not contents.all_warnings else ""


def _split(written: str) -> tuple[str, list[tuple[str, str]]]:
    """Returns the words that help to identify the thing, and each word for a condition with that condition."""
    text = _remove(normalize_text(written), VOCABULARY.failing_light)
    words = find_words(text)
    spans = [(word.start, word.ending) for word in words if CONDITIONS[word.condition].role == "state"]
    spans += [(it.start(), it.end() - len(_keep(it))) for pattern in _AMOUNTS for it in pattern.finditer(text)]
    removed = {index for span in spans for index in range(*span)}
    # A leading space would make the name's first word look like a question that follows a name.
    name = "".join(" " if index in removed else character for index, character in enumerate(text)).lstrip()
    for pattern in VOCABULARY.noise:
        name = pattern.sub(" ", name)
    return " ".join(name.split()), [(text[word.start : word.ending], word.condition) for word in words]


def _move_description_first(name: str, features: list[str]) -> str:
    """Gives 컵 유리로 된 거 (a cup, one made of glass) and "candle LED" the usual word order."""
    described = VOCABULARY.pronouns.sub("", name).strip()
    words = described.split()
    before_feature = [name.removesuffix(feature).count(" ") for feature in features if name.endswith(feature)]
    longest_name = len(words) if described != name else min(before_feature, default=0)
    for length in range(longest_name, 0, -1)[:_LONGEST_DESCRIPTION]:
        thing = " ".join(words[:length])
        for form in (thing, VOCABULARY.affixes.sub("", thing)):
            if compounds.find_head(form)[1]:
                return " ".join((*words[length:], form))
    return described
