"""Previews the working tree against the state that a commit would deploy. Pulumi runs only previews."""

import sys
from collections.abc import Mapping
from contextlib import redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.preview import (
    diagnostics,
    failures,
    hidden_settings,
    new_images,
    offline,
    planning,
    policy_changes,
    providers,
    risks,
    routing,
    unknowns,
    workflows,
)
from eco2._cli.preview.base_state import restore_state
from eco2._cli.preview.commits import Commit
from eco2._cli.preview.environments import Environments
from eco2._cli.preview.injected.eco2_offline.protocol import Journal
from eco2._cli.preview.report import Report, Section
from eco2._cli.preview.settings import Settings, add_setting_changes
from eco2._cli.preview.sides import BrokenBase, Side, find_base, list_vanished_stacks
from eco2._engine.events import Events

_LIMITS = "This check does not see drift, what the code in an image does, or what the cluster would reject."


def compare_with_commit(checkout: Checkout, stack: str, ref: str, overrides: Mapping[str, str]) -> Report:
    """Returns the changes since ``ref``. ``overrides`` apply only to the working tree. Raises ``CliError``."""
    commit, head = _resolve_sides(checkout, stack, ref)
    report = Report(f"stack {stack} against {commit}", caveats=[commit.note] if commit.note else [])
    with redirect_stdout(sys.stderr), planning.scratch_checkout(checkout) as scratch, TemporaryDirectory() as temporary:
        root = Path(temporary).resolve() / "base"
        for submodule in commit.export_files(root):
            report.add(Section.NOT_COMPARED, f"the submodule {submodule} lacks the base's commit. Fetch it")
        workflows.add_changes(report, root, head.root)
        try:
            if base := find_base(root, head, stack):
                _compare_sides(report, scratch, stack, commit, Environments(head, base), overrides)
            else:
                events, warnings = _check_alone(report, scratch, stack, head, overrides)
                _describe_new_stack(report, events, stack, root, head)
                diagnostics.add_new_warnings(report, warnings)
        except BrokenBase as error:
            _, warnings = _check_alone(report, scratch, stack, head, overrides)
            diagnostics.add_uncompared_warnings(report, warnings)
            _describe_broken_base(report, str(error).replace(f"{root}/", ""))
    return report


def summarize_preview(events: Events) -> Report:
    """Returns the report of a preview that has run against a real state."""
    report = Report("the program against the deployed stack")
    failures.add_failures(report, events)
    risks.add_changes(report, events)
    routing.add_changes(report, events)
    diagnostics.add_uncompared_warnings(report, diagnostics.list_warnings(events))
    report.notes.append("Drift appears only if the preview ran with --refresh.")
    return report


def add_file_changes(report: Report, events: Events, checkout: Checkout, stack: str, ref: str) -> None:
    """Adds what no event log shows: the settings, policies, workflows and images that differ from ``ref``.

    Raises ``CliError``.
    """
    commit, head = _resolve_sides(checkout, stack, ref)
    report.subject += f", and the settings and policies of {stack} against {commit}"
    with TemporaryDirectory() as temporary:
        root = Path(temporary).resolve() / "base"
        commit.export_files(root)
        workflows.add_changes(report, root, head.root)
        try:
            if not (base := find_base(root, head, stack)):
                raise BrokenBase(f"The base has no stack {stack} of the project {head.name}.")
            _compare_files(report, stack, base, head, {})
            new_images.add_unplanned_images(report, events, new_images.find_new_images(report, stack, base, head, {}))
        except BrokenBase as error:
            reason = str(error).replace(f"{root}/", "")
            report.hide_secrets(reason)
            report.add(Section.NOT_COMPARED, "the settings, policies and images", reason.splitlines())


def _resolve_sides(checkout: Checkout, stack: str, ref: str) -> tuple[Commit, Side]:
    if checkout.project != checkout.folder:
        raise CliError(f"--base needs a project, but {checkout.folder} has no Pulumi.yaml. Run it in the project")
    planning.read_stack_settings(checkout, stack)
    commit = Commit.resolve_ref(checkout.project, ref)
    return commit, Side(commit.repository.resolve(), checkout.project.resolve())


