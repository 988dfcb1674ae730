"""Runs every check on a vhost, and reports each cause once."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from .causes import Cause
from .ignored import find_ignored
from .loops import find_loops
from .losses import find_losses
from .objects import Declared, Problem, Problems, format_names
from .refusals import find_missing_ends, find_refusals
from .traffic import Traffic
from .unrouted import omit_unrouted
from .vhost import VhostModel

UNREAD = "an object that could not be checked solves it"


@dataclass(frozen=True)
class Finding:
    """The problems that have one cause. The first one serves as the example."""

    problems: Sequence[Problem]

    @property
    def cause(self) -> Cause:
        return self.problems[0].cause

    @property
    def subject(self) -> Declared:
        return self.problems[0].subject

    @property
    def doubt(self) -> str:
        return self.problems[0].doubt

    @property
    def fix(self) -> str:
        return self.problems[0].fix

    @property
    def is_certain(self) -> bool:
        return not self.doubt

    @property
    def text(self) -> str:
        example = self.problems[0].text
        _, *others = dict.fromkeys(problem.name for problem in self.problems)
        return f"{example}. The same applies to {format_names(others)}" if others else example


def list_problems(vhost: VhostModel) -> list[Problem]:
    vhost = omit_unrouted(vhost)
    traffic = Traffic(vhost)
    compared = (*find_missing_ends(vhost), *find_ignored(traffic), *find_losses(traffic), *find_loops(traffic))
    return [*find_refusals(vhost), *doubt_if_incomplete(vhost, compared)]


def doubt_if_incomplete(vhost: VhostModel, problems: Iterable[Problem]) -> Problems:
    """A check that compares objects proves nothing if some of them are missing."""
    for problem in problems:
        yield problem if vhost.is_complete or problem.doubt else replace(problem, doubt=UNREAD)


def group_problems(problems: Iterable[Problem]) -> list[Finding]:
    """Returns one finding for each cause, with the certain ones first."""
    groups = defaultdict(list)
    for problem in dict.fromkeys(problems):
        groups[problem.group].append(problem)
    return sorted(map(Finding, groups.values()), key=lambda finding: not finding.is_certain)
