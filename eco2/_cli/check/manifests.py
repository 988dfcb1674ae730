"""Checks the objects of RabbitMQ's operators, as the policy pack checks those of a stack.

A step of a kustomization that was not read turns the mistakes that it may solve into advisories. These are the mistakes
of its own kustomization, and of the objects that use an exchange or a queue which it may change. A chart, a generator
or a remote resource also excuses the overlays of its base. If it is deployed with the RabbitmqCluster or a Vhost, it
may declare names for all apps on that broker. It never excuses a typo.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any
from unicodedata import normalize

from eco2._cli.check.placeholders import doubt_placeholders
from eco2._cli.check.results import Results, Scope
from eco2._routing.causes import Cause
from eco2._routing.files import Position
from eco2._routing.json_file import Entry, check_values, convert_numbers
from eco2._routing.objects import Declared, Problem, Problems, format_names
from eco2._routing.refusals import DECLARED_ELSEWHERE
from eco2._routing.series import NEWEST, Series
from eco2._routing.settings import find_intended
from eco2._routing.typos import confirm_typos
from eco2._routing.vhost import VhostModel
from policies.resources import Properties, Resource, Stack, get_value_at_path
from policies.topology.checks import find_problems
from policies.topology.specs import DEFAULTS, REFERENCE
from policies.topology.vhosts import DeclaredVhost, read_topologies

_GROUP = "rabbitmq.com"
_ROUTING_KINDS = ("Exchange", "Queue", "Binding", "Policy", "OperatorPolicy")
BROKER = "RabbitmqCluster"
OWNERS = (BROKER, "Vhost")
_NAMES = ("spec.name", "spec.source", "spec.destination")
_ROUTES = ("spec.arguments.x-dead-letter-exchange", "spec.definition.dead-letter-exchange")
_REFUSALS = ("invalid-", "duplicate", "deprecated-feature", "queue-mirroring")
"""No further object can solve these causes."""
_MISSING_NAMES = (Cause.MISSING_EXCHANGE, Cause.MISSING_QUEUE)
_LABEL = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_FORMATS = {
    "name": (re.compile(rf"{_LABEL}(\.{_LABEL})*"), 253, "lowercase letters, digits, '-' and '.'"),
    "namespace": (re.compile(_LABEL), 63, "lowercase letters, digits and '-'"),
}
_PLACEHOLDER = re.compile(r"[$<{%]|@@|__.+__|RELEASE-NAME")
"""A tool such as Flux or envsubst still replaces it."""


@dataclass(frozen=True, eq=False, repr=False)
class Manifest:
    """One of the operators' objects, with the changes that kustomizations have made so far."""

    fields: dict[str, Any]
    position: Position
    source: str = ""
    """The kustomization that built it."""
    is_named: bool = False
    """Whether the user has named its file. Such files are likely to belong together."""
    patches: tuple[Position, ...] = ()
    former: tuple["Manifest", ...] = ()
    """Its earlier versions. A patch can select it by any name or namespace that it has had."""
    doubt: str = ""
    """The condition under which its problems, and those of the objects that use it, are no mistakes."""
    may_have_more: bool = False
    """Whether its own kustomization, or a base of it, has a chart or a resource that was not read."""
    is_beside_unread: bool = False
    """Whether its folder or build has an unreadable file with signs of a topology, which any object may need."""

    def get_text(self, *paths: str) -> str:
        """Returns the first value that is set."""
        return str(next(filter(None, (get_value_at_path(self.fields, path) for path in paths)), ""))

    @cached_property
    def broker(self) -> str:
        reference = self.get_text(f"spec.{REFERENCE}.name", f"spec.{REFERENCE}.connectionSecret.name")
        return self.get_text("metadata.name") if self.fields.get("kind") == BROKER else reference

    @cached_property
    def broker_namespace(self) -> str:
        return self.get_text(f"spec.{REFERENCE}.namespace", "metadata.namespace")

    @property
    def names(self) -> set[str]:
        """The queues and exchanges that it declares or binds."""
        paths = _NAMES if self.fields["kind"] in ("Queue", "Exchange", "Binding") else ()
        return set(map(self.get_text, paths)) - {""}

    def list_values(self, key: str) -> list[str]:
        return [version.get_text(f"metadata.{key}") or "default" for version in (self, *self.former)]

    def revalidate(self) -> bool:
        """Returns whether it still belongs to RabbitMQ after its patches. Raises ``InputError`` if it is malformed."""
        return any(list_manifests([Entry("", self.fields, {id(self.fields): self.position})]))

    def change(self, fields: dict[str, Any]) -> "Manifest":
        return replace(self, fields=fields, former=(*self.former, self))


