"""Runs the user's own programs, such as pulumi and kubectl, and reports a failure in one line."""

import shutil
from collections.abc import Mapping
from pathlib import Path

from lab.commands import CommandError, run
from lab.errors import LabError

from .findings import printable

_LONGEST_REASON = 600


class ProgramError(LabError):
    """A program is missing, has failed, or has taken too long."""

    def __init__(self, message: str, errors: str = "", output: str = "") -> None:
        super().__init__(message)
        self.errors, self.output = errors, output
        """All that it has printed on stderr, and on stdout."""


def call(
    program: str,
    *arguments: str,
    folder: Path | None = None,
    stdin: str = "",
    environment: Mapping[str, str] | None = None,
    seconds: float = 120,
) -> str:
    """What the program prints on stdout. It keeps the terminal, so Ctrl-C ends it too. Raises ``ProgramError``."""
    if (path := shutil.which(program)) is None:
        raise ProgramError(f"{program} is not installed, or not on PATH.")
    try:
        words = [path, *arguments]
        return run(
            words, stdin=stdin, cwd=folder, environment=environment, timeout_seconds=seconds, keeps_terminal=True
        )
    except OSError as error:
        raise ProgramError(f"{path} cannot be run: {error.strerror}.") from None
    except CommandError as error:
        if error.code is None:
            raise ProgramError(f"{program} has not answered within {seconds:.0f} s.") from None
        reason = _reason(error.errors) or f"exit code {error.code}"
        raise ProgramError(f"{program} says: {reason}", error.errors, error.output) from None


def _reason(errors: str) -> str:
    """From the last line that begins with "error", or else the last line. Those before are retries and warnings."""
    lines = [line.strip() for line in errors.splitlines() if line.strip()]
    start = max((number for number, line in enumerate(lines) if line.lower().startswith("error")), default=-1)
    return printable(" ".join(lines[start:]).removeprefix("error: "))[:_LONGEST_REASON]
