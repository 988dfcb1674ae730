"""Decides which of the operators' objects are applied together, and checks them."""

import os
from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path

from eco2._cli.check.alternatives import combine, connect, find_environments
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
    """Its first file or kustomization."""
    manifests: Sequence[Entry]
    may_have_more: bool = False
    doubt: str = ""
    """The condition under which none of its problems is a mistake."""
    sources: Mapping[int, str] = field(default_factory=dict)
    """What built each object, by the ``id`` of its position. One build can have several copies of an object."""

    @cached_property
    def folder(self) -> str:
        return os.path.dirname(os.path.abspath(self.name))

    @cached_property
    def folders(self) -> set[str]:
        return {self.folder, *(os.path.dirname(os.path.abspath(entry.position.file)) for entry in self.manifests)}

    @cached_property
    def environments(self) -> frozenset[str]:
        files = {self.name, *(entry.position.file for entry in self.manifests)}
        return frozenset().union(*map(find_environments, files))

    @cached_property
    def objects(self) -> dict[tuple[str, str], Entry]:
        return {(_get(entry, "kind"), _get(entry, "metadata.name")): entry for entry in self.manifests}

    @cached_property
    def keys(self) -> set[Hashable]:
        """Overlays of one base have the same positions, even if they rename the objects."""
        return {*self.objects, *(entry.position for entry in self.manifests)}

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
    entries = [Entry("", item.fields, {id(item.fields): Position(*item.position)}) for item in build.items]
    try:
        manifests = list(list_manifests(entries))
    except InputError as error:
        results.errors.append(Failure(source.name, f"in a patched object, {error}"))
        manifests = []
    sources = {}
    for item, entry in zip(build.items, entries, strict=True):
        patches = format_names([f"{file}:{line}" for file, line in item.patches])
        sources[id(entry.position)] = f"{source.name}, patched by {patches}" if patches else source.name
    doubt = "a step of the kustomization that was not applied solves it" if build.may_differ else ""
    return Deployment(source.name, manifests, build.may_have_more, doubt, sources)


def join_deployments(results: Results, deployments: Iterable[Deployment]) -> list[Deployment]:
    """Starts with the deepest folders, so that each environment is whole before it is compared with another."""
    folders: dict[Path, list[Deployment]] = defaultdict(list)
    for deployment in deployments:
        folders[Path(deployment.folder)].append(deployment)
    while folders:
        folder = max(folders, key=lambda folder: len(folder.parts))
        related = connect(folders.pop(folder), lambda member: member.brokers)
        choices = [list(combine(members, _are_alternatives)) for members in related]
        joined = [_join(group) for groups in choices for group in groups]
        if not folders:
            results.notes += [_describe_choices(groups) for groups in choices if len(groups) > 1]
            return joined
        folders[folder.parent if folder.parent != folder else next(iter(folders))] += joined
    return []


def _describe_choices(groups: Sequence[Sequence[Deployment]]) -> str:
    shared = set(groups[0]).intersection(*groups)
    names = [next(member.name for member in group if member not in shared) for group in groups]
    return f"checked {len(groups)} separate environments, which include {format_names(list(dict.fromkeys(names)))}."


def _join(group: Sequence[Deployment]) -> Deployment:
    if len(group) == 1:
        return group[0]
    return Deployment(
        group[0].name,
        [entry for member in group for entry in member.manifests],
        any(member.may_have_more for member in group),
        max(member.doubt for member in group),
        {key: source for member in group for key, source in member.sources.items()},
    )


def _are_alternatives(first: Deployment, second: Deployment) -> bool:
    """One shared name is more likely a copy that someone forgot to rename, which is a mistake."""
    keys = first.keys & second.keys
    if any(isinstance(key, Position) for key in keys):
        return True
    pairs = [(first.objects[key], second.objects[key]) for key in first.objects if key in keys]
    shared = [(one, other) for one, other in pairs if _may_share_namespace(one, other)]
    is_same = [_get(one, "spec.name") == _get(other, "spec.name") for one, other in shared]
    return (
        (len(shared) > 1 and 2 * len(shared) > min(len(first.objects), len(second.objects)))
        or any(one.fields["kind"] == _BROKER for one, _ in shared)
        or (first.folder != second.folder and any(is_same))
    )


def _may_share_namespace(first: Entry, second: Entry) -> bool:
    return len({_get(entry, "metadata.namespace") for entry in (first, second)} - {""}) <= 1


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
        if source := deployment.sources.get(id(problem.subject.origin.position)):
            results.sources[problem] = source