def list_manifests(documents: Iterable[Entry]) -> Iterator[Manifest]:
    """Yields the objects of RabbitMQ's API group, also from the lists that kubectl prints."""
    for document in documents:
        if str(document.fields.get("kind")).endswith("List"):
            yield from list_manifests(document.list_entries("items"))
        elif str(document.fields.get("apiVersion")).startswith(f"{_GROUP}/"):
            # A misspelt kind would hide its object. Any other unknown kind may belong to a newer operator.
            kind = document.get("kind", str)
            if kind not in DEFAULTS and (intended := find_intended(normalize("NFKC", kind), _ROUTING_KINDS)):
                raise document.make_error("kind", f"is {kind!r}, but must be {intended}")
            document.get("metadata", dict, {})
            check_values(document.get("spec", dict, {}), ("spec",))
            yield Manifest(document.fields, document.position)


def check_manifests(results: Results, manifests: Sequence[Manifest], series: Series | None) -> None:
    may_have_more = any(item.is_beside_unread for item in manifests)
    # Helm prints a namespace only where a template has one. If those agree, the other objects go there too.
    namespaces = {item.get_text("metadata.namespace") for item in manifests} - {""}
    namespace = namespaces.pop() if len(namespaces) == 1 else ""
    resources, repeated = _separate_repeated([_Resource(item, namespace) for item in manifests])
    stack = Stack(tuple(resources))
    topologies = {
        location: _FileTopology(location, found.resources, found.broker, may_have_more=may_have_more, series=series)
        for location, found in read_topologies(stack).items()
    }
    # A chart that is deployed with the broker or a vhost may declare names for all apps.
    is_open = any(item.may_have_more for item in manifests if item.fields.get("kind") in OWNERS)
    found = defaultdict(list)
    for problem in (*repeated, *_find_invalid_names(resources), *find_problems(stack, list(topologies.values()))):
        may_be_declared = is_open or problem.subject.origin.manifest.may_have_more
        may_exist = may_be_declared and not problem.doubt and problem.cause in _MISSING_NAMES
        found[problem.scope].append(replace(problem, doubt=DECLARED_ELSEWHERE) if may_exist else problem)
    problems = [replace(problem, scope=stack) for problem in found[None]]
    for location, topology in topologies.items():
        scope = Scope(topology, str(location.vhost))
        if any(resource.kind in _ROUTING_KINDS for resource in topology.resources):
            results.vhosts.append((scope.vhost, topology.vhost))
        problems += [replace(problem, scope=scope) for problem in confirm_typos(topology.vhost, found[location])]
    _add_problems(results, doubt_placeholders(problems, [each.vhost for each in topologies.values()]), manifests)


