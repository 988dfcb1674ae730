"""Checks one vhost of a definitions file: its routes, and the entries that RabbitMQ's import would misread."""

import glob
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TypeVar

from .causes import Cause
from .definitions_file import FIELDS, RESERVED, VhostContents
from .findings import list_problems
from .objects import Binding, Declared, Destination, Policy, Problem, Problems
from .refusals import DECLARED_ELSEWHERE, format_suggestion
from .series import NEWEST, Series, find_behaviour, format_series
from .settings import CLASSIC, SETTINGS, find_intended
from .typos import confirm_typos
from .vhost import BUILT_IN, VhostModel

_Named = TypeVar("_Named", bound=Destination | Policy)
_PERMIT_AND_ACCEPT = "Stop using the feature, or permit it and accept this finding"
"""A definitions file does not show what rabbitmq.conf permits."""
_OMITTED = {
    Cause.MISSING_QUEUE: "it is an exclusive queue, which exports omit, and nobody imports this file",
    Cause.MISSING_EXCHANGE: "it is an internal exchange, which exports omit. Add it to the file to check its routes",
}


def build_model(contents: VhostContents, series: Series | None = None) -> VhostModel:
    """``series`` defaults to that of the file, or else to the newest."""
    is_only_policies = not (contents.queues or contents.exchanges or contents.bindings)
    undeclared = _list_omitted_names(contents) | contents.shovel_queues
    return VhostModel(
        objects=[
            *_keep_first(contents.exchanges),
            *_keep_first(contents.queues),
            *contents.bindings,
            *{policy.name: policy for policy in contents.policies}.values(),
            *contents.operator_policies,
        ],
        default_queue_type=contents.imported_default_queue_type,
        plugins=None,
        series=series or contents.file.series or NEWEST.series,
        # If an export uses what its own series denies by default, its broker probably permits that.
        permits=dict.fromkeys(find_behaviour(contents.file.series).denied_features),
        external=["*"] if is_only_policies else list(map(glob.escape, undeclared)),
        shovel_sources=contents.shovel_sources,
    )


def find_problems(contents: VhostContents, vhost: VhostModel) -> Problems:
    yield from find_ignored_types(contents, vhost)
    yield from find_misread_entries(contents, vhost)
    for items in (contents.exchanges, contents.queues, contents.policies):
        yield from _find_conflicts(items)
    for problem in explain_missing_names(contents, vhost, list_problems(vhost)):
        needs_acceptance = problem.cause is Cause.DEPRECATED_FEATURE and not problem.doubt
        yield replace(problem, own_fix=_PERMIT_AND_ACCEPT) if needs_acceptance else problem


def find_misread_entries(contents: VhostContents, vhost: VhostModel) -> Problems:
    for section in FIELDS:
        for item in getattr(contents, section):
            yield from _check_unknown_fields(item, FIELDS[section])
    for binding in contents.bindings:
        yield from _check_routing_key(vhost, binding)
        yield from _check_special_source(vhost, binding)


def list_omitted_exchanges(contents: VhostContents) -> set[str]:
    """Returns the exchanges that may be internal. An export omits those, but keeps their bindings."""
    if not contents.file.may_omit_internal_exchanges:
        return set()
    names = {binding.source for binding in contents.bindings}
    names |= {binding.destination for binding in contents.bindings if not binding.to_queue}
    return names - {exchange.name for exchange in contents.exchanges} - BUILT_IN.keys()


def _list_omitted_names(contents: VhostContents) -> set[str]:
    """Also returns the queues that may be exclusive."""
    names = list_omitted_exchanges(contents) if contents.file.has_export_version else set()
    if contents.file.may_omit_exclusive_queues:
        bound = {binding.destination for binding in contents.bindings if binding.to_queue}
        names |= bound - {queue.name for queue in contents.queues}
    return names


