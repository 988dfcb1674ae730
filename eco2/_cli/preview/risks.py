"""Sorts the engine's steps and errors into the sections of a report."""

import re
from collections.abc import Iterable, Mapping

from eco2._cli.preview import access, differences
from eco2._cli.preview.differences import Difference
from eco2._cli.preview.report import Report, Section
from eco2._cli.render.plan import UNKNOWN
from eco2._engine.events import Events, Message, Step, format_urn
from infra.library._data import holds_data

_HOOK = re.compile(r'before hook "[^"]+" failed: (.*)', re.DOTALL)
_PROTECTED = re.compile(r"because it is protected|marked for protection")
_CRD = "apiextensions.k8s.io/CustomResourceDefinition"
_RESTARTING_FIELDS: Mapping[str, str] = {
    **dict.fromkeys(("apps/Deployment", "apps/StatefulSet", "apps/DaemonSet"), "template"),
    "rabbitmq.com/RabbitmqCluster": r"(?!replicas|persistence|service|override\.service)",
    "postgresql.cnpg.io/Cluster": "image|resources|affinity|env|priorityClassName|topologySpread|postgresql.parameters",
    "postgresql.cnpg.io/ImageCatalog": "images",
    "monitoring.coreos.com/Prometheus": r"(?!replicas|alerting|\w+Interval|(rule|\w+Monitor)\w*Selector)",
    "monitoring.coreos.com/Alertmanager": "",
    "kafka.strimzi.io/Kafka": "kafka|entityOperator",
    "kafka.strimzi.io/KafkaNodePool": "resources|jvmOptions|template",
}
"""For each kind, a pattern for the fields of ``spec`` whose change makes its controller replace pods."""


def add_failures(report: Report, events: Events) -> None:
    """Adds the errors, refusals and mandatory violations."""
    for violation in events.violations:
        title, *details = violation.text.splitlines()
        report.add(Section.REFUSED, f"policy {title}", details)
    for error in dict.fromkeys(events.errors):
        _add_error(report, error, events.steps.get(error.urn))
    if not (events.has_summary or events.errors or events.violations):
        report.add(Section.ERRORS, "The preview did not finish. See Pulumi's output.")
    if events.errors or events.violations:
        report.notes.append("Pulumi may have stopped early. Fix the above, and run this again to see all changes.")


def _add_error(report: Report, error: Message, step: Step | None) -> None:
    title = step.title if step else format_urn(error.urn) if error.urn else "Pulumi"
    if refusal := _HOOK.search(error.text):
        report.add(Section.REFUSED, title, refusal[1].splitlines())
    elif _PROTECTED.search(error.text):
        verb = "replaced" if "unable to replace" in error.text else "deleted"
        reason = f"It is protected, so it cannot be {verb}. Keep it, or first deploy it without protection."
        changes = differences.diff_step(step) if step and step.new else []
        report.add(Section.REFUSED, title, [reason, *_format_changes(changes)])
    else:
        report.add(Section.ERRORS, title, error.text.splitlines())


def add_changes(report: Report, events: Events) -> None:
    """Adds every step that changes a resource, and the advisories about those resources."""
    failed = {error.urn for error in events.errors}
    steps = [step for step in events.steps.values() if not step.is_component]
    for step in (step for step in steps if step.urn not in failed):
        _add_options(report, step)
        if _is_change(step):
            _add_step(report, step, steps)
            for advisory in events.advisories:
                if advisory.urn == step.urn or f" {step.title}: " in advisory.text:
                    title, *details = advisory.text.splitlines()
                    report.add(Section.ADVISORIES, title, details)
    if not events.errors and (outputs := _format_changes(differences.diff_values(*events.outputs))):
        report.add(Section.OTHER, "update the stack's outputs", outputs)


def _is_change(step: Step) -> bool:
    """A provider may report a change only because a value is unknown on both sides."""
    if step.operation in ("update", "replace") and UNKNOWN in str(step.old):
        return bool(differences.diff_step(step))
    return step.operation != "same"


def _add_options(report: Report, step: Step) -> None:
    """The engine does not count a changed option as a change, although it can remove the protection of data."""
    if step.operation in ("same", "update", "replace"):
        for option in differences.diff_values(step.old_options, step.new_options):
            section = Section.OTHER if option.new else Section.SAFEGUARDS
            report.add(section, f"turn {'on' if option.new else 'off'} the option {option.path}", [step.title])


def _add_step(report: Report, step: Step, stack: list[Step]) -> None:
    title = f"{step.operation} {step.title}"
    changes = differences.diff_step(step) if step.operation in ("update", "replace") else []
    if step.operation == "delete" and step.old_options.get("retainOnDelete"):
        report.add(Section.OTHER, f"stop managing {step.title}, which is retained")
        return
    if grants := access.find_added_access(step, stack) or _format_access_changes(step):
        report.add(Section.ACCESS, title, grants)
    if step.operation in ("delete", "replace"):
        report.add(Section.DATA_LOSS if _loses_data(step) else Section.REMOVED, title, _format_changes(changes))
    elif _restarts_pods(step, changes):
        report.add(Section.RESTARTS, title, _format_changes(changes))
    elif (remaining := [line for line in _format_changes(changes) if line not in grants]) or not grants:
        report.add(Section.OTHER, title, remaining)


def _format_access_changes(step: Step) -> list[str]:
    if not access.may_grant(step):
        return []
    changes = differences.diff_step(step) if step.old else differences.diff_values({}, step.new.get("spec", step.new))
    return _format_changes(change for change in changes if not change.path.startswith(("metadata.labels", "tags.")))


def _loses_data(step: Step) -> bool:
    """Deleting a CRD deletes all objects of its kind."""
    return not step.old_options.get("retainOnDelete") and (step.kind == _CRD or holds_data(step.type, step.old))


def _restarts_pods(step: Step, changes: list[Difference]) -> bool:
    fields = _RESTARTING_FIELDS.get(step.kind)
    return fields is not None and any(re.match(rf"spec($|\.({fields}))", change.path) for change in changes)


def _format_changes(changes: Iterable[Difference]) -> list[str]:
    return [line for change in changes for line in change.format_lines()]
