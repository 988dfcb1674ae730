"""Turns the results into a report, which every output format prints."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from eco2._cli.check.results import NO_TOPOLOGY, Results, Scope
from eco2._routing.acceptance import Acceptances, identify
from eco2._routing.findings import Finding, group_problems
from eco2._routing.objects import Binding, Exchange, Policy, Problem, Queue, describe_subject, format_names
from eco2._routing.series import NEWEST, Series, find_behaviour, format_series, is_modelled

MISTAKE = "mistake"
ADVISORY = "advisory"


@dataclass(frozen=True)
class Record:
    """A finding as it is printed. The JSON output has the same fields, so never rename one."""

    file: str
    line: int
    level: str
    id: str
    cause: str
    subject: str
    vhost: str | None
    problem: str
    fine_if: str | None
    fix: str
    sources: tuple[str, ...] = field(compare=False)


@dataclass(frozen=True)
class Report:
    results: Results
    accepted: Acceptances
    has_chosen_series: bool = False

    @cached_property
    def records(self) -> list[Record]:
        return self._list_records(problem for problem in self.results.problems if not self.accepted.covers(problem))

    @cached_property
    def totals(self) -> dict[str, int]:
        mistakes = sum(record.level == MISTAKE for record in self.records)
        accepted = self._list_records(filter(self.accepted.covers, self.results.problems))
        return {"mistakes": mistakes, "advisories": len(self.records) - mistakes, "accepted": len(accepted)}

    @cached_property
    def checked(self) -> dict[str, int]:
        kinds = {"exchanges": Exchange, "queues": Queue, "bindings": Binding, "policies": Policy}
        vhosts = [vhost for _, vhost in self.results.vhosts]
        counts = {name: sum(len(vhost.list_objects(kind)) for vhost in vhosts) for name, kind in kinds.items()}
        return counts | {"vhosts": len(vhosts)}

    @cached_property
    def series(self) -> list[Series]:
        return sorted({vhost.series[:2] for _, vhost in self.results.vhosts if vhost.series})

    @cached_property
    def notes(self) -> list[str]:
        notes = [*self._explain_series(), *dict.fromkeys(self.results.notes), *self._explain_skipped()]
        unused = self.accepted.list_unused(self.results.problems) if self.results.vhosts else []
        return notes + [f"{text} is accepted, but was not found." for text in unused]

    def _explain_series(self) -> Iterator[str]:
        for series in self.series:
            if not is_modelled(series):
                closest = format_series(find_behaviour(series).series)
                yield f"the rules for {format_series(series)} are untested, and mostly those of {closest}."
        if not self.has_chosen_series and any(not is_modelled(old) and old < NEWEST.series for old in self.series):
            option = "--rabbitmq {}.{}".format(*NEWEST.series)
            yield f"the files name that series. If your broker is newer, pass an option such as {option}."

    def _explain_skipped(self) -> Iterator[str]:
        names = defaultdict(list)
        for name, reason in self.results.skipped.items():
            names[reason].append(name)
        if not self.results.vhosts:
            names.pop(f"{NO_TOPOLOGY} in", None)
        return (f"{reason} {format_names(files)}." for reason, files in names.items())

    def _list_records(self, problems: Iterable[Problem]) -> list[Record]:
        """Lists a finding once, even if several environments share its file."""
        sources: dict[Record, list[str]] = defaultdict(list)
        for finding in group_problems(problems):
            record = _make_record(finding, self.results)
            sources[record] += record.sources
        records = (replace(record, sources=tuple(dict.fromkeys(found))) for record, found in sources.items())
        return sorted(records, key=lambda record: (record.level != MISTAKE, record.file, record.line))

    def describe(self, record: Record) -> Sequence[str]:
        """Returns the headline and the details of a finding."""
        vhost = f" in vhost {record.vhost}" if record.vhost is not None and self._has_several_vhosts else ""
        return [
            f"{record.file}:{record.line}: {record.level}: {record.subject}{vhost} [{record.id}]",
            *(f"  From: {source}." for source in record.sources),
            f"  Problem: {record.problem}.",
            *([f"  Fine if: {record.fine_if}."] if record.fine_if else []),
            f"  Fix: {record.fix}.",
        ]

    @cached_property
    def _has_several_vhosts(self) -> bool:
        return len({name for name, _ in self.results.vhosts}) > 1

    def summarize(self) -> Iterator[str]:
        """Yields nothing if nothing was checked, which must not look like a clean result."""
        if not self.results.vhosts:
            return
        *others, last, vhosts = (_count(number, noun) for noun, number in self.checked.items())
        series = " and ".join(map(format_series, self.series))
        yield f"Checked {', '.join(others)} and {last} in {vhosts}, for {series}."
        found = " and ".join(_count(self.totals[noun], noun) for noun in ("mistakes", "advisories"))
        accepted = f", besides {self.totals['accepted']} accepted" if self.totals["accepted"] else ""
        yield f"Found {found}{accepted}."


def _make_record(finding: Finding, results: Results) -> Record:
    first = finding.problems[0]
    file, line = position = finding.subject.origin.position
    source = results.sources.get(first) or results.sources.get(position)
    return Record(
        file=file,
        line=line,
        level=MISTAKE if finding.is_certain else ADVISORY,
        id=identify(first),
        cause=finding.cause.id,
        subject=describe_subject(finding.subject),
        vhost=first.scope.vhost if isinstance(first.scope, Scope) else None,
        problem=finding.text,
        fine_if=finding.doubt or None,
        fix=finding.fix,
        sources=(source,) if source else (),
    )


def _count(number: int, plural: str) -> str:
    singular = f"{plural[:-3]}y" if plural.endswith("ies") else plural[:-1]
    return f"{number} {singular if number == 1 else plural}"
