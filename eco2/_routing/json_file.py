"""Parses JSON, and remembers the line of each object. Errors never quote a value, which may be a secret."""

import json
import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, TypeVar

from .files import InputError, Position

_DEEPEST = 20
_TOO_DEEP = f"the file has more than {_DEEPEST} levels of nesting."
_TOKEN = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|[{}\n]')
_COMMENT_KEY = re.compile(r"[\W_]*(?:comment|[/#])[\W_]*")
_CONFLICT = object()
"""The value of a key that an object has twice, with different values."""
_SURROGATE = re.compile(r"[\ud800-\udfff]")
_T = TypeVar("_T")
_TYPE_NAMES = {str: "a string", int: "a whole number", bool: "true or false", list: "a list", dict: "an object"}


@dataclass(frozen=True, eq=False, repr=False)
class Entry:
    """A JSON object, and its place in the file, such as ``queues[3]``."""

    place: str
    fields: dict[str, Any]
    positions: Mapping[int, Position]
    """The positions of all objects of the file, by their ``id``."""

    @property
    def position(self) -> Position:
        return self.positions[id(self.fields)]

    def make_error(self, key: str, fault: str) -> InputError:
        position = self.positions.get(id(self.fields))
        line = f"line {position.line}: " if position else ""
        return InputError(f"{line}{self._locate(key)} {fault}.")

    def get(self, key: str, kind: type[_T], default: _T | None = None) -> _T:
        """Returns a field, which is required unless it has a default."""
        value = self.fields.get(key)
        if value is None:
            if default is None:
                raise self.make_error(key, "is missing")
            return default
        value = _convert(value, kind)
        if type(value) is not kind:
            raise self.make_error(key, f"must be {_TYPE_NAMES[kind]}")
        return value

    def list_entries(self, key: str) -> Iterator["Entry"]:
        for index, fields in enumerate(self.get(key, list, [])):
            place = f"{self._locate(key)}[{index}]"
            if not isinstance(fields, dict):
                raise InputError(f"{place} must be an object.")
            yield Entry(place, fields, self.positions)

    def _locate(self, key: str) -> str:
        return f"{self.place}.{key}" if self.place else key


def _convert(value: object, kind: type) -> object:
    """Accepts the other spellings that Erlang and template engines write."""
    if kind in (dict, list) and value in ([], {}):
        return kind()
    if kind is dict and isinstance(value, list) and all(map(_is_pair, value)):
        return dict(value)
    if kind is bool and isinstance(value, str):
        return {"true": True, "false": False}.get(value.lower(), value)
    if kind is int and isinstance(value, str) and value.removeprefix("-").isdecimal() and len(value) < 16:
        return int(value)
    return convert_numbers(value) if kind is int else value


def _is_pair(value: object) -> bool:
    return isinstance(value, list) and len(value) == 2 and isinstance(value[0], str)


def parse_json(text: str, file: str) -> Entry:
    """Returns the file's top-level object. Call ``check_values`` on the parts that you use."""
    if not text.strip():
        raise InputError("the file is empty.")
    starts = _list_object_lines(text)
    positions: dict[int, Position] = {}

    def build_object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        fields = _merge_pairs(pairs)
        positions[id(fields)] = Position(file, next(starts))
        return fields

    try:
        document = json.loads(text, object_pairs_hook=build_object)
    except json.JSONDecodeError as error:
        raise InputError(f"line {error.lineno}, column {error.colno}: {_explain(error)}.") from None
    except RecursionError:
        raise InputError(_TOO_DEEP) from None
    except ValueError:
        raise InputError("the file has a number with too many digits.") from None
    if not isinstance(document, dict):
        raise InputError("the file must contain one JSON object.")
    return Entry("", document, positions)


def _list_object_lines(text: str) -> Iterator[int]:
    """Yields the first line of each object when the object ends, which is the order in which ``json`` builds them."""
    line = 1
    open_objects = []
    for token in _TOKEN.finditer(text):
        match token[0]:
            case "\n":
                line += 1
            case "{":
                open_objects.append(line)
            case "}":
                yield open_objects.pop()


def _merge_pairs(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    for key, value in pairs:
        is_conflict = key in fields and fields[key] != value and not _COMMENT_KEY.fullmatch(key)
        fields[key] = _CONFLICT if is_conflict else value
    return fields


def convert_numbers(value: Any) -> Any:
    """Returns a copy with integers for numbers such as ``8.64e+07``, which is how Helm prints large ones."""
    if isinstance(value, dict):
        return {key: convert_numbers(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(convert_numbers, value))
    return int(value) if isinstance(value, float) and value.is_integer() else value


def check_values(value: object, path: tuple[str | int, ...] = ()) -> None:
    """Rejects values that Python reads, but that are ambiguous or that Pulumi cannot send."""
    if len(path) > _DEEPEST:
        raise InputError(_TOO_DEEP)
    if fault := _find_fault(value):
        raise InputError(f"{_format_path(path)} {fault}.")
    if isinstance(value, dict):
        for key, item in value.items():
            check_values(key, path)
            check_values(item, (*path, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            check_values(item, (*path, index))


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
    if error.doc[max(error.pos - 1, 0) :].startswith(("{{", "{%")) or rest.startswith(("$", "<%")):
        return "this looks like a template. Render it first"
    if rest.startswith(("]", "}")) and error.doc[: error.pos].rstrip().endswith(","):
        return "JSON does not allow a trailing comma"
    return f"invalid JSON ({error.msg})" if rest else "the file ends too early"
