"""Prompts the user. Without a terminal, it collects the options that would answer the questions."""

import getpass
import json
import os
import sys
from collections.abc import Sequence
from contextlib import ExitStack, redirect_stdout, suppress
from pathlib import Path

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.text import decode

_LARGEST_FILE = 64 * 1024


class Prompter:
    def __init__(self, *, has_terminal: bool, wants_secrets: bool = True) -> None:
        self.has_terminal = has_terminal
        self._wants_secrets = wants_secrets
        self._open: list[str] = []

    def ask_text(self, question: str, flag: str, *, default: str = "", choices: Sequence[str] = ()) -> str:
        """Asks a question. Without a terminal, it records the question and returns ""."""
        if not self.has_terminal:
            self._open.append(f"{question} {flag}")
            return ""
        hint = (f" ({', '.join(choices)})" if choices else "") + (f" [{default}]" if default else "")
        while True:
            answer = _read_input(f"{question}{hint} ").strip() or default
            if answer and (not choices or answer in choices):
                return answer

    def ask_secret(self, question: str, variable: str, flag: str = "") -> str:
        """Reads a secret from the environment or the terminal. Returns "" if neither is available."""
        if value := os.environ.get(variable, "").strip():
            return value
        if not self._wants_secrets:
            return "https://not-asked.invalid"
        if not self.has_terminal:
            self._open.append(f"{question} {f'{flag}, or set' if flag else 'Set'} the variable {variable}")
            return ""
        while not (answer := _read_input(f"{question} ", is_hidden=True).strip()):
            continue
        return answer

    def ask_passphrase(self, *, is_new: bool) -> str:
        question = (
            "Which passphrase should encrypt the stack's secrets?" if is_new else "What is the stack's passphrase?"
        )
        if not self.has_terminal:
            self._open.append(f"{question} Set PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE")
            return ""
        while True:
            answer = _read_input(f"{question} ", is_hidden=True)
            if not is_new or answer == _read_input("Type it again: ", is_hidden=True):
                return answer
            say("The passphrases do not match.")

    def ask_confirmation(self) -> bool:
        if not self.has_terminal:
            raise CliError("Setup cannot ask for confirmation without a terminal, so nothing was written. Add --yes.")
        return _read_input("Go ahead? [y/N] ").strip().lower() in ("y", "yes")

    def require_all_answers(self) -> None:
        """Raises ``CliError`` if any question is unanswered, and lists all of them."""
        if self._open:
            listed = "".join(f"\n  {question}" for question in self._open)
            raise CliError(
                f"Setup cannot prompt without a terminal, so nothing was written. Answer with these options:{listed}"
            )


def has_terminal() -> bool:
    """Returns whether the user can answer, also if the output goes to a pipe. A background job cannot ask."""
    if sys.stdin is None or not sys.stdin.isatty():
        return False
    if sys.platform != "win32" and not sys.stdout.isatty():
        with suppress(OSError):
            return os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp()
    return sys.stdout.isatty() or sys.stderr.isatty()


def ask_on_terminal(summary: str) -> bool:
    """Asks for confirmation. If the output is redirected, it shows the summary and the question on the terminal."""
    with ExitStack() as stack:
        if not sys.stdout.isatty():
            terminal = sys.stderr if sys.stderr.isatty() else stack.enter_context(open("/dev/tty", "w"))
            stack.enter_context(redirect_stdout(terminal))
            say(summary)
        return Prompter(has_terminal=True).ask_confirmation()


def _read_input(prompt: str, *, is_hidden: bool = False) -> str:
    try:
        return getpass.getpass(prompt) if is_hidden else input(prompt)
    except EOFError:
        raise CliError("The input has ended, so nothing was written.") from None


def read_file_or_stdin(name: str, flag: str) -> str:
    """Reads a UTF-8 or UTF-16 file, or stdin if the name is "-". Raises ``CliError``."""
    # Errors omit the name: the user may have passed the secret itself by mistake.
    subject = f"The file passed to {flag}"
    try:
        if name != "-":
            with Path(name).expanduser().open("rb") as file:
                content = file.read(_LARGEST_FILE + 1)
        elif sys.stdin.isatty():
            content = _read_input(f"{flag}: ", is_hidden=True).encode()
        else:
            content = sys.stdin.buffer.read(_LARGEST_FILE + 1)
    except OSError as error:
        raise CliError(f"{subject} cannot be read: {error.strerror}.") from None
    if len(content) > _LARGEST_FILE:
        raise CliError(f"{subject} is too large.")
    if not (text := decode(content, subject, json.detect_encoding(content)).strip()):
        raise CliError(f"{subject} is empty.")
    return text
