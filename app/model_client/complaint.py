"""Parses an endpoint's error, and separates its own words from those that it quotes from the request.

Errors may quote keys, photos, and users' texts and URLs. These must not affect the error's meaning or be logged.
"""

import json
import math
import re
import textwrap
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from email.utils import mktime_tz, parsedate_tz
from functools import cached_property
from itertools import groupby
from typing import Any
from urllib.parse import unquote

_READ_CHARACTERS = 1000
_SHOWN_CHARACTERS = 200
_FRAGMENT_CHARACTERS = 6
"""A shorter word is often a part of another by chance."""
_HIDDEN = "…"

_WORD = re.compile(r"\w+", re.ASCII)
_ESCAPE = re.compile(r"\\++(?:u[0-9a-f]{4}|x[0-9a-f]{2}|[bfnrt])?")
_URL = re.compile(r"(?:https?://|data:)\S+")
_QUOTED_REQUEST = re.compile(r"""['"]input['"]:|input_value=""")
_NAME = r"(?:[A-Z]?[a-z]{1,16}[0-9]{0,2}|[A-Z]{1,16}s?|[0-9]{1,4})"
_PLAIN_WORD = re.compile(rf"""[('"`]?{_NAME}(?:[-_.']{_NAME}){{0,3}}[)'"`]?[.,:;!]?""")
"""Words, small numbers and names of fields. Addresses, base64, masked keys and control characters do not match."""


@dataclass(frozen=True)
class SentRequest:
    """The parts of a request that an error may quote."""

    messages: Sequence[Mapping[str, Any]]
    secrets: str
    added_fields: tuple[str, ...] = ()
    """The names of the fields that the settings add to each request."""

    @cached_property
    def picture_urls(self) -> list[str]:
        """The URLs that the endpoint has to fetch."""
        urls = (part["image_url"]["url"] for part in self._user_message_parts() if "image_url" in part)
        return [url for url in urls if not url.startswith("data:")]

    @cached_property
    def user_words(self) -> str:
        """The words of the user's texts and addresses, as they were sent and decoded."""
        text = " ".join([*self.picture_urls, *(part.get("text", "") for part in self._user_message_parts())])
        return _padded_words(f"{text} {unquote(text)} {_ESCAPE.sub(' ', text)}")

    def _user_message_parts(self) -> list[Mapping[str, Any]]:
        contents = (message["content"] for message in self.messages if message["role"] == "user")
        return [part for content in contents for part in ([{"text": content}] if isinstance(content, str) else content)]


@dataclass(frozen=True)
class ProviderError:
    """An error, normalized from any provider's format."""

    status: int
    message: str
    codes: tuple[str, ...]
    """The machine-readable codes, in lowercase."""
    parameter: str
    """The field of the request that it names, if any."""
    sent: SentRequest
    retry_after_seconds: float

    def has_phrase(self, *phrases: str) -> bool:
        """Returns whether a phrase is one of the codes, or is in the message and was not written by the user."""
        return any(
            phrase in self.codes or (f" {phrase} " in self._words and phrase not in self.sent.user_words)
            for phrase in phrases
        )

    def mentions(self, *stems: str) -> bool:
        """Returns whether a stem occurs anywhere in the codes or the message, even in quoted text."""
        return any(stem in text for stem in stems for text in (self._words, *self.codes))

    @property
    def reason(self) -> str:
        """One short line for the log."""
        private = self.sent.user_words + _padded_words(self.sent.secrets)
        words = (self.message or " ".join(self.codes)).split()
        shown = (word if _is_safe_to_log(word, private) else _HIDDEN for word in words)
        text = textwrap.shorten(" ".join(word for word, _ in groupby(shown)), _SHOWN_CHARACTERS, placeholder=_HIDDEN)
        return f"status {self.status}: {text}" if text else f"status {self.status}"

    @cached_property
    def _words(self) -> str:
        # A placeholder replaces each URL, so that the words around it do not form a phrase.
        return _padded_words(_URL.sub("_", self.message))


def read_provider_error(status: int, body: bytes, sent: SentRequest, retry_after: str = "") -> ProviderError | None:
    """Returns the error in a response, or None. An error in a 2xx body gets the status that it names, or 400."""
    document = _parse_json_body(body.decode("utf-8-sig", errors="replace"))
    error = _find_error(document)
    if 200 <= status < 300:
        if error is None:
            return None
        code = str(error.get("code"))
        status = int(code) if re.fullmatch("[45][0-9][0-9]", code) else 400
    match error:
        # OpenRouter and Ollama pass on the error of the server behind them.
        case {"metadata": {"raw": str(inner)}} if inner:
            document = _parse_json_body(inner)
            error = _find_error(document)
        case {"message": str(inner)}:
            error = _find_error(_parse_json_body(inner)) or error
    error = error or document
    message = _QUOTED_REQUEST.split(_get_error_message(error.get("message") or error)[:_READ_CHARACTERS])[0]
    names = (error.get(field) for field in ("code", "type", "status"))
    codes = tuple(name[:_SHOWN_CHARACTERS].lower() for name in names if isinstance(name, str))
    parameter = _get_error_message(error.get("param"))
    return ProviderError(status, message, codes, parameter, sent, _parse_retry_after(retry_after))


def _parse_json_body(text: str) -> dict[str, Any]:
    """Returns the body's JSON object, which Google wraps in a list. Any other body becomes the message."""
    try:
        match json.loads(text):
            case dict(document) | [dict(document), *_]:
                return document
    except (ValueError, RecursionError):
        pass
    return {"message": text}


def _find_error(document: dict[str, Any]) -> dict[str, Any] | None:
    match document:
        case {"error": dict(error)} | {"choices": [{"error": dict(error)}, *_]} if any(error.values()):
            return error
        case {"error": str(message)} if message:
            return {"message": message} | document
        case {"object": "error"}:
            return document
    return None


def _parse_retry_after(header: str) -> float:
    """Returns the seconds in a Retry-After header, which may be a number or a date. Returns 0 if it is invalid."""
    try:
        date = parsedate_tz(header)
        seconds = mktime_tz(date) - time.time() if date else float(header)
    except (ValueError, OverflowError):
        return 0
    return max(0.0, seconds) if math.isfinite(seconds) else 0


def _get_error_message(value: object) -> str:
    match value:
        case str(text) | {"detail": str(text)}:
            return text
        case {"detail": [{"loc": list(location), "msg": str(text)}, *_]}:
            return f"{'.'.join(name for name in location if isinstance(name, str))}: {text}"
    return ""


def _padded_words(text: str) -> str:
    """Returns the lowercase words, each with a space before and after it."""
    return f" {' '.join(_WORD.findall(text.lower()))} "


def _is_safe_to_log(word: str, private: str) -> bool:
    pieces = (piece if len(piece) >= _FRAGMENT_CHARACTERS else f" {piece} " for piece in _padded_words(word).split())
    return _PLAIN_WORD.fullmatch(word) is not None and not any(piece in private for piece in pieces)
