"""Tells whether RabbitMQ can compile a regular expression. It uses PCRE, and since Erlang 28 PCRE2.

Python judges the pattern's structure, after each construct that only PCRE has is replaced with a similar one.
An invalid pattern with rare PCRE syntax can therefore pass.
"""

import re
import warnings
from enum import Enum, auto
from functools import cache

_MOST_REPEATS = 65535
_LONGEST = 4096
_TOKEN = re.compile(
    r"(?P<quoted>\\Q.*?(?:\\E|\Z))|(?P<posix>\[:\^?[a-z]++:\])|(?P<set>\[\^?+\]?+(?:\\.|\[:\^?[a-z]++:\]|[^\]\\])*+\])"
    r"|(?P<escape>\\(?:[pPxogk]\{[^}]*+\}|[gk]<\w++>|[pPc].|x[0-9a-fA-F]{0,2}|.))|(?P<count>\{[0-9,]++\})"
    r"|(?P<group>\(\?(?:P?<\w++>|'\w++'|\||[imsxJU-]++:))"
    r"|(?P<call>\((?:\?(?:[imsxJU-]++|R|[-+]?\d++|&\w++|P[=>]\w++)|\*\w++)\))|\[",
    re.DOTALL,
)
_IN_SET = re.compile(r"\\Q.*?\\E|\[:\^?[a-z]++:\]|\\(?:[pPxo]\{[^}]*+\}|[pPc].|x[0-9a-fA-F]{0,2}|.)", re.DOTALL)
_CLASS_IN_RANGE = re.compile(r"\\[dDsSwW]-[^\]]|[^\[^]-\\[dDsSwW]")
_UNBOUNDED_LOOK_BEHIND = re.compile(r"\(\?<[=!](?:\\.|\[[^\]]{0,99}+\]|[^()\[\\*+])*+[*+]")
_DISPUTED = re.compile(r"\\[FIJMOTYijmqy]|\(\?[a-zA-Z]*[anr][a-zA-Z]*[):]|\(\?[C(]|\{,\d|\\x(?![0-9a-fA-F{])")


class Validity(Enum):
    VALID = auto()
    INVALID = auto()
    UNSURE = auto()
    """Releases of Erlang disagree, or Python cannot tell."""


class _Decided(Exception):
    """Ends the translation of a pattern."""

    def __init__(self, validity: Validity) -> None:
        self.validity = validity


@cache
def judge_pattern(pattern: str) -> Validity:
    if len(pattern) > _LONGEST:
        return Validity.UNSURE
    plain = re.sub(r"\\\\|\\Q.*?(?:\\E|\Z)", "a", pattern)
    if _UNBOUNDED_LOOK_BEHIND.search(plain):
        return Validity.INVALID
    if _DISPUTED.search(plain):
        return Validity.UNSURE
    try:
        with warnings.catch_warnings(action="ignore"):
            re.compile(_TOKEN.sub(_translate, pattern))
    except _Decided as decided:
        return decided.validity
    except (OverflowError, RecursionError):
        return Validity.INVALID
    except re.error as error:
        return Validity.UNSURE if "look-behind" in error.msg or "group" in error.msg else Validity.INVALID
    return Validity.VALID


def _translate(token: re.Match[str]) -> str:
    text = token[0]
    match token.lastgroup:
        case "set" if _CLASS_IN_RANGE.search(text.replace("\\\\", "a")):
            raise _Decided(Validity.UNSURE)
        case "set":
            return _IN_SET.sub(lambda item: _translate_escape(item[0], in_set=True), text)
        case "escape" | "quoted":
            return _translate_escape(text, in_set=False)
        case "count" if all(len(number) < 6 and int(number) <= _MOST_REPEATS for number in re.findall(r"\d+", text)):
            return text
        case "group":
            return "("
        case "call":
            return r"\b" if re.fullmatch(r"\(\?[imsxJU-]+\)", text) else "()"
    raise _Decided(Validity.INVALID)


def _translate_escape(text: str, *, in_set: bool) -> str:
    """Keeps what Python reads alike. In a set, a character's code matters for a range."""
    if text[1] in "LlUu":
        raise _Decided(Validity.INVALID)
    if (not text[1].isalpha() and text[0] == "\\") or re.fullmatch(r"\\[abdfnrstwDSW]|\\x\w\w", text):
        return text
    if code := re.fullmatch(r"\\x\{([0-9a-fA-F]+)\}", text):
        # Without the Unicode option, which RabbitMQ does not set, a character is one byte.
        if int(code[1], 16) > 0xFF:
            raise _Decided(Validity.INVALID)
        return f"\\x{int(code[1], 16):02x}"
    if text[1] == "E":
        return ""
    return r"\w" if in_set else r"\b" if text[1] in "ABGKZz" else "a"
