"""Reads the text files that users write."""

from pathlib import Path

from eco2._base.errors import CliError


def read_text(file: Path, errors: str = "strict") -> str:
    """Returns the text of a UTF-8 file without its byte order mark, or "" if the file is missing.

    Line endings are kept, and ``errors`` is passed to the decoder. Raises ``CliError`` for another encoding.
    """
    refusal = CliError(f"{file} is not UTF-8: save it in that encoding")
    try:
        text = file.read_bytes().decode("utf-8-sig", errors)
    except FileNotFoundError:
        return ""
    except UnicodeDecodeError:
        raise refusal from None
    # Zero bytes are valid UTF-8, but come from UTF-16, which `>>` appends in Windows PowerShell 5.
    if "\0" in text:
        raise refusal
    return text


def read_ignore_file(file: Path) -> str:
    """Reads a file such as ``.gitignore``. Git and Docker compare bytes, so its comments may have another encoding."""
    return read_text(file, errors="surrogateescape")
