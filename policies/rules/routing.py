"""Rules for every RabbitMQ topology. They report what the broker would do, whatever the names are."""

from eco2._routing.objects import Problems

from .._topology import checks
from ..resources import Stack, Violation
from ..rule import Violations, rule


def _to_violations(problems: Problems) -> Violations:
    for problem in problems:
        text = checks.format_problem(problem)
        violation = Violation(problem.subject.origin, "", None, "", text=text, is_notice=bool(problem.doubt))
        yield violation.since_edition(4) if problem.depends_on_broker else violation


@rule(remedy="Correct it, or the object never becomes ready", first_edition=3)
def require_valid_topology(stack: Stack) -> Violations:
    """RabbitMQ and its operators accept every plugin, queue, exchange, binding and policy."""
    return _to_violations(checks.find_refusals(stack))


@rule(remedy="Declare it once, or give each its own spec.name", first_edition=3)
def forbid_duplicate_declarations(stack: Stack) -> Violations:
    """Only one resource declares each vhost, queue, exchange and policy of a broker."""
    return _to_violations(checks.find_duplicates(stack))


@rule(remedy="Correct or remove the setting", first_edition=3)
def forbid_ignored_settings(stack: Stack) -> Violations:
    """The broker applies every policy, argument and wildcard that it accepts."""
    return _to_violations(checks.find_ignored(stack))


@rule(remedy="Route these messages to a queue that keeps them", first_edition=3)
def forbid_message_loss(stack: Stack) -> Violations:
    """Dead-letter and alternate exchanges lead to queues, which the broker does not delete."""
    return _to_violations(checks.find_losses(stack))


@rule(remedy="End the route in a queue without a dead-letter exchange", first_edition=3)
def forbid_message_loops(stack: Stack) -> Violations:
    """A dead letter returns to its queue only after a rejection and a delay."""
    return _to_violations(checks.find_loops(stack))
