"""Prints progress messages and the duration of each phase."""

import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

_lock = threading.Lock()


def say(line: str) -> None:
    """Print and flush one line, without interleaving it with other threads' output."""
    with _lock:
        sys.stdout.write(line + "\n")
        sys.stdout.flush()


class Phases:
    """Durations of named phases, in the order in which they began. Phases may overlap."""

    def __init__(self) -> None:
        self._started_at = time.monotonic()
        self._seconds: dict[str, float] = {}

    @contextmanager
    def time_phase(self, title: str) -> Iterator[None]:
        """Announce a phase, and on its success print how long it took."""
        say(f"{title} ...")
        started = time.monotonic()
        self._seconds[title] = 0.0
        try:
            yield
        finally:
            self._seconds[title] = time.monotonic() - started
        say(f"{title}: {self._seconds[title]:.1f} s")

    def format_summary(self) -> str:
        """Return one line per phase, and the total time."""
        rows = [*self._seconds.items(), ("in all", time.monotonic() - self._started_at)]
        width = max(len(title) for title, _ in rows)
        return "\n".join(
            ["where the time went:", *(f"  {title:<{width}}  {seconds:7.1f} s" for title, seconds in rows)]
        )


def replace_control_characters(text: str) -> str:
    """Replaces control characters with spaces, so that text from a cluster cannot control the terminal."""
    return "".join(character if character.isprintable() else " " for character in text)


def say_to_stderr(line: str) -> None:
    """Print a notice. It ignores a closed terminal or pipe, so that a cleanup can continue."""
    with suppress(OSError):
        sys.stderr.write(line + "\n")
