"""Decides which of the operators' objects are applied together, and checks them."""

import os
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from eco2._cli.check.alternatives import are_different_environments, combine, connect, count_if_most, find_environments
from eco2._cli.check.contents import Contents
from eco2._cli.check.kustomize import Build, Kustomization
from eco2._cli.check.manifests import check_manifests, list_manifests
from eco2._cli.check.placeholders import doubt_placeholders
from eco2._cli.check.results import Failure, Results, Scope
from eco2._routing.files import InputError, Position
from eco2._routing.json_file import Entry
from eco2._routing.objects import format_names
from eco2._routing.series import Series
from policies._topology.specs import REFERENCE
from policies.resources import get_value_at_path

_BROKER = "RabbitmqCluster"


@dataclass(frozen=True, eq=False, repr=False)
class Deployment:
    name: str
    """Its file, its folder or its kustomization."""
    manifests: Sequence[Entry]
    may_have_more: bool = False
    doubt: str = ""
    """The condition under which none of its problems is a mistake."""
    sources: Mapping[Position, str] = field(default_factory=dict)

    @cached_property
    def folder(self) -> str:
        return os.path.dirname(os.path.abspath(self.name))

    @cached_property
    def folders(self) -> set[str]:
        return {self.folder, *(os.path.dirname(os.path.abspath(entry.position.file)) for entry in self.manifests)}

    @cached_property
    def environments(self) -> frozenset[str]:
        return frozenset().union(*map(find_environments, {entry.position.file for entry in self.manifests}))

    @cached_property
    def objects(self) -> dict[tuple[str, ...], str]:
        """Maps the identity of each object in Kubernetes to its name in the broker."""
        paths = ("kind", "metadata.namespace", "metadata.name")
        return {tuple(_get(entry, path) for path in paths): _get(entry, "spec.name") for entry in self.manifests}

    @cached_property
    def brokers(self) -> set[str]:
        paths = {True: "metadata.name", False: f"spec.{REFERENCE}.name"}
        return {_get(entry, paths[entry.fields["kind"] == _BROKER]) for entry in self.manifests}

    @property
    def names(self) -> set[str]:
        """The queues and exchanges that it declares or binds."""
        paths = ("spec.name", "spec.source", "spec.destination")
        routing = (entry for entry in self.manifests if entry.fields["kind"] in ("Queue", "Exchange", "Binding"))
        return {_get(entry, path) for entry in routing for path in paths} - {""}


def _get(entry: Entry, path: str) -> str:
    return str(get_value_at_path(entry.fields, path) or "")


def convert_build(results: Results, source: Kustomization, build: Build) -> Deployment:
    results.problems += build.gaps
    entries = [Entry("", item.fields, {id(item.fields): item.position}) for item in build.items]
    try:
        manifests = list(list_manifests(entries))
    except InputError as error:
        results.errors.append(Failure(source.name, f"in a patched object, {error}"))
        manifests = []
    sources = {}
    for item in build.items:
        patches = format_names([f"{file}:{line}" for file, line in item.patches])
        sources[item.position] = f"{source.name}, patched by {patches}" if patches else source.name
    doubt = "a step of the kustomization that was not applied solves it" if build.may_differ else ""
    return Deployment(source.name, manifests, build.may_have_more, doubt, sources)


def group_files(results: Results, files: Iterable[Contents], incomplete: Collection[str]) -> list[Deployment]:
    """Joins first the files of each folder, and then the folders. ``incomplete`` has folders with unreadable files."""
    folders = defaultdict(list)
    for contents in files:
        file = Deployment(contents.name, contents.manifests)
        folders[file.folder].append(replace(file, may_have_more=file.folder in incomplete))
    units = [unit for members in folders.values() for unit in _join_compatible(results, members)]
    related = connect(units, lambda unit: unit.brokers)
    return [deployment for members in related for deployment in _join_compatible(results, members)]


def _join_compatible(results: Results, members: Sequence[Deployment]) -> Iterator[Deployment]:
    groups = list(combine(members, _are_alternatives))
    if len(groups) > 1:
        shared = set(groups[0]).intersection(*groups)
        names = dict.fromkeys(next(member.name for member in group if member not in shared) for group in groups)
        if len(names) > 1:
            results.notes.append(f"checked these as separate environments: {format_names(list(names))}.")
    for group in groups:
        manifests = [entry for member in group for entry in member.manifests]
        yield Deployment(group[0].name, manifests, any(member.may_have_more for member in group))


def _are_alternatives(first: Deployment, second: Deployment) -> bool:
    """One shared name is more likely a copy that someone forgot to rename, which is a mistake."""
    if are_different_environments(first.environments, second.environments):
        return True
    shared = first.objects.keys() & second.objects.keys()
    return bool(shared) and (
        count_if_most(first.objects, second.objects) > 1
        or any(kind == _BROKER for kind, *_ in shared)
        or (first.folder != second.folder and any(first.objects[key] == second.objects[key] for key in shared))
    )


def check_deployment(results: Results, deployment: Deployment, series: Series | None) -> None:
    found = Results()
    check_manifests(found, deployment.manifests, series, may_have_more=deployment.may_have_more)
    results.vhosts += found.vhosts
    for problem in doubt_placeholders(found.problems, [vhost for _, vhost in found.vhosts]):
        scope = (
            problem.scope._replace(source=(deployment, problem.scope))
            if isinstance(problem.scope, Scope)
            else deployment
        )
        problem = replace(problem, scope=scope, doubt=problem.doubt or deployment.doubt)
        results.problems.append(problem)
        if source := deployment.sources.get(problem.subject.origin.position):
            results.sources[problem] = source
