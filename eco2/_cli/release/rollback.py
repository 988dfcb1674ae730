"""Runs `eco2 rollback`: it replaces the images in the live objects, and reads them into Pulumi's state.

It never runs the program, so the checkout's code and settings cannot change anything else.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._cli.release import live_images, outcome, releases, rollouts, steps
from eco2._cli.release.images import list_image_keys, require_app_image_key
from eco2._cli.release.live_images import LiveObject
from eco2._cli.stack import Stack
from eco2._cli.target import format_command
from eco2._cli.workloads import CONSUMES
from eco2._engine import history
from eco2._engine.events import format_urn
from eco2._engine.jobs import is_own_job, stop_job
from eco2._engine.kubectl import is_true
from eco2._engine.pulumi import Pulumi
from eco2._engine.recovery import refresh
from eco2._engine.state import metadata_of
from eco2._engine.stuck_pods import StuckPods
from eco2._engine.update import UpdateFailed
from eco2._engine.watcher import Workload
from infra.library.engine.resource_types import JOB
from infra.library.engine.rollback import ROLLED_BACK_AT, ROLLED_BACK_TO


def roll_back(stack: Stack, *, yes: bool) -> None:
    """Returns the stack to its previous images, without running migrations. Raises ``CliError``."""
    key = require_app_image_key(stack)
    keys = list_image_keys(stack)
    updates = history.read_updates(stack.pulumi)
    objects = live_images.find_live_objects(stack, updates, keys)
    workloads = [obj for obj in objects if obj.resource["type"] != JOB]
    jobs = list(filter(_is_unfinished_job, objects))
    is_intact = not jobs and _is_intact(stack, updates, workloads)
    images = releases.choose_rollback_images(updates, keys, is_intact=is_intact)
    names = " and ".join(images.values())
    if not workloads:
        raise CliError(
            f"No workload of the stack names its current image, so only the program can return to {names}. That may "
            f"change more than images. To review it, run: {format_command('deploy', stack)} --image {images.get(key)}"
        )
    say(f"Rolling back to {names}:")
    for workload in workloads:
        say(f"  {workload}: {', '.join(f'replace {old}' for old in workload.list_other_images(images)) or 'unchanged'}")
    for job in jobs:
        say(f"  {job}: stop and delete")
    recent = live_images.list_recent_images(updates, keys)
    warnings = [*_describe_other_resources(stack, objects, recent, images), *_describe_unawaited(workloads)]
    for warning in warnings:
        say(f"warning: {warning}")
    steps.confirm(f"Rolling back to {names}.", yes=yes)
    settings = images | _skip_migration(stack, images.get(key, ""))
    with steps.with_release_settings(stack, settings) as pulumi:
        # This fails if an update is running. It also lets any checkout continue an interrupted rollback.
        refresh(pulumi, (), f"--message={history.ROLLBACK_STARTED}")
        steps.save_settings(stack, settings)
        _apply(stack, pulumi, images, workloads, jobs)
    say("Migrations are not undone: the database keeps its newest schema.")
    remedy = _describe_remedy(stack, updates, key, images)
    outcome.announce(stack, stack.state, f"Rolled back to {names}", remedy=remedy, has_warned=bool(warnings))


def _describe_remedy(stack: Stack, updates: Sequence[history.Update], key: str, images: Mapping[str, str]) -> str:
    """Returns what to do if the earlier image needs a queue that the program no longer has."""
    deploy = format_command("deploy", stack)
    remedy = f"Restore the queue's Worker in the program, and run: {deploy} --keep-image"
    current = releases.find_current_release(updates)
    if current and (newer := current.settings.get(key)) and newer != images.get(key):
        remedy += f"\nTo undo the rollback instead, run: {deploy} --image {newer}"
    return remedy


def _is_unfinished_job(obj: LiveObject) -> bool:
    return is_own_job(obj.resource["type"], obj.live["metadata"]) and not is_true(obj.live, "Complete")


def _is_intact(stack: Stack, updates: Sequence[history.Update], workloads: Sequence[LiveObject]) -> bool:
    """Returns False if the cluster or the state shows a release that the history lacks."""
    current = releases.find_current_release(updates)
    if current is None or (stack.state.unrecorded_objects and not current.is_rollback):
        return False
    return not any(workload.list_other_images(current.settings) for workload in workloads)


def _describe_other_resources(
    stack: Stack, objects: Sequence[LiveObject], recent: Mapping[str, str], images: Mapping[str, str]
) -> Iterator[str]:
    handled = {obj.resource["urn"] for obj in objects}
    newer = {image: key for image, key in recent.items() if image != images.get(key, image)}
    for resource in stack.resources:
        if resource["urn"] not in handled and resource["type"] != JOB and live_images.names_image(resource, newer):
            remedy = f"{format_command('deploy', stack)} --keep-image"
            yield f"{format_urn(resource['urn'])} keeps the newer image until you run: {remedy}"


def _describe_unawaited(workloads: Sequence[LiveObject]) -> Iterator[str]:
    """A CronJob has no pods to wait for."""
    for workload in workloads:
        if not rollouts.is_awaited(workload.resource) and workload.live["kind"] != "CronJob":
            yield f"the rollback does not wait for {workload}. Check its pods afterwards."


def _skip_migration(stack: Stack, image: str) -> dict[str, str]:
    """Returns the settings for later updates. Eco²'s own migration accepts a newer schema, and needs none."""
    newest = max(metadata_of(obj).get("creationTimestamp", "") for obj in stack.state.objects)
    return {} if stack.is_eco2 else {ROLLED_BACK_TO: image, ROLLED_BACK_AT: newest}


def _apply(
    stack: Stack, pulumi: Pulumi, images: Mapping[str, str], workloads: Sequence[LiveObject], jobs: Sequence[LiveObject]
) -> None:
    urns = {obj.resource["urn"] for obj in (*workloads, *jobs)} & {resource["urn"] for resource in stack.resources}
    try:
        for job in jobs:
            stop_job(job.cluster, job.live["metadata"])
        _replace_images(stack, images, workloads)
    except (CliError, KeyboardInterrupt):
        with suppress(CliError):
            refresh(pulumi, urns)
        raise
    refresh(pulumi, urns, f"--message={history.ROLLBACK_FINISHED}")


def _replace_images(stack: Stack, images: Mapping[str, str], workloads: Sequence[LiveObject]) -> None:
    """Replaces the workers last, because an old worker would not know a task that a newer process sends."""
    workers = [obj for obj in workloads if CONSUMES in obj.live["metadata"].get("annotations", {})]
    failures = []
    for group in ([obj for obj in workloads if obj not in workers], workers):
        changed = [workload.set_images(images) for workload in group]
        try:
            rollouts.wait_until_ready(stack.clusters, list(filter(rollouts.is_awaited, changed)))
        except UpdateFailed as error:
            failures.append(str(error))
    StuckPods(stack.clusters.of_provider).unblock_stateful_sets(Workload.of_resource(obj.resource) for obj in workloads)
    if failures:
        raise CliError(
            f"The rollback has failed. {' '.join(failures)}\nIf the program or a setting has caused this, revert that "
            f"change, and run: {format_command('deploy', stack)} --keep-image"
        )
