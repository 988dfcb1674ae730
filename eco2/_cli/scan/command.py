"""Scans photos one after another. Progress and errors go to stderr, and answers go to stdout."""

import glob
import io
import json
import os
import shlex
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.scan import text
from eco2._cli.scan.client import STDIN, Client, ScanFailed, Status, connect_to_api


class _Progress:
    """Prints a message unless it repeats the previous one."""

    def __init__(self) -> None:
        self.photo = self._last = ""

    def __call__(self, message: str) -> None:
        line = text.replace_control_characters(f"{self.photo}: {message}")
        if line != self._last:
            sys.stderr.write(line + "\n")
        self._last = line


def scan_photos(
    checkout: Checkout, names: Sequence[str], *, url: str | None, user: str, language: str | None, as_json: bool
) -> int:
    """Returns the exit code, which is 1 if any photo got no answer. Raises ``CliError``."""
    photos = [photo for name in names for photo in _find_photos(name)]
    if any(photo is STDIN for photo in photos) and sys.stdin.isatty():
        raise CliError("'-' reads a photo from the standard input, which is a terminal. Pipe a photo into the command")
    progress = _Progress()
    client = connect_to_api(checkout, url, user=user, language=language or _locale_language(), report_wait=progress)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace", encoding="utf-8" if as_json else sys.stdout.encoding)
    exit_code = 0
    for number, photo in enumerate(photos, 1):
        progress.photo = f"[{number}/{len(photos)}] {photo.name}" if len(photos) > 1 else photo.name
        status = _wait_for_final_status(client, photo, progress)
        if status["status"] == "failed":
            sys.stderr.write(text.replace_control_characters(f"error: {photo}: {status['error']['message']}") + "\n")
            exit_code = 1
        if as_json:
            say(json.dumps({"photo": str(photo), **status}, ensure_ascii=False))
        elif status["status"] == "completed":
            say(
                f"\n{text.format_answer(str(photo), status['result'], client.language)}" + "\n" * (number < len(photos))
            )
        elif advice := text.format_early_advice(str(photo), status.get("partial_result", {}), client.language):
            say(f"\n{advice}" + "\n" * (number < len(photos)))
    return exit_code


def _wait_for_final_status(client: Client, photo: Path, progress: _Progress) -> Status:
    try:
        for status in client.submit_and_poll(photo, until_reward=True):
            if status["status"] != "completed" or status["result"]["reward"]["status"] == "pending":
                progress(text.format_progress(status, client.language))
    except ScanFailed as failure:
        early = {"partial_result": failure.partial_result} if failure.partial_result else {}
        return {"status": "failed", "error": {"code": failure.code, "message": str(failure)}, **early}
    return status


def _find_photos(name: str) -> list[Path]:
    """Returns the files that one argument names. Raises ``CliError``.

    `make scan` passes PHOTO as one argument that no shell has expanded. So an argument that matches no file may also be
    a list of names and patterns.
    """
    found = {name: _expand_glob(name)}
    if not found[name]:
        with suppress(ValueError):  # The name has a lone quote.
            words = {word: _expand_glob(word) for word in shlex.split(name)}
            found = words if any(words.values()) else found
    for word, paths in found.items():
        if not paths:
            suffix = ", nor one for any of its words" if word == name and " " in word else ""
            raise CliError(f"there is no file {word!r}{suffix} (the current folder is {Path.cwd()})")
        if folder := next(filter(Path.is_dir, paths), None):
            raise CliError(f"{folder} is a folder. Name the photos in it, for example {folder / '*.jpg'}")
    return [path for paths in found.values() for path in paths]


def _expand_glob(pattern: str) -> list[Path]:
    if pattern == "-":
        return [STDIN]
    path = os.path.expanduser(pattern)
    return [Path(match) for match in ([path] if os.path.exists(path) else sorted(glob.glob(path)))]


def _locale_language() -> str:
    """Returns "ko" for a Korean locale and otherwise "en". The variables take precedence in gettext's order."""
    locale = next(filter(None, map(os.environ.get, ("LANGUAGE", "LC_ALL", "LC_MESSAGES", "LANG"))), "")
    return "ko" if locale.lower().startswith("ko") and not locale[2:3].isalpha() else "en"
