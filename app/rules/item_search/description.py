"""Separates the name of a thing from the words around it: its conditions, its size, and a question about it."""

import re
import unicodedata
from functools import lru_cache
from typing import NamedTuple

from app.rules.item_search import compounds, names
from app.rules.item_search.text import normalize_text
from app.rules.item_search.vocabulary import VOCABULARY, Regex
from app.rules.item_search.words import CONDITIONS, find_enclosing_names, find_words

_CHARACTERS = 100
_LONGEST_DESCRIPTION = 5
"""The maximum number of words that can follow a name."""
_AMOUNTS = (VOCABULARY.counts, VOCABULARY.measures)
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
    # first syllable, because it is usually still being typed. A counter may complete a name: "water 2 bottles".
    for plain in (_remove(text, VOCABULARY.failing_light, *_AMOUNTS), _remove(text, VOCABULARY.measures)):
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
            text = " ".join(pattern.sub(lambda found: found[0] if _is_part_of_name(found) else " ", text).split())
    return text


def _is_part_of_name(found: re.Match[str]) -> bool:
    """A numeral without a space before it has to follow a name: 수박한통 has an amount, but 투명한 통 has none."""
    text, start, numeral = found.string, found.start(), found.groupdict().get("numeral", "")
    if numeral.isalpha() and text[start - 1 : start].isalpha() and not compounds.find_head(text[:start])[1]:
        return True
    return any(any(find_enclosing_names(text, start, start + len(part))) for part in (numeral, found[0]) if part)


def _split(written: str) -> tuple[str, list[tuple[str, str]]]:
    """Returns the words that help to identify the thing, and each word for a condition with that condition."""
    text = _remove(normalize_text(written), VOCABULARY.failing_light)
    words = find_words(text)
    spans = [(word.start, word.ending) for word in words if CONDITIONS[word.condition].role == "state"]
    spans += [found.span() for pattern in _AMOUNTS for found in pattern.finditer(text) if not _is_part_of_name(found)]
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
