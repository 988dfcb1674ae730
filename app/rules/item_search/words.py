"""Finds the words of words.toml in normalized text."""

import re
from collections.abc import Iterable, Iterator
from itertools import filterfalse, product
from typing import NamedTuple

from pydantic import BaseModel

from app.rules import read_toml
from app.rules.catalogue import Item
from app.rules.item_search import compounds, names
from app.rules.item_search.effects import EFFECTS, ConditionId
from app.rules.item_search.vocabulary import VOCABULARY, Plain, PlainOrStem, Thing
from app.runtime.caching import cache

LONGEST_NAME = 30
"""The maximum number of characters of an item's name on either side of a word."""
_NAME_START = re.compile(r"(?<= )|(?<=\d)(?=[가-힣])")
_NAME_END = re.compile(r"(?<=\w)\b|(?<=[가-힣]{2})|(?<=[a-z])(?=[가-힣])")
"""A Korean name may end inside a word, but a single syllable is usually a coincidence."""


class _Words(BaseModel, extra="forbid", title="app/rules/item_search/words.toml"):
    fillers: list[Plain]
    negations_before: frozenset[Plain]
    negations_after: tuple[PlainOrStem, ...]
    sentence_words: frozenset[Plain]
    report_verbs: tuple[PlainOrStem, ...]
    unspaced: frozenset[ConditionId]
    lookalikes: tuple[Plain, ...]
    reporting_names: frozenset[Thing]
    harmless_phrases: tuple[PlainOrStem, ...]
    colored_parts: tuple[PlainOrStem, ...]
    words: dict[ConditionId, tuple[PlainOrStem, ...]]
    synonyms: dict[Plain, list[Plain]]


WORDS = _Words.model_validate(read_toml("item_search/words.toml"))
CONDITIONS = {name: EFFECTS.conditions[name] for name in WORDS.words}
_ENGLISH_GAP = f" (?:(?:{'|'.join(filter(str.isascii, WORDS.fillers))}) )?"
_KOREAN_GAP = f"(?:[이가은는을를도에로]|에서|으로)?(?: ?(?:{'|'.join(filterfalse(str.isascii, WORDS.fillers))}))? ?"


class Word(NamedTuple):
    start: int
    end: int
    """The end of the entry that has matched."""
    ending: int
    """The end of the Korean particle or ending that follows it."""
    condition: str

    def covers(self, other: "Word") -> bool:
        return self.start <= other.start and other.end <= self.end and self[:2] != other[:2]


def find_words(text: str) -> list[Word]:
    """Returns the words that report a condition of the thing."""
    found = [word for condition in CONDITIONS for word in _find_entries(condition, text)]
    harmless = list(_find_entries("harmless_phrases", text)) if found else []
    harmless = [phrase for phrase in harmless if not any(word.covers(phrase) for word in found)]
    found = [word for word in found if not _is_cancelled(word, text, harmless)]
    if found and any(_find_entries("report_verbs", text)):
        found = [word._replace(condition="fire") if word.condition == "fire-noun" else word for word in found]
    return [word for word in found if not any(other.covers(word) for other in found)]


def _hides(phrase: Word, word: Word, text: str) -> bool:
    """English reports count before a phrase or in a sentence: "caught on fire blanket", "burning candle fell over"."""
    if word.condition == "fire" and text[word.start].isascii():
        is_sentence = phrase.covers(word) and WORDS.sentence_words.intersection(text[phrase.ending :].split()[:1])
        return phrase.start <= word.start < phrase.end and not is_sentence
    if word.condition == "fire" and phrase.covers(word) and word.ending < phrase.end:
        # The phrase must not end inside a name: 불타는 쓰레기 is burnable waste, but 불타는 쓰레기통 a bin on fire.
        return not any(find_enclosing_names(text, word.ending, phrase.end))
    return phrase.start < word.end and word.start < phrase.end


def _find_entries(name: str, text: str) -> Iterator[Word]:
    """Yields the entries of the list with this name."""
    english, stems, whole_words = _compile(name)
    yield from (Word(*found.span(), found.end(), name) for found in english.finditer(text))
    for pattern in () if text.isascii() else (stems, whole_words):
        for found in pattern.finditer(text):
            needs_no_space = pattern is stems and name in WORDS.unspaced
            if _starts_word(text, found.start(), needs_no_space) and (ending := _find_ending(found, pattern is stems)):
                yield Word(*found.span(), ending, name)


