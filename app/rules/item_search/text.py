"""Converts Korean and English text to the forms in which the search compares it."""

import re
import unicodedata
from functools import lru_cache
from itertools import accumulate

from app.rules.catalogue import ITEMS
from app.rules.item_search.vocabulary import VOCABULARY

Units = tuple[str, ...]
"""English words and Korean syllables. Korean joins nouns without spaces, so a name can start at any syllable."""

_ARTICLES = frozenset({"a", "an", "the"})
_SPELLING = re.compile("|".join(rf"\b{word}\b" if word.isascii() else word for word in VOCABULARY.spellings))
_KNOWN_WORDS = frozenset(
    name.replace(" ", "")
    for names in (*((*item.name, *item.also) for item in ITEMS.values()), *VOCABULARY.heads.values())
    for name in names
    if not name.isascii()
)
_LONGEST_WORD = 6
_UNIT = re.compile(r"[a-z0-9]+|\S")
_PLURAL = re.compile(r"(?<=\w[^s])s$")
_SILENT_E = re.compile(r"(ss|x|ch|sh|o)e$")
_VOWELS = {"WA": "O-A", "WAE": "O-E", "OE": "O-I", "WEO": "U-EO", "WE": "U-E", "WI": "U-I", "YI": "EU-I", "AE": "E"}
"""The vowels that take two keys. ㅐ counts as ㅔ, because they sound alike and are often confused."""
_LETTERS = {unicodedata.name(chr(code)).split()[-1]: chr(code) for code in range(ord("ㄱ"), ord("ㅣ") + 1)}


def normalize_text(text: str) -> str:
    """Returns lowercase words with single spaces, without punctuation or articles."""
    words = re.findall(r"[^\W_]+", re.sub("['’]", "", unicodedata.normalize("NFKC", text).casefold()))
    return " ".join(word for word in words if word not in _ARTICLES)


@lru_cache(maxsize=4096)
def split_units(text: str) -> Units:
    """Splits normalized text, and unifies its spellings and plurals."""
    respelled = _SPELLING.sub(_respell, text)
    return tuple(_stem_english_word(unit) if unit.isascii() else unit for unit in _UNIT.findall(respelled))


@lru_cache(maxsize=1024)
def find_word_edges(text: str) -> frozenset[int]:
    """Returns the positions among the units of normalized text at which a word starts or ends."""
    return frozenset(accumulate((len(split_units(word)) for word in text.split()), initial=0))


def text_to_keystrokes(text: str) -> str:
    """Returns the keys that type normalized text, without spaces. 형고 and 형ㄱ thus become prefixes of 형광등."""
    return unicodedata.normalize("NFD", text).translate(_KEYS_OF_JAMO).replace(" ", "")


def _respell(match: re.Match[str]) -> str:
    """Keeps syllables that only meet by chance: 성인용기저귀 has a 기저귀 (diaper), and no 용기 (container)."""
    text, (start, end) = match.string, match.span()
    next_word_end = _find_word_end(text, end)
    splits_a_name = any(_find_word_end(text, inner) > next_word_end for inner in range(start + 1, end))
    return match[0] if splits_a_name else VOCABULARY.spellings[match[0]]


def _find_word_end(text: str, start: int) -> int:
    """Returns the end of the longest known Korean word at this position, or else the position."""
    ends = range(min(start + _LONGEST_WORD, len(text)), start, -1)
    return next((end for end in ends if text[start:end] in _KNOWN_WORDS), start)


def _stem_english_word(word: str) -> str:
    """Gives the singular and the plural of an English word the same form."""
    stem = _SILENT_E.sub(r"\1", _PLURAL.sub("", word))
    return stem.removesuffix("ie") + "y" if stem.endswith("ie") else stem


def _letter_to_keystrokes(jamo: str) -> str:
    """Reads the keys from the letter's Unicode name, such as HANGUL JONGSEONG RIEUL-KIYEOK."""
    name = unicodedata.name(jamo).split()[-1]
    return "".join(_LETTERS.get(part, jamo) for part in _VOWELS.get(name, name).split("-"))


_KEYS_OF_JAMO = {code: _letter_to_keystrokes(chr(code)) for code in range(0x1100, 0x1200)}
