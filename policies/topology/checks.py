"""Runs the routing model's checks on a stack. The rules and the report of a pull request share them."""

from collections.abc import Callable, Collection, Iterable
from dataclasses import replace

from eco2._routing import ignored, loops, losses, refusals
from eco2._routing.causes import Cause
from eco2._routing.findings import Finding, doubt_if_incomplete
from eco2._routing.mistakes import require_existing_flag
from eco2._routing.objects import Problem, Problems
from eco2._routing.series import NEWEST, format_series, is_newer_than_model
from eco2._routing.traffic import Traffic

from ..resources import Resource, Stack
from ..workloads import CLUSTER
from . import operators
from .vhosts import DeclaredVhost, read_series, read_topologies

_Topologies = Collection[DeclaredVhost] | None
"""Replaces the stack's own vhosts, for example to check them with another series."""


def find_problems(stack: Stack, topologies: Collection[DeclaredVhost]) -> Problems:
    for check in (find_refusals, find_duplicates, find_ignored, find_losses, find_loops):
        yield from check(stack, topologies)


def find_refusals(stack: Stack, topologies: _Topologies = None) -> Problems:
    for broker in stack.resources_of_kind(CLUSTER):
        yield from operators.check_plugin_names(broker)
        yield from _check_series(broker)
    yield from _check_each(stack, topologies, lambda topology: operators.check_resources(stack, topology))
    yield from _check_each(stack, topologies, lambda topology: refusals.find_refusals(topology.vhost))
    yield from _check_traffic(stack, topologies, lambda traffic: refusals.find_missing_ends(traffic.vhost))


def find_duplicates(stack: Stack, topologies: _Topologies = None) -> Problems:
    return _check_each(stack, topologies, operators.find_duplicates)


def find_ignored(stack: Stack, topologies: _Topologies = None) -> Problems:
    yield from _check_each(stack, topologies, operators.find_overridden_types)
    yield from _check_traffic(stack, topologies, ignored.find_ignored)


def find_losses(stack: Stack, topologies: _Topologies = None) -> Problems:
    yield from _check_each(stack, topologies, _find_unread)
    yield from _check_traffic(stack, topologies, lambda traffic: map(_apply_vhost_rule, losses.find_losses(traffic)))


def find_loops(stack: Stack, topologies: _Topologies = None) -> Problems:
    return _check_traffic(stack, topologies, loops.find_loops)


def format_finding(finding: Finding) -> str:
    fix = finding.fix
    if finding.is_certain:
        return f"{finding.text}. {fix}"
    return f"{finding.text}. Undecided: this is fine if {finding.doubt}. Otherwise, {fix[0].lower()}{fix[1:]}"


def _check_series(broker: Resource) -> Problems:
    if (series := read_series(broker)) and is_newer_than_model(series):
        text = f"the routing model does not know {format_series(series)}, and assumes {format_series(NEWEST.series)}"
        doubt = "the release notes remove nothing that the topology uses"
        yield replace(operators.make_problem(broker, text, doubt, Cause.NOT_CHECKED), depends_on_broker=True)


def _find_unread(topology: DeclaredVhost) -> Problems:
    for resource in topology.unread:
        text = "its routes were not checked, because a value is unknown, secret or of the wrong type"
        yield operators.make_problem(resource, text, losses.CHECKED_BY_HAND, Cause.NOT_CHECKED)


def _apply_vhost_rule(problem: Problem) -> Problem:
    return require_existing_flag(problem) if problem.subject.origin.is_in_vhost_component else problem


def _check_traffic(stack: Stack, topologies: _Topologies, check: Callable[[Traffic], Iterable[Problem]]) -> Problems:
    return _check_each(stack, topologies, lambda topology: doubt_if_incomplete(topology.vhost, check(topology.traffic)))


def _check_each(stack: Stack, topologies: _Topologies, check: Callable[[DeclaredVhost], Problems]) -> Problems:
    for topology in topologies or read_topologies(stack).values():
        for problem in check(topology):
            yield replace(problem, scope=topology.location)
