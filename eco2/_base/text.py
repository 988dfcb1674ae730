"""Reads the text files that users write. Line endings are kept, and a byte order mark is dropped."""

import json
from pathlib import Path

from eco2._base.errors import CliError


class EncodingError(CliError):
    def __init__(self, file: Path | str, valid_start: bytes = b"") -> None:
        line = valid_start.count(b"\n") + 1
        location = f" (line {line})" if valid_start else ""
        super().__init__(f"{file} is not UTF-8{location}: save it in that encoding")


def decode(content: bytes, file: Path | str, encoding: str, errors: str = "strict") -> str:
    """Returns the text of a file's content. ``errors`` applies only to UTF-8. Raises ``EncodingError``."""
    try:
        text = content.decode(encoding, errors if encoding.startswith("utf-8") else "strict")
    except UnicodeDecodeError as error:
        raise EncodingError(file, error.object[: error.start]) from None
    # Zero bytes are valid UTF-8, but come from UTF-16, which `>>` appends in Windows PowerShell 5.
    if "\0" in text:
        raise EncodingError(file)
    return text


def read_text(file: Path, errors: str = "strict") -> str:
    """Returns the text of a UTF-8 file, or "" if the file is missing. Raises ``EncodingError``."""
    return decode(_read_bytes(file), file, "utf-8-sig", errors)


def read_ignore_file(file: Path) -> str:
    """Reads a file such as ``.gitignore``. Git and Docker compare bytes, so its comments may have another encoding."""
    return read_text(file, errors="surrogateescape")


def read_unicode(file: Path, errors: str = "strict") -> tuple[str, str]:
    """Like ``read_text``, but also accepts UTF-16, and returns the encoding in which to write the text back."""
    content = _read_bytes(file)
    encoding = json.detect_encoding(content)
    return decode(content, file, encoding, errors), encoding


def _read_bytes(file: Path) -> bytes:
    return file.read_bytes() if file.exists() and not file.is_dir() else b""
