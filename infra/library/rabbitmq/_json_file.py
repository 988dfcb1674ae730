"""Reads a JSON file that may contain secrets. Errors name a place in the file, and never quote its text."""

import json
import math
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from .._errors import SettingsError

LARGEST_MIB = 16
_DEEPEST = 20
_CONFLICT = object()
"""The value of a key that an object has twice, with different values."""
_SURROGATE = re.compile(r"[\ud800-\udfff]")
_T = TypeVar("_T")
_TYPE_NAMES = {str: "a string", int: "a whole number", bool: "true or false", list: "a list", dict: "an object"}


@dataclass(frozen=True)
class Entry:
    """A JSON object, and its place in the file, such as ``queues[3]``."""

    place: str
    fields: dict[str, Any]

    def get(self, key: str, kind: type[_T], default: _T | None = None) -> _T:
        """Returns a field, which is required unless it has a default."""
        value = self.fields.get(key)
        if value is None:
            if default is None:
                raise SettingsError(f"{self._locate(key)} is missing.")
            return default
        value = _convert(value, kind)
        if type(value) is not kind:
            raise SettingsError(f"{self._locate(key)} must be {_TYPE_NAMES[kind]}.")
        return value

    def list_entries(self, key: str) -> Iterator["Entry"]:
        for index, fields in enumerate(self.get(key, list, [])):
            place = f"{self._locate(key)}[{index}]"
            if not isinstance(fields, dict):
                raise SettingsError(f"{place} must be an object.")
            yield Entry(place, fields)

    def _locate(self, key: str) -> str:
        return f"{self.place}.{key}" if self.place else key


def _convert(value: object, kind: type) -> object:
    """Accepts the other spellings that Erlang and template engines write."""
    if kind in (dict, list) and value in ([], {}):
        return kind()
    if kind is bool and isinstance(value, str):
        return {"true": True, "false": False}.get(value.lower(), value)
    if kind is int and isinstance(value, str) and value.removeprefix("-").isdecimal() and len(value) < 16:
        return int(value)
    return value


@contextmanager
def errors_at(place: object) -> Iterator[None]:
    """Puts the place in front of an error's message."""
    try:
        yield
    except SettingsError as error:
        raise SettingsError(f"{place}: {error}") from None


def read_json_object(path: Path) -> Entry:
    """Reads UTF-8, UTF-16 or UTF-32, with or without a byte-order mark."""
    content = _read_bytes(path)
    try:
        document = json.loads(content, object_pairs_hook=_build_object, parse_float=_parse_float)
        _check_values(document, ())
    except json.JSONDecodeError as error:
        raise SettingsError(f"line {error.lineno}, column {error.colno}: {_explain(error)}.") from None
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise SettingsError(f"line {line} is not UTF-8. Save the file in that encoding.") from None
    except RecursionError:
        raise SettingsError(f"the file has more than {_DEEPEST} levels of nesting.") from None
    except ValueError:
        raise SettingsError("the file has a number with too many digits.") from None
    if not isinstance(document, dict):
        raise SettingsError("the file must contain one JSON object.")
    return Entry("", document)


def _read_bytes(path: Path) -> bytes:
    limit = LARGEST_MIB * 2**20
    try:
        with path.open("rb") as file:
            content = file.read(limit + 1)
    except OSError as error:
        hint = "" if path.is_absolute() else f" The path is relative to {Path.cwd()}."
        raise SettingsError(f"{error.strerror}.{hint}") from None
    if len(content) > limit:
        raise SettingsError(f"the file is larger than {LARGEST_MIB} MiB. Export a single vhost.")
    if not content.strip():
        raise SettingsError("the file is empty.")
    return content


def _build_object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    for key, value in pairs:
        fields[key] = _CONFLICT if key in fields and fields[key] != value else value
    return fields


def _parse_float(text: str) -> float:
    number = float(text)
    return int(number) if number.is_integer() else number


def _check_values(value: object, path: tuple[str | int, ...]) -> None:
    """Rejects values that Python reads, but that are ambiguous or that Pulumi cannot send."""
    if len(path) > _DEEPEST:
        raise RecursionError
    if fault := _find_fault(value):
        raise SettingsError(f"{_format_path(path)} {fault}.")
    if isinstance(value, dict):
        for key, item in value.items():
            _check_values(key, path)
            _check_values(item, (*path, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            _check_values(item, (*path, index))


def _find_fault(value: object) -> str:
    if value is _CONFLICT:
        return "appears twice, with different values"
    if isinstance(value, float) and not math.isfinite(value):
        return "must be a finite number"
    return "has an invalid Unicode escape" if isinstance(value, str) and _SURROGATE.search(value) else ""


def _format_path(path: tuple[str | int, ...]) -> str:
    steps = (f".{step}" if isinstance(step, str) and re.fullmatch(r"[\w-]+", step) else f"[{step!r}]" for step in path)
    return "".join(steps).removeprefix(".") or "the file"


def _explain(error: json.JSONDecodeError) -> str:
    rest = error.doc[error.pos :]
    if rest.startswith(("//", "/*", "#")):
        return "JSON does not allow comments"
    if rest.startswith(("]", "}")) and error.doc[: error.pos].rstrip().endswith(","):
        return "JSON does not allow a trailing comma"
    return f"invalid JSON ({error.msg})" if rest else "the file ends too early"
