"""Checks the definitions that one broker loads. They may be in several files, which it loads one after another."""

import glob
import os
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, NamedTuple

from eco2._cli.check.alternatives import Keys
from eco2._cli.check.placeholders import doubt_placeholders
from eco2._cli.check.results import Place, Results, Scope
from eco2._cli.check.signs import SECTIONS, list_mappings
from eco2._routing.causes import Cause
from eco2._routing.definitions_checks import build_model, find_problems
from eco2._routing.definitions_file import FIELDS, DefinitionsFile, VhostContents
from eco2._routing.files import Position
from eco2._routing.json_file import Entry
from eco2._routing.load_checks import LoadCheck
from eco2._routing.objects import Declared, Problem, Problems
from eco2._routing.series import Series
from eco2._routing.unknown_sections import find_unknown_sections

_IDENTITY = ("vhost", "name", "source", "destination", "routing_key")
_ROUTES = ("dead-letter-exchange", "alternate-exchange")


class Name(NamedTuple):
    kind: str
    vhost: str
    name: str


@dataclass(frozen=True, eq=False, repr=False)
class Part:
    """The definitions in one file, or in one value of a file."""

    name: str
    """The file, or the value's key."""
    folder: str
    """The absolute path of the folder or file that contains it."""
    root: Entry
    is_values: bool = False
    """Whether a chart builds the definitions from it."""
    encoding: str = "utf-8"

    @cached_property
    def declared(self) -> set[Name]:
        return {
            Name(kind, _get_vhost(fields), str(fields.get("name")))
            for kind in ("vhost", "user", "exchange", "queue")
            for fields in self.list_section(f"{kind}s")
        }

    @cached_property
    def queues(self) -> set[Name]:
        return {name for name in self.declared if name.kind == "queue"}

    @property
    def keys(self) -> Keys:
        """Identifies its queues, or else its other routing objects."""
        entries = (fields for section in FIELDS for fields in self.list_section(section))
        return {*self.queues} or {tuple(str(fields.get(key)) for key in _IDENTITY) for fields in entries}

    @cached_property
    def needs(self) -> list[tuple[Name, Position, bool]]:
        """Each use of a name that it does not declare, and whether the import fails unless an earlier part does."""
        return [
            (name, self.root.positions[id(fields)], must_exist)
            for section in SECTIONS
            for fields in self.list_section(section)
            for name, must_exist in _list_used_names(section, fields)
            if name not in self.declared
        ]

    def list_section(self, section: str) -> Iterator[dict[str, Any]]:
        return list_mappings(self.root.fields.get(section))


def _get_vhost(fields: dict[str, Any]) -> str:
    return str(fields.get("vhost") or "")


def _list_used_names(section: str, fields: dict[str, Any]) -> Iterator[tuple[Name, bool]]:
    if vhost := _get_vhost(fields):
        yield Name("vhost", "", vhost), True
    if section.endswith("permissions"):
        yield Name("user", "", str(fields.get("user"))), True
    if section == "bindings":
        yield Name("exchange", vhost, str(fields.get("source"))), True
        yield Name(str(fields.get("destination_type", "queue")), vhost, str(fields.get("destination"))), True
    for name in list_route_exchanges(fields):
        yield name, False


def list_route_exchanges(fields: dict[str, Any]) -> Iterator[Name]:
    """Yields the dead-letter or alternate exchange of a queue, an exchange or a policy."""
    for settings in list_mappings([fields.get("arguments"), fields.get("definition")]):
        for key, value in settings.items():
            if key.removeprefix("x-") in _ROUTES:
                yield Name("exchange", _get_vhost(fields), str(value))


@dataclass(frozen=True, eq=False, repr=False)
class Load:
    """The parts that one broker loads, in its order."""

    parts: Sequence[Part]
    is_certain: bool = True
    """False if it is only likely that the broker loads these parts, and in this order."""
    has_unread_files: bool = False
    is_at_boot: bool = False


