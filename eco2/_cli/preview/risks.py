"""Sorts the engine's steps into the sections of a report.

A changed value goes into the riskiest section that names a reason. Without one, it needs a review unless it is routine.
"""

import re
from dataclasses import replace

from eco2._cli.preview import (
    access,
    advisories,
    alerts,
    applications,
    connections,
    dashboards,
    data,
    differences,
    disruptions,
    irreversible,
    restarts,
    routine,
    safeguards,
    selectors,
    summaries,
    workers,
)
from eco2._cli.preview.broker_objects import find_needed_removals
from eco2._cli.preview.differences import Difference, get_value_at_path, list_added_values
from eco2._cli.preview.grants import BROKER_PERMISSION, NETWORK_POLICY
from eco2._cli.preview.injected.eco2_offline.protocol import MANIFESTS, PLACEHOLDER
from eco2._cli.preview.report import NEW_IMAGE, Report, Section
from eco2._engine.events import Events, Step, is_default_provider
from eco2._engine.markers import SECRET, UNKNOWN
from infra.library.engine.data_resources import holds_data

_JOB = "batch/Job"
_DEFINITION = "apiextensions.k8s.io/CustomResourceDefinition"
_PROVIDER = "pulumi:providers:"
_POD = "spec.template.spec."
_DIGEST = re.compile(r"[0-9a-f]{12,64}")


def add_changes(report: Report, events: Events, *, has_stand_ins: bool = False) -> None:
    """Adds every step that changes a resource, and the advisories that those steps introduce.

    With ``has_stand_ins``, only the Kubernetes plugin has told the engine which changes replace a resource.
    """
    failed = {error.urn for error in events.errors}
    steps = [step for step in events.steps.values() if not step.is_component]
    changed = [step for step in steps if step.urn not in failed and _is_change(step, has_stand_ins=has_stand_ins)]
    report.hide_secrets([events.outputs, *([step.old, step.new] for step in changed)])
    for step in steps:
        _add_options(report, step)
    needed = find_needed_removals(steps)
    for step in changed:
        if step.urn in needed:
            report.add(Section.DATA_LOSS, f"{step.operation} {step.title}", [needed[step.urn]])
            continue
        # The module `providers` compares the providers of an offline preview.
        is_compared = has_stand_ins and step.type.startswith(_PROVIDER) and step.old and step.new
        if not (is_compared or (is_default_provider(step.urn) and step.operation in ("create", "delete"))):
            _add_step(report, step, steps, is_stand_in=has_stand_ins and not step.is_kubernetes)
    disruptions.add_changes(report, [step for step in steps if step.urn not in failed])
    connections.add_changes(report, changed, steps)
    irreversible.add_changes(report, changed)
    advisories.add_advisories(report, events, changed)
    if not events.errors and (outputs := report.format_changes(differences.diff_values(*events.outputs))):
        report.add(Section.OTHER, "update the stack's outputs", outputs)


def _is_change(step: Step, *, has_stand_ins: bool) -> bool:
    """A provider may report a change only because a value is unknown, or because no update has completed the state."""
    if has_stand_ins and step.operation == "update" and SECRET not in str(step.new):
        return bool(differences.diff_step(step))
    if step.operation in ("update", "replace") and UNKNOWN in str(step.old):
        return bool(differences.diff_step(step))
    return step.operation != "same"


def _add_options(report: Report, step: Step) -> None:
    """The engine does not count a changed option as a change, although it can remove the protection of data."""
    if step.operation in ("same", "update", "replace"):
        for option in differences.diff_values(step.old_options, step.new_options):
            section = Section.OTHER if option.new else Section.SAFEGUARDS
            report.add(section, f"turn {'on' if option.new else 'off'} the option {option.path}", [step.title])


def _add_step(report: Report, step: Step, stack: list[Step], *, is_stand_in: bool) -> None:
    title = f"{'rerun' if (step.kind, step.operation) == (_JOB, 'replace') else step.operation} {step.title}"
    if step.operation == "delete" and step.old_options.get("retainOnDelete"):
        report.add(Section.NOT_ROUTINE, f"stop managing {step.title}, which is retained")
        return
    changes = differences.diff_step(step) if step.old and step.new else []
    if step.kind == alerts.KIND:
        changes = alerts.refine_changes(changes)
    grants = access.find_added_access(report, step, stack)
    unusual = workers.omit_usual_access(report, step, stack, grants)
    usual = workers.join_grants([line for line in grants if line not in unusual])
    if unusual:
        report.add(Section.ACCESS, title, unusual + summaries.describe_programs(report, step))
    if usual and (unusual or changes):
        report.add(Section.OTHER, title, usual)
    if step.operation in ("delete", "replace") and step.kind != _JOB:
        _add_removal(report, step, title, _describe_removal(report, step, changes))
    elif changes:
        removed = workers.list_removed_access(step)
        if grants and not workers.removes_access(report, step, stack):
            changes = [change for change in changes if not access.is_listed_as_grant(change)]
            report.add(Section.ACCESS if unusual else Section.OTHER, title, removed)
        elif removed:
            changes = [
                change
                for change in changes
                if not access.is_listed_as_grant(change) or _find_risk(step, change, stack, is_stand_in=is_stand_in)
            ]
            report.add(Section.NOT_ROUTINE, title, removed)
        _add_updated_values(report, step, title, changes, stack, is_stand_in=is_stand_in)
    elif not unusual:
        _add_whole_resource(report, step, title, stack, usual)