def _add_problems(results: Results, problems: Problems, manifests: Sequence[Manifest]) -> None:
    """What a build has left out casts no doubt on unrelated objects."""
    doubts = {name: item.doubt for item in manifests if item.doubt for name in item.names}
    for problem in problems:
        item: Manifest = problem.subject.origin.manifest
        doubt = problem.doubt or item.doubt
        if not doubt and not problem.cause.id.startswith(_REFUSALS):
            used = (doubts.get(item.get_text(path), "") for path in (*_NAMES, *_ROUTES))
            # A missing name that has no doubt by now is a typo.
            may_be_solved = item.may_have_more and problem.cause not in _MISSING_NAMES
            doubt = "a resource that was not read solves it" if may_be_solved else max(used)
        results.problems.append(problem := replace(problem, doubt=doubt))
        if item.source:
            patches = format_names([f"{file}:{line}" for file, line in item.patches])
            results.sources[problem] = f"{item.source}, patched by {patches}" if patches else item.source


class _Resource(Resource):
    def __init__(self, manifest: Manifest, namespace: str) -> None:
        self.manifest = manifest
        self.position = manifest.position
        self.folder = None if manifest.is_named else Path(manifest.source or manifest.position.file).parent
        token = f"kubernetes:{_GROUP}/v1beta1:{manifest.fields['kind']}"
        metadata = dict(manifest.fields.get("metadata") or {})
        fields = manifest.fields | {"metadata": metadata | {"namespace": metadata.get("namespace") or namespace}}
        fields["spec"] = convert_numbers(fields.get("spec"))
        urn = f"urn:pulumi:check::check::{token}::{id(manifest)}"
        name = str(metadata.get("name") or metadata.get("generateName") or "unnamed")
        super().__init__(token, name, urn, Properties(lambda: (fields, frozenset())))


def _find_invalid_names(resources: Iterable[Resource]) -> Problems:
    """Finds the metadata that Kubernetes refuses. In a stack, Pulumi does that."""
    for resource in resources:
        if not resource.get("metadata.name") and not resource.get("metadata.generateName"):
            yield _make_problem(Cause.INVALID_RESOURCE, resource, "metadata.name is required")
        for field, (pattern, longest, characters) in _FORMATS.items():
            value = resource.get(f"metadata.{field}", "")
            if not isinstance(value, str):
                yield _make_problem(Cause.INVALID_RESOURCE, resource, f"metadata.{field} must be a string")
            elif value and not _PLACEHOLDER.search(value) and (len(value) > longest or not pattern.fullmatch(value)):
                text = f"metadata.{field} must be up to {longest} {characters}, with a letter or digit at each end"
                doubt = "it is a placeholder that a script replaces" if value.isupper() else ""
                yield _make_problem(Cause.INVALID_RESOURCE, resource, text, doubt)


def _separate_repeated(resources: Iterable[_Resource]) -> tuple[list[_Resource], list[Problem]]:
    """Returns the objects to check, and those that repeat a name. A second version of one queue is not checked."""
    seen: dict[object, _Resource] = {}
    kept, problems = [], []
    for resource in resources:
        first = seen.setdefault(resource.title if resource.get("metadata.name") else resource, resource)
        is_copy = first.get("spec") == resource.get("spec")
        has_same_subject = first.get("spec.name") == resource.get("spec.name")
        if first is not resource:
            text = "an earlier object has the same kind and metadata.name, so Kubernetes keeps only one of them"
            doubt = "you apply them with kubectl, which accepts an exact copy" if is_copy else ""
            if has_same_subject and resource.folder != first.folder:
                doubt = doubt or "their folders are separate environments. Check those one at a time"
            problems.append(_make_problem(Cause.DUPLICATE, resource, text, doubt))
        if first is resource or not (is_copy or (has_same_subject and first.get("spec.name"))):
            kept.append(resource)
    return kept, problems


def _make_problem(cause: Cause, resource: Resource, text: str, doubt: str = "") -> Problem:
    return Problem(cause, Declared(origin=resource), text, doubt, target=resource.name)


@dataclass(frozen=True, eq=False, kw_only=True)
class _FileTopology(DeclaredVhost):
    series: Series | None
    """Overrides the series in the broker's image."""

    @cached_property
    def vhost(self) -> VhostModel:
        declared = super().vhost
        return replace(declared, series=self.series or declared.series or NEWEST.series)
