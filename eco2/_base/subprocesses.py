"""Runs the user's own programs, such as pulumi and kubectl, and reports a failure in one line."""

import shlex
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

from eco2._base.console import replace_control_characters, say
from eco2._base.errors import CliError
from eco2._base.processes import CommandError, run, run_in_terminal

_MAX_REASON_LENGTH = 600


class ProgramError(CliError):
    """A program is missing, has failed, or has taken too long."""

    def __init__(self, message: str, errors: str = "", output: str = "") -> None:
        super().__init__(message)
        self.errors, self.output = errors, output
        """The program's complete stderr and stdout."""


def call_program(
    program: str,
    *arguments: str,
    folder: Path | None = None,
    stdin: str = "",
    environment: Mapping[str, str] | None = None,
    seconds: float | None = 120,
) -> str:
    """Runs a program and returns its stdout. Ctrl-C also interrupts the program. Raises ``ProgramError``."""
    path = find_program(program, environment)
    try:
        argv = [path, *arguments]
        return run(argv, stdin=stdin, cwd=folder, environment=environment, timeout_seconds=seconds, keeps_terminal=True)
    except OSError as error:
        raise ProgramError(f"{path} cannot be run: {error.strerror}.") from None
    except CommandError as error:
        if error.code is None:
            raise ProgramError(f"{program} has not answered within {seconds:.0f} s.") from None
        reason = format_error_summary(error.errors) or f"exit code {error.code}"
        raise ProgramError(f"{program} says: {reason}", error.errors, error.output) from None


def run_with_progress(
    program: str, *arguments: str, environment: Mapping[str, str] | None = None, seconds: float | None = None
) -> bool:
    """Runs a program with its progress on the terminal, and returns whether it succeeded. Raises ``ProgramError``."""
    say(f"$ {shlex.join([program, *arguments])}")
    argv = [find_program(program), *arguments]
    variables = environment or {}
    try:
        return run_in_terminal(argv, stdin=subprocess.DEVNULL, environment=variables, timeout_seconds=seconds) == 0
    except subprocess.TimeoutExpired as error:
        raise ProgramError(f"{program} has not finished within {error.timeout:.0f} s.") from None


def find_program(program: str, environment: Mapping[str, str] | None = None) -> str:
    if (path := shutil.which(program, path=(environment or {}).get("PATH"))) is None:
        raise ProgramError(f"{program} is not installed, or not on PATH.")
    return path


def format_error_summary(errors: str) -> str:
    """Returns stderr from the last line that begins with "error", or else the last line. This skips retry messages."""
    lines = [line.strip() for line in errors.splitlines() if line.strip()]
    start = max((number for number, line in enumerate(lines) if line.lower().startswith("error")), default=-1)
    return replace_control_characters(" ".join(lines[start:]).removeprefix("error: "))[:_MAX_REASON_LENGTH]
