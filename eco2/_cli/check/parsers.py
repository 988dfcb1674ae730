"""Parses a text as JSON or as YAML, into values with their lines. Only YAML needs a package."""

import re
from dataclasses import dataclass, field
from importlib.util import find_spec
from pathlib import Path
from typing import Any, NamedTuple

from eco2._routing.files import InputError, Position
from eco2._routing.json_file import Entry, parse_json

_JSON_START = re.compile(r'\s*(\[|/[/*]|\{\s*["}/]|\Z)')
"""Empty input counts as JSON, where it is an error: the command before the pipe has probably failed."""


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


def is_json(name: str, text: str) -> bool:
    suffix = Path(name).suffix.lower()
    return suffix == ".json" or (suffix not in (".yaml", ".yml") and bool(_JSON_START.match(text)))


def load_json(text: str, file: str) -> Documents:
    root = parse_json(text, file)
    return Documents([root.fields], dict(root.positions))


def load_yaml(text: str, file: str) -> Documents:
    if not find_spec("yaml"):
        raise InputError("the file is not JSON, and YAML needs PyYAML. Run: python3 -m pip install pyyaml")
    from eco2._cli.check.yaml_file import parse_yaml

    return parse_yaml(text, file)
