"""Selects the problems for which a component refuses an update. The policy pack also reports the doubtful ones."""

from collections.abc import Callable, Iterable
from dataclasses import replace

from .acceptance import Acceptances, identify
from .causes import Cause
from .findings import UNREAD, Finding, group_problems, list_problems
from .objects import Problem, describe_subject
from .refusals import DECLARED_ELSEWHERE
from .typos import confirm_typos
from .vhost import VhostModel

_OF_ONE_DECLARATION = (Cause.IGNORED_ARGUMENT, Cause.IGNORED_CONDITION)
"""No other object can solve these, so they are certain even if the model is incomplete."""
_SOLVED_BY_A_COPY = (Cause.EXPIRY_CYCLE, Cause.TEMPORARY_QUEUE)
"""A further binding can solve these, because it can lead to a queue that keeps the messages."""
_REFUSED = (
    *(Cause.INVALID_NAME, Cause.INVALID_QUEUE, Cause.INVALID_EXCHANGE, Cause.INVALID_ARGUMENT, Cause.INVALID_BINDING),
    *(Cause.INVALID_POLICY, Cause.DEPRECATED_FEATURE, Cause.QUEUE_MIRRORING, Cause.MISSING_PLUGIN),
)
"""The broker refuses these, so an update that accepts one fails later."""
_SOLVED_ELSEWHERE = {
    Cause.MISSING_EXCHANGE: "If another stack or a client declares it, accept the finding.",
    Cause.MISSING_QUEUE: "If another stack or a client declares it, accept the finding.",
    Cause.NO_ROUTE: "If another stack or a client adds the binding, accept the finding.",
}


def list_mistakes(vhost: VhostModel, lists_exchanges: Callable[[Problem], bool]) -> list[Problem]:
    """``lists_exchanges`` tells whether a problem's subject must list the exchanges of others as existing."""
    problems = (
        require_existing_flag(problem) if vhost.is_complete and lists_exchanges(problem) else problem
        for problem in list_problems(vhost)
    )
    may_be_copied = any(
        settings.get(key) in vhost.bound_elsewhere
        for settings in vhost.settings.values()
        for key in ("dead-letter-exchange", "alternate-exchange")
    )
    mistakes = [
        problem
        for problem in problems
        if not problem.doubt or (problem.doubt == UNREAD and problem.cause in _OF_ONE_DECLARATION)
        if not (may_be_copied and problem.cause in _SOLVED_BY_A_COPY)
    ]
    return list(confirm_typos(vhost, mistakes)) if mistakes else []


def require_existing_flag(problem: Problem) -> Problem:
    """A ``Vhost`` lists the exchanges of others, so any other unknown name is a mistake, even in a shared vhost."""
    if problem.cause is Cause.MISSING_EXCHANGE and problem.doubt == DECLARED_ELSEWHERE:
        return replace(problem, doubt="")
    return problem


def describe_mistakes(place: str, problems: Iterable[Problem], accepted: Acceptances, *, is_file: bool) -> str:
    """Returns an error message with each mistake, its fix, and the argument that accepts those that can be deployed."""
    findings = group_problems(problems)
    count = "a routing mistake" if len(findings) == 1 else f"{len(findings)} routing mistakes"
    lines = [f"{place} has {count}:", *(_describe_finding(finding, accepted, is_file) for finding in findings)]
    if deployable := [finding for finding in findings if finding.cause not in _REFUSED]:
        aim = "deploy this anyway" if deployable == findings else "keep the mistakes that the broker does not refuse"
        lines.append(f"To {aim}, pass {_format_accept(deployable, accepted)}.")
    return "\n".join(lines)


def describe_literal_route(place: str, finding: Finding, accepted: Acceptances) -> str:
    """Returns a warning about a binding that is more often a mistake than meant literally."""
    return (
        f"{place}, {describe_subject(finding.subject)}: {finding.text}. {finding.fix}. "
        f"If {finding.doubt}, pass {_format_accept([finding], accepted)}."
    )


def _describe_finding(finding: Finding, accepted: Acceptances, is_file: bool) -> str:
    first = finding.problems[0]
    hint = _SOLVED_ELSEWHERE.get(finding.cause, "")
    if finding.cause is Cause.MISSING_EXCHANGE and not is_file:
        hint = f"If another stack or a client declares it, add Exchange(name={first.root!r}, existing=True)."
    elif finding.cause is Cause.INVALID_ARGUMENT and first.depends_on_broker:
        hint = f"To keep a queue that an earlier release has created, pass {_format_accept([finding], accepted)}."
    return f"  {describe_subject(finding.subject)}: {finding.text}.\n  Fix: {finding.fix}. {hint}".rstrip()


def _format_accept(findings: Iterable[Finding], accepted: Acceptances) -> str:
    names = (identify(problem) for finding in findings for problem in finding.problems)
    return f"accept={list(dict.fromkeys([*accepted.entries, *names]))}"