def _compare_files(
    report: Report, stack: str, base: Side, head: Side, overrides: Mapping[str, str]
) -> tuple[Settings, Settings]:
    """Adds the changed settings and policies, and returns the old and the new settings. Raises ``BrokenBase``."""
    new = Settings.read(head.project, stack, overrides)
    try:
        old = Settings.read(base.project, stack, {})
    except CliError as error:
        raise BrokenBase(str(error)) from None
    add_setting_changes(report, old, new)
    policy_changes.add_changes(report, base.project, head.project, stack)
    return old, new


def _compare_sides(
    report: Report,
    scratch: Checkout,
    stack: str,
    commit: Commit,
    environments: Environments,
    overrides: Mapping[str, str],
) -> None:
    base = environments.base
    head = environments.head
    old, new = _compare_files(report, stack, base, head, overrides)
    for doubt in environments.list_doubts():
        report.add(Section.NOT_COMPARED, doubt)
    images = new_images.find_new_images(report, stack, base, head, overrides)
    manifests = planning.ensure_manifests(scratch, stack, planning.read_stack_settings(scratch, stack), overrides)
    assumed = hidden_settings.assume_broker_image(old, new)
    base_journal, base_warnings, base_settings = restore_state(scratch, stack, commit, environments, manifests, assumed)
    placeholders = {image.source.key: image.placeholder for image in images}
    workspace = planning.create_offline_workspace(scratch, stack, {**overrides, **placeholders}, manifests)
    offline.link_stand_ins(workspace, base_journal.plugins)
    options = planning.policy_pack_options(scratch, stack)
    events, journal = offline.run_preview(workspace, *options, head=head, python=environments.prepare_head())
    report.origins |= base_journal.origins
    _add_failures(report, events, journal)
    new_images.add_planned_images(report, events, images)
    risks.add_changes(report, events, has_stand_ins=True)
    routing.add_changes(report, events)
    providers.add_changes(report, events, old, new)
    hidden_settings.add_changes(report, old, new, base_settings, hidden_settings.read_passed_settings(workspace))
    if environments.may_differ_in("eco2-async"):
        hidden_settings.add_default_images(report, events, new, planning.read_package_defaults(scratch))
    unknowns.add_changes(report, base_journal, journal)
    unknowns.add_hidden_code_changes(report, events, journal, base, head, has_esc=bool(new.environments))
    diagnostics.add_new_warnings(report, diagnostics.list_offline_warnings(events, workspace, head), base_warnings)
    if report.entries.keys() == {Section.SETTINGS}:
        report.notes.append("The changed settings affect no resource. If they should, check their names.")
    report.notes.append(_LIMITS)


def _check_alone(
    report: Report, scratch: Checkout, stack: str, head: Side, overrides: Mapping[str, str]
) -> tuple[Events, list[str]]:
    """Previews the working tree from an empty state, and adds its errors and policy violations.

    Returns the events and the warnings.
    """
    options = planning.policy_pack_options(scratch, stack)
    workspace = planning.create_offline_workspace(scratch, stack, overrides)
    python = Environments(head, head).prepare_head()
    events, journal = offline.run_preview(workspace, *options, head=head, python=python)
    _add_failures(report, events, journal)
    return events, diagnostics.list_offline_warnings(events, workspace, head)


def _describe_new_stack(report: Report, events: Events, stack: str, base_root: Path, head: Side) -> None:
    count = sum(not step.is_component for step in events.steps.values())
    report.add(Section.NOT_ROUTINE, f"create a new stack with {count} resources. For a summary, omit --base")
    report.notes.append(f"The base has no stack {stack} of the project {head.name}.")
    for name in list_vanished_stacks(base_root, head):
        reason = "If the new stack replaces it, its data stays behind. Use `pulumi stack rename` to keep it."
        report.add(Section.DATA_LOSS, f"the stack {name} has disappeared", [reason])


def _describe_broken_base(report: Report, reason: str) -> None:
    report.hide_secrets(reason)
    report.add(Section.NOT_COMPARED, "all resources, because the base does not run", reason.splitlines())
    report.may_miss_data_loss = True
    report.notes.append("The working tree was checked alone, for errors and policy violations.")


def _add_failures(report: Report, events: Events, journal: Journal) -> None:
    report.origins |= journal.origins
    failures.add_failures(report, events)
    if journal.lookups:
        report.caveats.append(unknowns.describe_lookups(journal, has_failed=Section.ERRORS in report.entries))
