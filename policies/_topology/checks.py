"""Runs the routing model's checks on a stack. The rules and the report of a pull request share them."""

from collections.abc import Callable
from dataclasses import replace

from eco2._routing import ignored, loops, losses, refusals
from eco2._routing.objects import Declared, Problem, Problems
from eco2._routing.series import NEWEST, format_series, is_newer_than_model
from eco2._routing.traffic import Traffic

from ..resources import Resource, Stack
from ..workloads import CLUSTER
from . import operators
from .vhosts import read_series, read_topologies

_UNREAD = "the values that could not be read prevent it"


def find_refusals(stack: Stack) -> Problems:
    for broker in stack.resources_of_kind(CLUSTER):
        yield from operators.check_plugin_names(broker)
        yield from _check_series(broker)
    for topology in read_topologies(stack).values():
        yield from operators.check_resources(stack, topology)
        yield from refusals.find_refusals(topology.vhost)
    yield from _check_vhosts(stack, lambda traffic: refusals.find_missing_ends(traffic.vhost))


def find_duplicates(stack: Stack) -> Problems:
    for topology in read_topologies(stack).values():
        yield from operators.find_duplicates(topology)


def find_ignored(stack: Stack) -> Problems:
    for topology in read_topologies(stack).values():
        yield from operators.find_overridden_types(topology)
    yield from _check_vhosts(stack, ignored.find_ignored)


def find_losses(stack: Stack) -> Problems:
    for topology in read_topologies(stack).values():
        for resource in topology.unread:
            text = "its routes were not checked, because a value is unknown, secret or in an unsupported syntax"
            yield Problem(Declared(origin=resource), text, "you have checked them yourself")
    yield from _check_vhosts(stack, losses.find_losses)


def find_loops(stack: Stack) -> Problems:
    return _check_vhosts(stack, loops.find_loops)


def format_problem(problem: Problem) -> str:
    return f"{problem.text}. Undecided: this is fine if {problem.doubt}" if problem.doubt else problem.text


def _check_series(broker: Resource) -> Problems:
    if (series := read_series(broker)) and is_newer_than_model(series):
        text = f"the routing model does not know {format_series(series)}, and assumes {format_series(NEWEST.series)}"
        doubt = "the release notes remove nothing that the topology uses"
        yield Problem(Declared(origin=broker), text, doubt, depends_on_broker=True)


def _check_vhosts(stack: Stack, check: Callable[[Traffic], Problems]) -> Problems:
    """Runs a check that compares objects, and therefore proves nothing if some of them are missing."""
    for topology in read_topologies(stack).values():
        for problem in dict.fromkeys(check(topology.traffic)):
            yield problem if topology.is_complete else replace(problem, doubt=problem.doubt or _UNREAD)