def explain_missing_names(contents: VhostContents, vhost: VhostModel, problems: Iterable[Problem]) -> Problems:
    """Separates typos from what an export omits, and skips what the broker declares itself."""
    omitted = _list_omitted_names(contents)
    for problem in confirm_typos(vhost, problems):
        if _is_generated_binding(contents, problem):
            continue
        is_omitted = problem.cause in _OMITTED and problem.root in omitted and problem.doubt == DECLARED_ELSEWHERE
        yield replace(problem, doubt=_OMITTED[problem.cause]) if is_omitted else problem


def _is_generated_binding(contents: VhostContents, problem: Problem) -> bool:
    if problem.cause not in _OMITTED or not isinstance(problem.subject, Binding):
        return False
    if problem.root.startswith(RESERVED):
        return problem.cause is Cause.MISSING_QUEUE
    return problem.root in contents.generated_names


def find_ignored_types(contents: VhostContents, vhost: VhostModel) -> Problems:
    for queue in vhost.queues.values():
        stated = contents.get_stated_type(queue)
        if stated != (imported := vhost.get_type(queue)):
            field = "the field type" if "type" in queue.origin.fields else "a default_queue_type outside metadata"
            text = f"RabbitMQ's import ignores {field}, so {queue.name} becomes a {imported} queue, not a {stated} one"
            yield Problem(Cause.IGNORED_TYPE, queue, text, "the queue exists already", root=f"{field} {stated}")


def _keep_first(items: Iterable[_Named]) -> list[_Named]:
    """The import skips a queue or an exchange that exists already."""
    first: dict[str, _Named] = {}
    return [item for item in items if first.setdefault(item.name, item) is item]


def _find_conflicts(items: Sequence[Destination | Policy]) -> Problems:
    by_name = {item.name: item for item in _keep_first(items)}
    for item in items:
        first = by_name[item.name]
        if vars(replace(item, origin=None)) != vars(replace(first, origin=None)):
            file, line = first.origin.position
            place = f"line {line}" if file == item.origin.position.file else f"{file}:{line}"
            text = f"{place} declares {item.name} differently, and the broker keeps only one"
            yield Problem(Cause.DUPLICATE, item, text)


def _check_unknown_fields(item: Declared, known: set[str]) -> Problems:
    """Reports only likely mistakes, because people also use extra fields as comments."""
    fields = item.origin.fields
    container = "definition" if isinstance(item, Policy) else "arguments"
    for name in sorted(name for name in fields if name not in known and fields[name]):
        text = f"RabbitMQ's import ignores the field {name}"
        intended = "arguments" if name == "args" else find_intended(name, known)
        if intended and intended not in fields:
            doubt = "" if intended == container else f"the default of {intended} is what you want"
            yield Problem(Cause.IGNORED_SETTING, item, text + format_suggestion(intended), doubt)
        elif not intended and name.replace("_", "-").removeprefix("x-") in SETTINGS:
            yield Problem(Cause.IGNORED_SETTING, item, f"{text}, which belongs in {container}")


def _check_special_source(vhost: VhostModel, binding: Binding) -> Problems:
    """Yields the refusals that the policy pack does not know."""
    kind = source.type if (source := vhost.exchanges.get(binding.source)) else ""
    queue = vhost.queues.get(binding.destination) if binding.to_queue else None
    is_replicated = queue is not None and vhost.get_type(queue) != CLASSIC
    if kind == "x-local-random" and (
        binding.origin.fields.get("routing_key") != "" or is_replicated or not binding.to_queue
    ):
        yield Problem(Cause.INVALID_BINDING, binding, f"{binding.source} binds only classic queues, with an empty key")
    highest = vhost.behaviour.max_hash_weight
    if kind == "x-consistent-hash" and highest and binding.key.isdecimal() and float(binding.key) > highest:
        text = f"on {format_series(vhost.behaviour.series)}, its weight can be at most {highest}"
        yield Problem(Cause.INVALID_BINDING, binding, text)


def _check_routing_key(vhost: VhostModel, binding: Binding) -> Problems:
    source = vhost.exchanges.get(binding.source)
    if binding.origin.fields.get("routing_key") is None and source and source.routing_type in ("direct", "topic"):
        text = "it has no routing_key, so it fails RabbitMQ's import, or afterwards matches none of your keys"
        yield Problem(Cause.MISSING_FIELD, binding, text)
