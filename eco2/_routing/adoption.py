"""Finds the problems of a definitions file that the policy pack cannot see after ``Vhost.from_definitions``."""

from dataclasses import replace

from .definitions_checks import build_model, explain_missing_names, find_ignored_types
from .definitions_file import VhostContents
from .files import InputError
from .findings import Finding, group_problems, list_problems
from .objects import Problems, format_names
from .refusals import find_missing_ends
from .unknown_sections import find_unknown_sections
from .vhost import VhostModel

MISTAKE_HINT = "Run `eco2 check` on the file."
"""Ends the warning about a certain mistake. The report of a pull request repeats such warnings."""


def list_adoption_warnings(contents: VhostContents) -> list[str]:
    try:
        vhost = build_model(contents)
    except InputError as error:
        # The component does not declare runtime parameters, so a malformed one must not stop it.
        return [f"{error} The file was not checked for mistakes."]
    hidden = [*find_missing_ends(vhost), *_follow_internal_exchanges(contents, vhost)]
    findings = group_problems(explain_missing_names(contents, vhost, hidden))
    warnings = [f"{_describe(finding)} {MISTAKE_HINT}" for finding in findings if finding.is_certain]
    sections = find_unknown_sections(contents.file.root)
    warnings += [f"{problem.text}. {MISTAKE_HINT}" for problem in sections if not problem.doubt]
    for finding in group_problems(find_ignored_types(contents, vhost)):
        warnings.append(f"{_describe(finding)} The component declares the stated type, which a broker may not have.")
    if temporary := [queue.name for queue in vhost.queues.values() if queue.auto_delete]:
        warnings.append(
            f"The operator recreates the auto-delete queues {format_names(temporary)} after their consumers have gone, "
            "and they then collect messages. Remove them and their bindings from the file before you adopt it."
        )
    bindings = (binding for of_exchange in vhost.bindings.values() for binding in of_exchange)
    if sources := {binding.source for binding in bindings if int in map(type, binding.arguments.values())}:
        warnings.append(
            f"Bindings of {format_names(sorted(sources))} have integer arguments. If a client has created such a "
            "binding, the operator may add a copy, and later removes only one. See docs/reference/limits.md#vhost."
        )
    return warnings


def _follow_internal_exchanges(contents: VhostContents, vhost: VhostModel) -> Problems:
    """Yields the problems that vanish without the internal exchanges, which the operator cannot declare."""
    if internal := {vhost.exchanges[name] for name in contents.internal_exchanges}:
        declarable = [item for item in vhost.objects if item not in internal]
        visible = set(list_problems(replace(vhost, objects=declarable, existing=contents.internal_exchanges)))
        yield from (problem for problem in list_problems(vhost) if problem not in visible)


def _describe(finding: Finding) -> str:
    return f"{finding.subject.origin.place}: {finding.text}. {finding.fix}."
