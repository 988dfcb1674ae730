"""What the checks of all files collect."""

from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import NamedTuple

from eco2._routing.causes import Cause
from eco2._routing.files import Position
from eco2._routing.objects import Declared, Problem
from eco2._routing.vhost import VhostModel

STANDARD_INPUT = "<stdin>"
NO_TOPOLOGY = "found no exchange, queue, binding or policy"


class TooMuchInput(Exception):
    """Stops the whole command, unlike a fault in one file."""


class Scope(NamedTuple):
    """Keeps the problems of different files, brokers and vhosts apart."""

    source: Hashable
    vhost: str


class Place(NamedTuple):
    """The origin of a subject that is not an object of the model."""

    position: Position
    title: str


class Failure(NamedTuple):
    """Why an input was not checked. The file is empty if the failure concerns the whole command."""

    file: str
    message: str

    def __str__(self) -> str:
        return f"{self.file}: {self.message}" if self.file else self.message


@dataclass
class Results:
    vhosts: list[tuple[str, VhostModel]] = field(default_factory=list)
    """The name and the model of each vhost."""
    problems: list[Problem] = field(default_factory=list)
    """The origin of each subject has a ``position``."""
    sources: dict[Problem | Position, str] = field(default_factory=dict)
    """The kustomization that built a problem's subject, or the Helm template that produced a line."""
    notes: list[str] = field(default_factory=list)
    errors: list[Failure] = field(default_factory=list)
    skipped: dict[str, str] = field(default_factory=dict)
    """Maps each file or folder that adds nothing to the check to the reason, which its name completes."""


def report_unread(position: Position, title: str, reason: str) -> Problem:
    """Returns an advisory for something that may hold a topology. Users accept it by the file's name."""
    subject = Declared(origin=Place(position, title))
    doubt = "it has no topology, or you also check its final form"
    return Problem(Cause.NOT_READ, subject, reason, doubt, target=position.file, scope=title)