def _describe_removal(report: Report, step: Step, changes: list[Difference]) -> list[str]:
    if step.kind != BROKER_PERMISSION:
        return _format_changes(report, step, changes) if step.new else summaries.describe_deletion(report, step)
    others = [change for change in changes if not access.is_listed_as_grant(change)]
    return workers.list_removed_access(step) + _format_changes(report, step, others)


def _add_updated_values(
    report: Report, step: Step, title: str, changes: list[Difference], stack: list[Step], *, is_stand_in: bool
) -> None:
    by_entry: dict[tuple[Section, str], list[Difference]] = {}
    for change in changes:
        risk = _find_risk(step, change, stack, is_stand_in=is_stand_in)
        section, remark = risk or (_find_default_section(step, change, stack), "")
        by_entry.setdefault((section, title + remark), []).append(change)
    for (section, full_title), found in by_entry.items():
        report.add(section, full_title, _format_changes(report, step, found, is_routine=section is Section.OTHER))
        if section is Section.NOT_ROUTINE and any(restarts.restarts_pods(step, change) for change in found):
            report.add(section, full_title, ["restarts its pods"])


def _add_whole_resource(report: Report, step: Step, title: str, stack: list[Step], usual_access: list[str]) -> None:
    """Adds a new or imported resource, a Job that reruns or ends, or an update whose differences are hidden."""
    if step.kind == _JOB and step.operation != "create":
        is_routine = applications.is_application(step, stack)
    else:
        is_routine = bool(usual_access) or routine.is_routine_creation(step, stack)
    programs = summaries.describe_programs(report, step)
    if selected := selectors.describe_existing_selectors(step, stack):
        report.add(Section.ACCESS, title, selected)
    if is_routine and not (step.kind == NETWORK_POLICY and workers.removes_access(report, step, stack)):
        report.add(Section.OTHER, title, programs + (usual_access or summaries.describe_routine_creation(report, step)))
    else:
        values = [] if step.old else report.format_changes(list_added_values(step))
        report.add(Section.NOT_ROUTINE, title, programs + usual_access + values)


def _find_risk(step: Step, change: Difference, stack: list[Step], *, is_stand_in: bool) -> tuple[Section, str] | None:
    """Returns the section that gives the reason to review an updated value, and a remark for its title."""
    if is_stand_in and data.replaces(step, change):
        return Section.DATA_LOSS if data.loses_data(step) else Section.REMOVED, ", which probably replaces it"
    if step.type.startswith(MANIFESTS):
        return Section.NOT_COMPARED, ", whose objects are unknown"
    if access.changes_access(step, change):
        return Section.ACCESS, ""
    if safeguards.changes_resource(step, change, stack):
        return Section.SAFEGUARDS, ""
    if _changes_unknown_value(change):
        return Section.NOT_COMPARED, ""
    if is_stand_in and data.loses_data(step) and not data.is_in_place(change):
        return Section.NOT_COMPARED, ", which may replace it"
    if data.may_move_data(step, change):
        return Section.NOT_COMPARED, ", which may affect its data"
    return None


def _find_default_section(step: Step, change: Difference, stack: list[Step]) -> Section:
    if not routine.is_routine_update(step, change, stack):
        return Section.NOT_ROUTINE
    return Section.RESTARTS if step.kind == _JOB or restarts.restarts_pods(step, change) else Section.OTHER


def _add_removal(report: Report, step: Step, title: str, details: list[str]) -> None:
    if data.loses_data(step):
        remark = "" if holds_data(step.type, step.old) else ", which may hold data"
        report.add(Section.DATA_LOSS, title + remark, details)
    else:
        is_safeguard = step.operation == "delete" and safeguards.is_safeguard_kind(step)
        report.add(Section.SAFEGUARDS if is_safeguard else Section.REMOVED, title, details)


def _changes_unknown_value(change: Difference) -> bool:
    if change.old is None or change.new is None:
        return False
    return set(PLACEHOLDER.findall(str(change.old))) != set(PLACEHOLDER.findall(str(change.new)))


def _format_changes(report: Report, step: Step, changes: list[Difference], *, is_routine: bool = False) -> list[str]:
    """Shortens the paths within a pod, so that the same edit reads the same for every workload."""
    if step.kind == alerts.KIND:
        return alerts.format_changes(report, step, changes, needs_review=not is_routine)
    main = f"containers[{get_value_at_path(step.new, f'{_POD}containers[0].name')}]."
    lines = []
    for change in changes:
        if str(change.new) in report.new_images:
            lines.append(NEW_IMAGE)
        elif change.path.startswith("spec.template.metadata.annotations") and _DIGEST.fullmatch(str(change.new)):
            lines.append("uses a changed Secret or ConfigMap")
        elif dashboard := dashboards.describe_dashboard_panel(change):
            lines.append(dashboard)
        elif step.kind == _DEFINITION and "schema" in change.parts:
            lines.append("changes its schema")
        elif (step.kind, change.path) != (_JOB, "metadata.name"):
            shortened = replace(change, path=change.path.removeprefix(_POD).removeprefix(main))
            in_full = change.is_command or (change.old is None and step.kind != _DEFINITION)
            lines += report.format_changes([shortened], in_full=in_full)
    return lines
