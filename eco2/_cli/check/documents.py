"""Holds the values of a parsed JSON or YAML file, with their lines."""

from dataclasses import dataclass, field
from typing import Any, NamedTuple

from eco2._routing.files import Position
from eco2._routing.json_file import Entry


class Span(NamedTuple):
    """Where a string is written in a YAML file."""

    line: int
    last_line: int
    is_literal: bool
    """Whether it is a block that starts with ``|``. Each of its lines is then a line of the file."""


@dataclass(frozen=True, eq=False, repr=False)
class Documents:
    values: list[Any]
    positions: dict[int, Position]
    """The position of each mapping, by its ``id``."""
    spans: dict[int, Span] = field(default_factory=dict)
    """The span of each long string, by its ``id``. JSON has none."""

    @property
    def entries(self) -> list[Entry]:
        return [Entry("", value, self.positions) for value in self.values if isinstance(value, dict)]