def validate(root: Entry) -> Entry:
    """Raises ``InputError`` now, while it is known in which file a fault is."""
    for contents in _list_vhosts(DefinitionsFile(root)):
        build_model(contents)
    return root


def _list_vhosts(file: DefinitionsFile) -> list[VhostContents]:
    return [VhostContents(file, name) for name in sorted(file.vhost_names) or [file.original_vhost]]


def check_load(results: Results, load: Load, series: Series | None, external: Collection[str]) -> bool:
    """Returns whether there is a topology. ``external`` has the names that operator objects beside it use."""
    file = DefinitionsFile(_merge(load.parts))
    problems = [problem for part in load.parts for problem in find_unknown_sections(part.root)]
    problems += [*_check_order(load), *_check_loading(load, file, series)]
    vhosts = []
    for contents in _list_vhosts(file):
        vhost = build_model(contents, series)
        if vhost.objects:
            patterns = [*vhost.external, *map(glob.escape, external)]
            vhosts.append(vhost := replace(vhost, external=patterns, has_unread_objects=load.has_unread_files))
            results.vhosts.append((contents.name, vhost))
            scope = Scope(file, contents.name)
            problems += [replace(problem, scope=scope) for problem in find_problems(contents, vhost)]
    for problem in doubt_placeholders(problems, vhosts):
        if load.parts[0].is_values and problem.cause is Cause.MISSING_FIELD:
            problem = replace(problem, doubt=problem.doubt or "the chart adds it")
        results.problems.append(problem)
    return bool(vhosts)


def _check_loading(load: Load, file: DefinitionsFile, series: Series | None) -> Problems:
    """A chart adds its own vhost and user."""
    check = LoadCheck(file, series)
    faults = [problem for part in load.parts for problem in check.find_faults(part.root, part.encoding)]
    owners = () if load.parts[0].is_values else check.find_missing_owners(is_at_boot=load.is_at_boot)
    missing = [*check.find_missing_features(), *owners]
    if load.has_unread_files:
        missing = [replace(problem, doubt=problem.doubt or "an unreadable file solves it") for problem in missing]
    for problem in (*faults, *missing):
        yield replace(problem, scope=Scope(file, str(problem.scope)) if problem.scope else file)


def _merge(parts: Sequence[Part]) -> Entry:
    """Joins the sections. Any other field comes from the first part that has it."""
    if len(parts) == 1:
        return parts[0].root
    fields = {key: value for part in reversed(parts) for key, value in part.root.fields.items()}
    for section in fields.keys() & SECTIONS:
        fields[section] = [entry for part in parts for entry in part.list_section(section)]
    positions = {key: position for part in parts for key, position in part.root.positions.items()}
    return Entry("", fields, positions | {id(fields): parts[0].root.position})


def _check_order(load: Load) -> Problems:
    first = {name: index for index, part in reversed(list(enumerate(load.parts))) for name in part.declared}
    doubt = "" if load.is_certain else "the files are renamed on their way to the broker, or imported in another order"
    for index, part in enumerate(load.parts):
        looks_complete = not load.is_certain and part.queues and any(part.list_section("vhosts"))
        for name, position, must_exist in part.needs:
            if name not in first:
                continue
            subject = Declared(origin=Place(position, f"use of {name.kind} {name.name}"))
            other = os.path.basename(load.parts[first[name]].name)
            if looks_complete and name.kind in ("queue", "exchange"):
                text = f"this file looks complete, but only {other} declares {name.name}"
                cause = Cause.MISSING_QUEUE if name.kind == "queue" else Cause.MISSING_EXCHANGE
                yield Problem(cause, subject, text, "one broker loads both", root=name.name, scope=part)
            elif must_exist and first[name] > index:
                text = f"the broker loads files in the order of their names, and fails here, before it reaches {other}"
                yield Problem(Cause.LOAD_ORDER, subject, text, doubt, root=doubt, target=name.name, scope=load)