@cache
def _compile(name: str) -> tuple[re.Pattern[str], ...]:
    """Returns the patterns for a list's English entries, its Korean stems and its other Korean entries."""
    entries = sorted(WORDS.words[name] if name in CONDITIONS else getattr(WORDS, name), key=len, reverse=True)
    english = _join((entry.replace("*", r"\w*") for entry in entries if entry.isascii()), _ENGLISH_GAP)
    stems = _join((entry[:-1] for entry in entries if not entry.isascii() and entry[-1] == "*"), _KOREAN_GAP)
    words = (entry for entry in entries if not entry.isascii() and entry[-1] != "*")
    whole_words = _join((rf"\b{word}\b" if len(word) == 1 else word for word in words), _KOREAN_GAP)
    return re.compile(rf"\b(?:{english})s?\b", re.ASCII), re.compile(stems), re.compile(whole_words)


def _join(entries: Iterable[str], gap: str) -> str:
    pattern = "|".join(entries) or "(?!)"
    for word, synonyms in WORDS.synonyms.items():
        pattern = pattern.replace(word, f"(?:{'|'.join((word, *synonyms))})")
    return pattern.replace(" ", gap)


def _starts_word(text: str, start: int, needs_no_space: bool) -> bool:
    """Korean may omit the space after a name: 배터리누액 has a 누액 (leak), but 이불 (duvet) has no 불 (fire)."""
    before = text[max(start - LONGEST_NAME, 0) : start].rpartition(" ")[2]
    is_distinct = needs_no_space and not text[: start + 1].endswith(WORDS.lookalikes)
    if is_distinct or before[-1:].isascii() or before.endswith("에서"):
        return True
    nouns = (before, VOCABULARY.affixes.sub("", before))
    return any(len(noun) > 1 and compounds.find_head(noun)[1] for noun in nouns)


def _find_ending(found: re.Match[str], is_stem: bool) -> int | None:
    """Returns where a Korean word ends, or None if it is only the start of another one, as 연기 is of 연기력."""
    text = found.string
    end = (VOCABULARY.verb_endings.match(text, found.end()) or found).end()
    rest = text[end : end + LONGEST_NAME].partition(" ")[0]
    is_complete = is_stem or rest[:1].isascii() or compounds.find_head(rest)[0] == 0
    return end if is_complete else None


def _is_cancelled(word: Word, text: str, harmless: list[Word]) -> bool:
    """Returns whether the word is negated, is part of a harmless phrase or a name, or describes another thing."""
    previous, rest = text[: word.start].split()[-1:], text[word.ending :].lstrip()
    lists = ("negations_after", "colored_parts") if word.condition.endswith("color") else ("negations_after",)
    followers = (follower for name in lists for follower in _find_entries(name, rest[:LONGEST_NAME]))
    is_negated = WORDS.negations_before.intersection(previous) or any(follower.start == 0 for follower in followers)
    if is_negated or any(_hides(phrase, word, text) for phrase in harmless):
        return True
    role = CONDITIONS[word.condition].role
    box = VOCABULARY.packaging.search(rest)
    # A "fan box" is the packaging of a fan, but a "lunch box" is a thing of its own.
    if role == "feature" and (previous == ["for"] or (box and not any(find_enclosing_names(rest, *box.span())))):
        return True
    # An appliance may be part of the thing, as in "backpack with LED fan", and a built-in battery always counts.
    is_built_in = word.condition in ("rechargeable", "sound")
    return not (word.condition == "fire" and text[word.start].isascii()) and any(
        not (role == "feature" and item.rule == compounds.APPLIANCES and (is_last or is_built_in))
        for item, is_last in find_enclosing_names(text, word.start, word.end)
        if WORDS.reporting_names.isdisjoint((item.id, item.method, item.rule))
    )


def find_enclosing_names(text: str, start: int, end: int) -> Iterator[tuple[Item, bool]]:
    """Yields the item of each longer name that includes the range's end, and whether the name ends the text."""
    starts = [at for at in range(max(end - LONGEST_NAME, 0), end) if at in (0, start) or _NAME_START.match(text, at)]
    ends = [found.end() for found in _NAME_END.finditer(text, end) if found.end() <= end + LONGEST_NAME]
    for last, first in product(ends, starts):
        if (first < start or last > end) and (item := names.find_literally(text[first:last])):
            yield item, last == len(text)
