"""Reads ``.env`` as Docker Compose does, and adds to it. No error shows a value, which may be a secret.

The format: https://docs.docker.com/compose/how-tos/environment-variables/variable-interpolation/#env-file-syntax
"""

import os
import re
from collections import ChainMap
from collections.abc import Collection, Mapping
from pathlib import Path

from eco2._base.errors import CliError
from eco2._base.text import read_text

_BLANKS_AND_COMMENTS = re.compile(r"(?:\s+|#.*)*")
_STATEMENT = re.compile(
    r"""
    (?:export[^\S\n]+)? (?P<name>[\w.\[\]-]+) [^\S\n]*
    (?:
        [=:] [^\S\n]*+ (?: '(?P<single>(?:\\.|[^'\\])*+)' | "(?P<double>(?:\\.|[^"\\])*+)" | (?!['"])(?P<bare>[^\n]*) )
        | (?=\n|\Z)
    )
    """,
    re.VERBOSE | re.DOTALL,
)
_ESCAPE = re.compile(r"\\(0[0-3][0-7]{2}|.)", re.DOTALL)
_IN_SINGLE_QUOTES = {"'": "'"}
_IN_DOUBLE_QUOTES = {**dict(zip('abfnrtv"\\', '\a\b\f\n\r\t\v"\\', strict=True)), "$": "$$"}
_VARIABLE = r"[A-Za-z_][A-Za-z0-9_]*"
_REFERENCE = re.compile(rf"\$(?:(?P<dollar>\$)|(?P<name>{_VARIABLE})|\{{)")
_IN_BRACES = re.compile(rf"(?P<name>{_VARIABLE})(?:(?P<colon>:?)(?P<operator>[-+?])(?P<word>.*))?")


def read_env_file(file: Path) -> dict[str, str]:
    """Returns the file's variables, or none if the file does not exist. Raises ``CliError``."""
    try:
        return parse_env_text(read_text(file), os.environ)
    except ValueError as error:
        raise CliError(f"{file}, {error}") from error


def parse_env_text(text: str, environment: Mapping[str, str]) -> dict[str, str]:
    """Parses the text. References resolve to ``environment`` first, then to earlier lines. Raises ``ValueError``."""
    variables: dict[str, str] = {}
    position = 0
    while (position := _skip_blanks_and_comments(text, position)) < len(text):
        try:
            statement = _STATEMENT.match(text, position)
            if not statement:
                raise ValueError("NAME=value is expected, with each quote closed")
            value = _parse_value(statement, ChainMap(dict(environment), variables))
        except (ValueError, RecursionError) as error:
            line = text.count("\n", 0, position) + 1
            raise ValueError(f"line {line}: {error}") from error
        if value is not None:
            variables[statement["name"]] = value
        position = statement.end()
    return variables


def append_variables(file: Path, values: Mapping[str, str], *, without: Collection[str] = ()) -> None:
    """Adds variables whose values need no quotes, and removes the lines that set the names in ``without``.

    The file is replaced atomically, and only its owner can read it. Raises ``CliError``.
    """
    text = read_text(file)
    for name in without:
        text = re.sub(rf"(?m)^[ \t]*(?:export[ \t]+)?{name}[ \t]*[=:].*\n?", "", text)
    if text and not text.endswith("\n"):
        text += "\n"
    text += "".join(f"{name}={value}\n" for name, value in values.items())
    new = file.with_name(f"{file.name}.new")
    new.unlink(missing_ok=True)
    with open(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as output:
        output.write(text.encode())
    new.replace(file)


def _skip_blanks_and_comments(text: str, position: int) -> int:
    skipped = _BLANKS_AND_COMMENTS.match(text, position)
    return skipped.end() if skipped else position


def _parse_value(statement: re.Match[str], known: Mapping[str, str]) -> str | None:
    if statement["single"] is not None:
        return _ESCAPE.sub(lambda escape: _IN_SINGLE_QUOTES.get(escape[1], escape[0]), statement["single"])
    if statement["double"] is not None:
        return _interpolate_variables(_ESCAPE.sub(_unescape, statement["double"]), known)
    if statement["bare"] is not None:
        return _interpolate_variables(statement["bare"].partition(" #")[0].rstrip(), known)
    return known.get(statement["name"])


def _unescape(escape: re.Match[str]) -> str:
    is_octal = len(escape[1]) > 1
    return chr(int(escape[1], 8)) if is_octal else _IN_DOUBLE_QUOTES.get(escape[1], escape[0])


def _interpolate_variables(text: str, known: Mapping[str, str]) -> str:
    parts = []
    position = 0
    while reference := _REFERENCE.search(text, position):
        parts.append(text[position : reference.start()])
        position = reference.end()
        if reference["dollar"]:
            parts.append("$")
        elif reference["name"]:
            parts.append(known.get(reference["name"], ""))
        else:
            end = _find_closing_brace(text, position)
            parts.append(_expand_variable(text[position:end], known))
            position = end + 1
    return "".join(parts) + text[position:]


def _find_closing_brace(text: str, start: int) -> int:
    depth = 1
    for position in range(start, len(text)):
        depth += {"{": 1, "}": -1}.get(text[position], 0)
        if not depth:
            return position
    raise ValueError("${ is not closed; write $$ for a dollar sign")


def _expand_variable(in_braces: str, known: Mapping[str, str]) -> str:
    parts = _IN_BRACES.fullmatch(in_braces)
    if not parts:
        raise ValueError("${ is not followed by a variable; write $$ for a dollar sign")
    value = known.get(parts["name"], "")
    is_set = bool(value) if parts["colon"] else parts["name"] in known
    word = _interpolate_variables(parts["word"] or "", known)
    if parts["operator"] == "?" and not is_set:
        raise ValueError(f"{parts['name']} has to be set")
    return word if parts["operator"] == ("+" if is_set else "-") else value
