"""The findings that a team has accepted, each written as ``CAUSE`` or ``CAUSE:NAME``."""

import glob
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase
from pathlib import Path

from .causes import Cause
from .files import InputError, read_file
from .objects import Problem


def identify(problem: Problem) -> str:
    """Names what is missing, or else the affected object. A shell would read a binding's arrow as a redirection."""
    is_missing = problem.cause in (Cause.MISSING_EXCHANGE, Cause.MISSING_QUEUE)
    name = problem.root if is_missing else problem.name.replace("->", ":")
    return f"{problem.cause.id}:{name}"


class Acceptances:
    def __init__(self, options: Sequence[str] = (), file: Path | None = None) -> None:
        """Skips the file's empty lines, and those that start with ``#``."""
        try:
            lines = map(str.strip, read_file(file).splitlines() if file else ())
        except InputError as error:
            raise InputError(f"{file}: {error}") from None
        texts = [*options, *(line for line in lines if line and not line.startswith("#"))]
        self._patterns = {text: _to_pattern(text) for text in texts}

    @property
    def entries(self) -> list[str]:
        return list(self._patterns)

    def covers(self, problem: Problem) -> bool:
        return any(fnmatchcase(identify(problem), pattern) for pattern in self._patterns.values())

    def list_unused(self, problems: Iterable[Problem]) -> list[str]:
        found = set(map(identify, problems))
        return [text for text, pattern in self._patterns.items() if not any(fnmatchcase(key, pattern) for key in found)]


def _to_pattern(text: str) -> str:
    cause, has_name, name = text.partition(":")
    known = [member.id for member in Cause]
    if cause not in known:
        hint = "".join(f" Did you mean {match}?" for match in get_close_matches(cause, known, n=1))
        raise InputError(f"cannot accept the unknown cause {cause[:40]!r}. Use the text in a finding's brackets.{hint}")
    names = "*".join(map(glob.escape, name.split("*"))) if has_name else "*"
    return f"{cause}:{names}"
