"""Checks the objects of RabbitMQ's operators, as the policy pack checks those of a stack."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from unicodedata import normalize

from eco2._cli.check.object_names import find_invalid_names, separate_repeated
from eco2._cli.check.results import Results, Scope
from eco2._routing.json_file import Entry, check_values, convert_numbers
from eco2._routing.series import NEWEST, Series
from eco2._routing.settings import find_intended
from eco2._routing.typos import confirm_typos
from eco2._routing.vhost import VhostModel
from policies._topology.checks import find_problems
from policies._topology.specs import DEFAULTS
from policies._topology.vhosts import DeclaredVhost, read_topologies
from policies.resources import Properties, Resource, Stack

_GROUP = "rabbitmq.com"
_ROUTING_KINDS = ("Exchange", "Queue", "Binding", "Policy", "OperatorPolicy")


def list_manifests(documents: Iterable[Entry]) -> Iterator[Entry]:
    """Yields the objects of RabbitMQ's API group, also from the lists that kubectl prints."""
    for document in documents:
        if str(document.fields.get("kind")).endswith("List"):
            yield from list_manifests(document.list_entries("items"))
        elif str(document.fields.get("apiVersion")).startswith(f"{_GROUP}/"):
            _check_kind(document)
            document.get("metadata", dict, {})
            check_values(document.get("spec", dict, {}), ("spec",))
            yield document


def _check_kind(document: Entry) -> None:
    """A misspelt kind would hide its object. Any other unknown kind may belong to a newer operator."""
    kind = document.get("kind", str)
    if kind not in DEFAULTS and (intended := find_intended(normalize("NFKC", kind), _ROUTING_KINDS)):
        raise document.make_error("kind", f"is {kind!r}, but must be {intended}")


def check_manifests(
    results: Results, manifests: Sequence[Entry], series: Series | None, *, may_have_more: bool
) -> None:
    namespace = _guess_namespace(manifests)
    resources, repeated = separate_repeated(_Manifest(entry, namespace) for entry in manifests)
    results.problems += [*repeated, *find_invalid_names(resources)]
    stack = Stack(tuple(resources))
    topologies = {
        location: _FileTopology(location, found.resources, found.broker, may_have_more=may_have_more, series=series)
        for location, found in read_topologies(stack).items()
    }
    problems = defaultdict(list)
    for problem in find_problems(stack, list(topologies.values())):
        problems[problem.scope].append(problem)
    results.problems += problems[None]
    for location, topology in topologies.items():
        scope = Scope(location, str(location.vhost))
        if any(resource.kind in _ROUTING_KINDS for resource in topology.resources):
            results.vhosts.append((scope.vhost, topology.vhost))
        confirmed = confirm_typos(topology.vhost, problems[location])
        results.problems += [replace(problem, scope=scope) for problem in confirmed]


def _guess_namespace(manifests: Sequence[Entry]) -> str:
    """Helm prints a namespace only where a template has one. If those agree, the other objects go there too."""
    names = {str(name) for entry in manifests if (name := entry.get("metadata", dict, {}).get("namespace"))}
    return names.pop() if len(names) == 1 else ""


class _Manifest(Resource):
    def __init__(self, entry: Entry, namespace: str) -> None:
        self.position = entry.position
        token = f"kubernetes:{_GROUP}/v1beta1:{entry.get('kind', str)}"
        metadata = entry.get("metadata", dict, {})
        fields = entry.fields | {"metadata": metadata | {"namespace": metadata.get("namespace") or namespace}}
        fields["spec"] = convert_numbers(fields.get("spec"))
        urn = f"urn:pulumi:check::check::{token}::{entry.position}{entry.place}"
        name = str(metadata.get("name") or metadata.get("generateName") or "unnamed")
        super().__init__(token, name, urn, Properties(lambda: (fields, frozenset())))


@dataclass(frozen=True, eq=False, kw_only=True)
class _FileTopology(DeclaredVhost):
    series: Series | None
    """Overrides the series in the broker's image."""

    @cached_property
    def vhost(self) -> VhostModel:
        declared = super().vhost
        return replace(declared, series=self.series or declared.series or NEWEST.series)
