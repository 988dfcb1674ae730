"""Runs `eco2 deploy`: it reports what the update would change, runs it, and checks the pods."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._cli.preview import failures, risks
from eco2._cli.preview.report import Report, Section
from eco2._cli.release import rollouts, steps
from eco2._cli.release.images import list_image_keys
from eco2._cli.release.releases import find_current_release
from eco2._cli.stack import Stack
from eco2._cli.target import format_command
from eco2._engine.history import Update
from eco2._engine.kubectl import ClusterError
from eco2._engine.pulumi import Pulumi, show_on_terminal
from eco2._engine.update import UpdateFailed, WatchedUpdate
from eco2._project import policy_packs
from infra.library._rollback import ROLLED_BACK_AT, ROLLED_BACK_TO


def deploy(
    stack: Stack, updates: Sequence[Update], images: Mapping[str, str], packs: Mapping[Path, Path], *, yes: bool
) -> None:
    """Updates the stack, with ``images`` in place of those in its file. Raises ``CliError``."""
    released = [image for key in list_image_keys(stack) if (image := stack.with_settings(images).get(key))]
    settings, policies = {**images, **_keep_rollback(updates, released)}, policy_packs.format_options(packs)
    with steps.with_release_settings(stack, settings) as pulumi:
        steps.confirm(_report_changes(stack, pulumi, policies), yes=yes)
        try:
            state = WatchedUpdate(pulumi, stack.clusters).run("--suppress-progress", *policies, show=show_on_terminal)
            steps.save_settings(stack, settings)
            deployments = rollouts.list_deployments(state, released)
            rollouts.wait_until_ready(stack.clusters, deployments)
        except UpdateFailed as error:
            back = f", or run: {format_command('rollback', stack)}" if find_current_release(updates) else "."
            raise CliError(f"The update has failed. {error}\nFix the cause and deploy again{back}") from None
    if released and not deployments:
        say(f"Updated the stack. No pods were checked, because no awaited Deployment names {' or '.join(released)}.")
    else:
        say(f"Deployed {' and '.join(released) or 'the stack'}.")


def _keep_rollback(updates: Sequence[Update], images: Sequence[str]) -> dict[str, str]:
    """Returns the settings that skip the migration. The history also knows a rollback from another checkout."""
    current = find_current_release(updates)
    kept = current.settings if current and current.settings.get(ROLLED_BACK_TO) in images else {}
    return {key: kept.get(key, "") for key in (ROLLED_BACK_TO, ROLLED_BACK_AT)}


def _report_changes(stack: Stack, pulumi: Pulumi, policies: Sequence[str]) -> str:
    """Prints the report, and returns its verdict. An update alone checks some policies only after its changes."""
    say("Previewing the update ...")
    events, report = pulumi.preview(*policies), Report(f"stack {stack.name}", allows_data_loss=True)
    with suppress(ClusterError):
        report.subject += f" in the context {stack.cluster().get_context_name()}"
    failures.add_failures(report, events)
    if stack.resources:
        risks.add_changes(report, events)
    else:
        report.add(Section.OTHER, f"create a new stack with {len(events.writes)} resources")
    report.notes += [line for warning in dict.fromkeys(events.warnings) for line in f"warning: {warning}".splitlines()]
    say(report.text())
    if report.is_blocked:
        hint = " If a policy does not suit this stack, configure it in policies/, or add --skip-policies."
        raise CliError(f"The preview has failed, so nothing was deployed.{hint if events.violations else ''}")
    return report.text().partition("\n")[0]
