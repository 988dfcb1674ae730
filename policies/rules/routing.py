"""Rules for every RabbitMQ topology. They report what the broker would do, whatever the names are."""

from collections.abc import Iterable

from eco2._routing.acceptance import Acceptances
from eco2._routing.causes import Cause
from eco2._routing.findings import group_problems
from eco2._routing.objects import Problem

from ..resources import Resource, Stack, Violation
from ..rule import EXEMPT, Violations, rule
from ..topology import checks
from ..topology.provider import ProviderResource
from ..topology.vhosts import read_topologies


def _to_violations(stack: Stack, problems: Iterable[Problem], exempt: dict[str, str]) -> Violations:
    """Applies the exemptions before it groups the problems, so that an exempt resource hides no other."""
    accepted: dict[object, Acceptances] = {place: found.accepted for place, found in read_topologies(stack).items()}
    reported = (problem for problem in problems if _is_reported(problem, exempt, accepted.get(problem.scope)))
    for finding in group_problems(reported):
        text = checks.format_finding(finding)
        yield Violation(finding.subject.origin, "", None, "", text=text, is_notice=not finding.is_certain)


def _is_reported(problem: Problem, exempt: dict[str, str], accepted: Acceptances | None) -> bool:
    if accepted and accepted.covers(problem):
        return False
    resource: Resource = problem.subject.origin
    if problem.cause is Cause.TRANSIENT_QUEUE and not isinstance(resource, ProviderResource):
        # The rule require-quorum-queues reports it.
        return False
    return resource.is_declared and not any(map(resource.has_title, exempt))


@rule(remedy="Correct it, or the object never becomes ready", exempt=EXEMPT)
def require_valid_topology(stack: Stack, exempt: dict[str, str]) -> Violations:
    """RabbitMQ and its operators accept every plugin, queue, exchange, binding and policy."""
    return _to_violations(stack, checks.find_refusals(stack), exempt)


@rule(remedy="Declare it once, or give each its own spec.name", exempt=EXEMPT)
def forbid_duplicate_declarations(stack: Stack, exempt: dict[str, str]) -> Violations:
    """Only one resource declares each vhost, queue, exchange and policy of a broker."""
    return _to_violations(stack, checks.find_duplicates(stack), exempt)


@rule(remedy="Correct or remove the setting", exempt=EXEMPT)
def forbid_ignored_settings(stack: Stack, exempt: dict[str, str]) -> Violations:
    """The broker applies every policy, argument and wildcard that it accepts."""
    return _to_violations(stack, checks.find_ignored(stack), exempt)


@rule(remedy="Route these messages to a queue that keeps them", exempt=EXEMPT)
def forbid_message_loss(stack: Stack, exempt: dict[str, str]) -> Violations:
    """Dead-letter and alternate exchanges lead to queues, which the broker does not delete."""
    return _to_violations(stack, checks.find_losses(stack), exempt)


@rule(remedy="End the route in a queue without a dead-letter exchange", exempt=EXEMPT)
def forbid_message_loops(stack: Stack, exempt: dict[str, str]) -> Violations:
    """A dead letter returns only to its own queue, and only after a rejection and a delay."""
    return _to_violations(stack, checks.find_loops(stack), exempt)
