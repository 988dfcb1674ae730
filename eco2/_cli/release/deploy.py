"""Runs `eco2 deploy`: it reports what the update would change, runs it, and checks the pods."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from eco2._base.console import replace_control_characters, say
from eco2._base.errors import CliError
from eco2._cli.preview import diagnostics, failures, risks, routing
from eco2._cli.preview.report import Report, Section
from eco2._cli.release import outcome, rollouts, steps
from eco2._cli.release.deleted_messages import count_deleted_messages
from eco2._cli.release.images import list_image_keys
from eco2._cli.release.releases import find_current_release, was_replaced, was_rolled_back
from eco2._cli.stack import Stack
from eco2._cli.target import format_command
from eco2._engine.events import Events
from eco2._engine.history import Update
from eco2._engine.kubectl import ClusterError
from eco2._engine.pulumi import Pulumi, show_on_terminal
from eco2._engine.state import State
from eco2._engine.update import UpdateFailed, WatchedUpdate
from eco2._project import policy_packs
from infra.library.engine.rollback import ROLLED_BACK_AT, ROLLED_BACK_TO

_EMPTY_THE_QUEUES = (
    "Empty the queues and deploy again. To accept the loss, pass --allow-data-loss without --require-empty-queues. "
    "On GitHub, run the workflow manually, and tick the box that allows data loss."
)


def deploy(
    stack: Stack,
    updates: Sequence[Update],
    images: Mapping[str, str],
    packs: Mapping[Path, Path],
    *,
    yes: bool,
    allows_data_loss: bool = False,
    requires_empty_queues: bool = False,
    is_dry_run: bool = False,
) -> None:
    """Updates the stack, with ``images`` in place of those in its file. Raises ``CliError``."""
    by_key = {key: image for key in list_image_keys(stack) if (image := stack.with_settings(images).get(key))}
    released = list(by_key.values())
    settings = {**images, **_keep_rollback(updates, released)}
    policies = policy_packs.format_options(packs)
    with steps.with_release_settings(stack, settings) as pulumi:
        say("Previewing the update ...")
        # An update alone checks some policies only after its changes.
        events = pulumi.preview(*policies)
        report = _build_report(stack, events)
        messages = count_deleted_messages(stack, events)
        report.notes[:0] = messages.lines
        _add_earlier_images(report, updates, by_key)
        report.allows_data_loss = allows_data_loss
        if requires_empty_queues and messages.may_exist:
            report.add(Section.REFUSED, "delete queues that may hold messages")
            say(report.text())
            raise CliError(f"The update may delete messages, so nothing was deployed. {_EMPTY_THE_QUEUES}")
        say(report.text())
        _refuse_if_blocked(report, events)
        if is_dry_run:
            say("This was a dry run, so nothing was deployed.")
            return
        steps.confirm(report.text().partition("\n")[0], yes=yes)
        try:
            if requires_empty_queues and messages.lines:
                say("Updating everything except the deletions, because messages can arrive meanwhile ...")
                deletions = {urn: step for urn, step in events.steps.items() if step.operation == "delete"}
                # The policies have passed the preview. They would misjudge a mix of the old and the new resources.
                _update(stack, pulumi, settings, released, [f"--exclude={urn}" for urn in deletions])
                _require_empty_queues(stack, Events(steps=deletions))
            state = _update(stack, pulumi, settings, released, policies)
        except UpdateFailed as error:
            back = f", or run: {format_command('rollback', stack)}" if find_current_release(updates) else "."
            raise CliError(f"The update has failed. {error}\nFix the cause and deploy again{back}") from None
    success = f"Deployed {' and '.join(released) or 'the stack'}"
    if released and not rollouts.list_deployments(state, released):
        say(f"No rollout was checked, because no awaited Deployment names {' or '.join(released)}.")
        success = "Updated the stack"
    outcome.announce(stack, state, success, remedy=_describe_remedy(stack, updates, by_key))


def _update(
    stack: Stack, pulumi: Pulumi, settings: Mapping[str, str], images: Sequence[str], options: Sequence[str]
) -> State:
    """Returns when the pods with these images are ready. Raises ``UpdateFailed``."""
    state = WatchedUpdate(pulumi, stack.clusters).run("--suppress-progress", *options, show=show_on_terminal)
    steps.save_settings(stack, settings)
    rollouts.wait_until_ready(stack.clusters, rollouts.list_deployments(state, images))
    return state


def _require_empty_queues(stack: Stack, deletions: Events) -> None:
    """RabbitMQ cannot delete a quorum queue on the condition that it is empty, so this counts as late as possible."""
    messages = count_deleted_messages(stack, deletions)
    for line in messages.lines:
        say(replace_control_characters(line))
    if messages.may_exist:
        raise CliError(
            "Messages may have arrived during the update, so nothing was deleted. All other changes are deployed. "
            f"{_EMPTY_THE_QUEUES}"
        )


def _describe_remedy(stack: Stack, updates: Sequence[Update], images: Mapping[str, str]) -> str:
    """A rollback replaces only images, so it helps only if this update has changed one."""
    previous = find_current_release(updates)
    has_new_image = previous and not images.items() <= previous.settings.items()
    back = f"\nTo return to the previous image instead, run: {format_command('rollback', stack)}"
    return f"Correct the program or the app's routes, and deploy again.{back if has_new_image else ''}"


def check_drift(stack: Stack, updates: Sequence[Update], images: Mapping[str, str], packs: Mapping[Path, Path]) -> None:
    """Raises ``CliError`` if the live resources differ from the program with these images."""
    with steps.with_release_settings(stack, {**images, **_keep_rollback(updates, list(images.values()))}) as pulumi:
        say("Comparing the live resources with the program ...")
        events = pulumi.preview("--refresh", "--expect-no-changes", *policy_packs.format_options(packs))
    report = _build_report(stack, events)
    report.allows_data_loss = True
    say(report.text())
    if events.errors or report.is_blocked:
        raise CliError("The live resources differ from the program, or could not be compared with it.")


def _keep_rollback(updates: Sequence[Update], images: Sequence[str]) -> dict[str, str]:
    """Returns the settings that skip the migration. The history also knows a rollback from another checkout."""
    current = find_current_release(updates)
    kept = current.settings if current and current.settings.get(ROLLED_BACK_TO) in images else {}
    return {key: kept.get(key, "") for key in (ROLLED_BACK_TO, ROLLED_BACK_AT)}


def _build_report(stack: Stack, events: Events) -> Report:
    report = Report(f"stack {stack.name}")
    with suppress(ClusterError):
        report.subject += f" in the context {stack.cluster().get_context_name()}"
    failures.add_failures(report, events)
    if stack.resources:
        risks.add_changes(report, events)
        routing.add_changes(report, events)
    else:
        report.add(Section.NOT_ROUTINE, f"create a new stack with {len(events.writes)} resources")
    diagnostics.add_uncompared_warnings(report, diagnostics.list_warnings(events))
    return report


def _add_earlier_images(report: Report, updates: Sequence[Update], images: Mapping[str, str]) -> None:
    for key, image in images.items():
        if was_rolled_back(updates, key, image):
            report.add(Section.SAFEGUARDS, "release an image that was rolled back", [image])
        elif was_replaced(updates, key, image):
            report.add(Section.SAFEGUARDS, "return to the image of an earlier release", [image])


def _refuse_if_blocked(report: Report, events: Events) -> None:
    if Section.ERRORS in report.entries or Section.REFUSED in report.entries:
        hint = " If a policy does not suit this stack, configure it in policies/, or add --skip-policies."
        raise CliError(f"The preview has failed, so nothing was deployed.{hint if events.violations else ''}")
    if report.is_blocked:
        raise CliError(
            "The update would lose data, so nothing was deployed. Check that this checkout is up to date. To accept "
            "the loss, add --allow-data-loss."
        )
