"""Makes a dry run and the real run select the same dead letters.

A position in a quorum queue identifies nothing, because the messages that a reader returns go behind those that were
returned earlier. A limit therefore selects by the age and content of the messages.

`eco2 dead-letters` and a CeleryApp's launcher share this file. It must run on Python 3.9 with the standard library.
"""

from __future__ import annotations

import hashlib
import heapq
import math
import re
from argparse import ArgumentTypeError
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import chain, islice
from typing import Any, NamedTuple, TypeVar

REASONS = ("rejected", "expired", "delivery_limit", "maxlen", "unrouted")
_DELIVERY_COUNTS = ("x-delivery-count", "x-acquired-count")
"""The headers that change whenever a message is read."""
_AGE_UNITS = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days"}

_Item = TypeVar("_Item")


class SelectionError(Exception):
    """The command has changed nothing, because it might act on other dead letters than its dry run."""


class Key(NamedTuple):
    """Identifies a dead letter, and sorts the oldest first. The broker records only whole seconds."""

    died_at: float
    id_length: int
    """Sorts numeric IDs by their value."""
    id: str
    digest: bytes


def build_key(queue: str, died_at: datetime | None, name: str, body: bytes, *tables: Mapping[str, Any]) -> Key:
    """``name`` is the ID that the command prints. ``tables`` are the properties and the headers."""
    stable = [sorted(item for item in table.items() if item[0] not in _DELIVERY_COUNTS) for table in tables]
    digest = hashlib.sha256(ascii((queue, stable)).encode() + body).digest()
    return Key(math.inf if died_at is None else died_at.timestamp(), len(name), name, digest)


@dataclass(frozen=True)
class Selection:
    """The value of ``--selection``, which stands for the dead letters of one dry run."""

    count: int
    digest: str

    @classmethod
    def of(cls, keys: Collection[Key]) -> Selection:
        return cls(len(keys), hashlib.sha256(b"".join(sorted(key.digest for key in keys))).hexdigest()[:12])

    @classmethod
    def parse(cls, text: str) -> Selection:
        """Raises ``ValueError``."""
        if not (match := re.fullmatch("([1-9][0-9]{0,8})-([0-9a-f]{12})", text)):
            raise ValueError(f"--selection must be the value that a dry run has printed (got {text!r}).")
        return cls(int(match[1]), match[2])

    def __str__(self) -> str:
        return f"{self.count}-{self.digest}"


def describe_dry_run(keys: Collection[Key]) -> str:
    return (
        "--yes alone selects again, so it can include other dead letters if the queue changes. "
        f"To act on exactly these, add: --yes --selection {Selection.of(keys)}"
    )


def choose_oldest(items: Iterable[_Item], key: Callable[[_Item], Key], limit: int) -> list[_Item]:
    """Returns the oldest items in their given order. It keeps no more than ``limit`` of them in memory."""
    oldest = heapq.nsmallest(limit, enumerate(items), key=lambda pair: key(pair[1]))
    return [item for _, item in sorted(oldest, key=lambda pair: pair[0])]


def choose_for_listing(
    items: Iterable[_Item], key: Callable[[_Item], Key], limit: int, is_rest_large: Callable[[], bool]
) -> tuple[list[_Item], str]:
    """Returns the oldest items if they are cheap to find, or else the first ones with a notice that says so."""
    rest = iter(items)
    first = list(islice(rest, limit))
    if len(first) == limit and is_rest_large():
        return first, (
            "There are too many dead letters to read them all, so older ones may match, and the next command may "
            "select others. A dry run always reads them all."
        )
    return choose_oldest(chain(first, rest), key, limit), ""


def require_same_as_dry_run(keys: Collection[Key], selection: Selection | None, gaps: Collection[str]) -> None:
    """Raises ``SelectionError`` unless ``keys`` are the selection, or without one, certain to be the oldest."""
    if selection is not None and selection != Selection.of(keys):
        raise SelectionError(
            f"The dead letters that match are not those of --selection {selection}, so nothing was changed. Repeat "
            "the dry run, and use the same filters."
        )
    if selection is None and gaps:
        raise SelectionError(
            "Some dead letters could not be read, so --limit might select others than the dry run. Nothing was "
            "changed. Try again, or add the dry run's --selection."
        )


class Chosen:
    """Recognises the chosen dead letters when their queues are read again, so that no body must stay in memory."""

    def __init__(self, keys: Collection[Key]) -> None:
        self._counts = Counter(keys)
        self.missing = len(keys)

    def take(self, key: Key) -> bool:
        """Returns whether the letter is chosen. Of identical letters, it accepts only as many as were chosen."""
        if not self._counts[key]:
            return False
        self._counts[key] -= 1
        self.missing -= 1
        return True

    def list_gaps(self) -> list[str]:
        gap = f"{self.missing} of the selected dead letters have expired, or gone to another client."
        return [gap] if self.missing else []


def parse_age(text: str) -> timedelta:
    """Converts the value of ``--older-than`` or ``--newer-than``. Raises ``ArgumentTypeError``."""
    if not re.fullmatch("[0-9]{1,6}[smhd]", text):
        raise ArgumentTypeError(f"must be an age such as 90s, 15m, 6h or 2d (got {text!r})")
    return timedelta(**{_AGE_UNITS[text[-1]]: int(text[:-1])})
