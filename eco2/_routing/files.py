"""Reads the text of a file that may contain secrets. Errors name a place in the file, and never quote its text."""

import json
from pathlib import Path
from typing import BinaryIO, NamedTuple

LARGEST_MIB = 16


class InputError(Exception):
    """A file cannot be read. The message is one line, and the caller adds the file's name."""


class Decoded(NamedTuple):
    text: str
    encoding: str = "utf-8"


class Position(NamedTuple):
    file: str
    line: int


def read_file(path: Path) -> str:
    return decode_file(path).text


def decode_file(path: Path) -> Decoded:
    try:
        with path.open("rb") as stream:
            return decode_stream(stream)
    except IsADirectoryError:
        raise InputError("this is a folder. Name a file in it.") from None
    except OSError as error:
        hint = "" if path.is_absolute() else f" The path is relative to {Path.cwd()}."
        raise InputError(f"{error.strerror}.{hint}") from None


def decode_stream(stream: BinaryIO) -> Decoded:
    limit = LARGEST_MIB * 2**20
    content = stream.read(limit + 1)
    if len(content) > limit:
        raise InputError(f"the file is larger than {LARGEST_MIB} MiB. Export a single vhost.")
    try:
        return decode_bytes(content)
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise InputError(f"line {line} is not UTF-8. Save the file in that encoding.") from None


def decode_bytes(content: bytes) -> Decoded:
    """Reads UTF-8, UTF-16 or UTF-32, with or without a byte-order mark, and with any line endings."""
    encoding = json.detect_encoding(content)
    return Decoded(content.decode(encoding).replace("\r\n", "\n").replace("\r", "\n"), encoding)
