"""Splits and joins the encoded properties of an AMQP 0-9-1 message, so that a copy keeps each value's exact type.

Python's clients change values when they decode and encode them. A Java consumer would get an Integer for a Long and a
String for a byte array, and a header with a timestamp in milliseconds could not be read at all.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Self

from amqp.serialization import loads

_PROPERTY_WIDTHS = {
    "content_type": None,
    "content_encoding": None,
    "headers": None,
    "delivery_mode": 1,
    "priority": 1,
    "correlation_id": None,
    "reply_to": None,
    "expiration": None,
    "message_id": None,
    "timestamp": 8,
    "type": None,
    "user_id": None,
    "app_id": None,
    "cluster_id": None,
}
"""The properties in their order on the wire, with the size of each integer. The others start with their length."""
_FLAGS = {name: 0x8000 >> position for position, name in enumerate(_PROPERTY_WIDTHS)}
_TYPES_BY_WIDTH = {0: b"V", 1: b"tbB", 2: b"suU", 4: b"Iif", 5: b"D", 8: b"lLdT"}
_HEADER_WIDTHS = {kind: width for width, kinds in _TYPES_BY_WIDTH.items() for kind in kinds}
_SIZED_TYPES = b"SxAF"
_SHORT, _LONG = 1, 4
"""The sizes of a length prefix."""


@dataclass(frozen=True)
class Properties:
    fields: Mapping[str, bytes]
    """The properties other than the headers, without their length prefixes."""
    headers: Mapping[bytes, bytes]
    """Each value is encoded, and starts with its type."""

    @classmethod
    def parse(cls, encoded: bytes) -> Self:
        """Raises ``ValueError``."""
        reader = _Reader(encoded)
        flags = int.from_bytes(reader.take(2))
        fields = {
            name: reader.take(width) if width else reader.take_sized(_get_prefix_size(name))
            for name, width in _PROPERTY_WIDTHS.items()
            if flags & _FLAGS[name]
        }
        headers = dict(_split_table(fields.pop("headers", b"")))
        return cls(fields, headers)

    def encode(self) -> bytes:
        table = b"".join(_with_length(name, _SHORT) + value for name, value in self.headers.items())
        fields = {**self.fields, "headers": table}
        parts = (
            fields[name] if width else _with_length(fields[name], _get_prefix_size(name))
            for name, width in _PROPERTY_WIDTHS.items()
            if name in fields
        )
        return sum(_FLAGS[name] for name in fields).to_bytes(2) + b"".join(parts)

    def decode_fields(self) -> dict[str, int | str]:
        return {
            name: int.from_bytes(value) if _PROPERTY_WIDTHS[name] else _to_text(value)
            for name, value in self.fields.items()
        }

    def decode_headers(self) -> dict[str, Any]:
        """A value that Python cannot represent stays encoded."""
        return {_to_text(name): _decode_value(value) for name, value in self.headers.items()}


@dataclass
class _Reader:
    rest: bytes

    def take(self, size: int) -> bytes:
        if size > len(self.rest):
            raise ValueError("a message's properties are truncated")
        taken, self.rest = self.rest[:size], self.rest[size:]
        return taken

    def take_sized(self, prefix_size: int) -> bytes:
        return self.take(int.from_bytes(self.take(prefix_size)))


def _split_table(table: bytes) -> Iterator[tuple[bytes, bytes]]:
    reader = _Reader(table)
    while reader.rest:
        name = reader.take_sized(_SHORT)
        kind = reader.take(1)
        if kind in _SIZED_TYPES:
            yield name, kind + _with_length(reader.take_sized(_LONG), _LONG)
        elif ord(kind) in _HEADER_WIDTHS:
            yield name, kind + reader.take(_HEADER_WIDTHS[ord(kind)])
        else:
            raise ValueError(f"the header {name!r} has the unknown type {kind!r}")


def _decode_value(encoded: bytes) -> Any:
    try:
        [[value]], _ = loads("A", _with_length(encoded, _LONG), 0)
    except Exception:  # The type of error depends on the value, the platform and the library's version.
        return encoded
    return value


def _get_prefix_size(name: str) -> int:
    return _LONG if name == "headers" else _SHORT


def _with_length(value: bytes, prefix_size: int) -> bytes:
    return len(value).to_bytes(prefix_size) + value


def _to_text(value: bytes) -> str:
    return value.decode(errors="backslashreplace")
