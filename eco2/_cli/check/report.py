"""Formats the findings, and a count of what was checked."""

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from eco2._cli.check.acceptance import identify
from eco2._routing.findings import Finding
from eco2._routing.objects import Binding, Declared, Destination, Exchange, Policy, Problem, Queue
from eco2._routing.series import find_behaviour, format_series, is_modelled
from eco2._routing.vhost import VhostModel


class Scope(NamedTuple):
    """Keeps the problems of different files, brokers and vhosts apart."""

    source: Hashable
    vhost: str


@dataclass
class Results:
    vhosts: list[tuple[str, VhostModel]] = field(default_factory=list)
    """The name and the model of each vhost."""
    problems: list[Problem] = field(default_factory=list)
    """The origin of each subject has a ``position``."""
    notes: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    """Why parts of the input were not checked."""


def format_report(results: Results, findings: Sequence[Finding], accepted_count: int) -> Iterator[str]:
    shows_vhost = len({name for name, _ in results.vhosts}) > 1
    for finding in sorted(findings, key=lambda finding: (not finding.is_certain, finding.subject.origin.position)):
        yield from _format_finding(finding, shows_vhost=shows_vhost)
    vhosts = [vhost for _, vhost in results.vhosts]
    all_series = sorted({vhost.series for vhost in vhosts if vhost.series})
    for series in all_series:
        if not is_modelled(series):
            closest = format_series(find_behaviour(series).series)
            yield f"Note: the rules for {format_series(series)} are untested, and mostly those of {closest}."
    yield from (f"Note: {note}" for note in results.notes)
    yield f"Checked {_count_objects(vhosts)}, for {' and '.join(map(format_series, all_series))}."
    mistakes = sum(finding.is_certain for finding in findings)
    accepted = f", besides {accepted_count} accepted" if accepted_count else ""
    yield f"Found {_count(mistakes, 'mistake')} and {_count(len(findings) - mistakes, 'advisory')}{accepted}."


def _format_finding(finding: Finding, *, shows_vhost: bool) -> Iterator[str]:
    file, line = finding.subject.origin.position
    scope = finding.problems[0].scope
    level = "mistake" if finding.is_certain else "advisory"
    vhost = f" in vhost {scope.vhost}" if shows_vhost and isinstance(scope, Scope) else ""
    yield f"{file}:{line}: {level}: {_describe_subject(finding.subject)}{vhost} [{identify(finding.problems[0])}]"
    yield f"  Problem: {finding.text}."
    if finding.doubt:
        yield f"  Fine if: {finding.doubt}."
    yield f"  Fix: {finding.fix}."
    yield ""


def _describe_subject(subject: Declared) -> str:
    match subject:
        case Binding():
            return f"binding from {subject.source} to {subject.destination}"
        case Destination() | Policy():
            return f"{type(subject).__name__.lower()} {subject.name}"
    return str(subject.origin.title)


def _count_objects(vhosts: Sequence[VhostModel]) -> str:
    *others, last = (
        _count(sum(len(vhost.list_objects(kind)) for vhost in vhosts), kind.__name__.lower())
        for kind in (Exchange, Queue, Binding, Policy)
    )
    return f"{', '.join(others)} and {last} in {_count(len(vhosts), 'vhost')}"


def _count(number: int, noun: str) -> str:
    plural = f"{noun[:-1]}ies" if noun.endswith("y") else f"{noun}s"
    return f"{number} {noun if number == 1 else plural}"
