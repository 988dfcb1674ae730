"""Runs doctor's checks and prints their findings."""

from collections.abc import Iterator
from pathlib import Path

from eco2._base.console import say
from eco2._cli.doctor import apps, deployed, snapshot, trial
from eco2._cli.doctor.backups import check_backups
from eco2._cli.doctor.finalizers import check_finalizers
from eco2._cli.doctor.isolation import check_isolation
from eco2._cli.doctor.operators import check_operators
from eco2._cli.doctor.redis_rewrites import check_redis_rewrites
from eco2._cli.doctor.remedies import update_command
from eco2._cli.findings import Finding, Severity, failed_finding, warning_finding
from eco2._cli.images.replaced import find_images_released_elsewhere
from eco2._cli.launcher_warnings import check_launchers
from eco2._cli.preflight.checks import check_all
from eco2._cli.preflight.images import merge_warnings
from eco2._cli.preflight.network import ENFORCEMENT
from eco2._cli.preflight.settings import is_production
from eco2._cli.preflight.tools import CONTEXT
from eco2._cli.stack import Stack, load_stack
from eco2._cli.target import announce_stack
from eco2._engine.kubectl import ClusterClient, ClusterError


def run_doctor(
    folder: Path,
    stack_name: str,
    *,
    scan: bool = True,
    photo: Path | None = None,
    url: str | None = None,
    config_file: Path | None = None,
) -> int:
    """Prints each finding as soon as it is known. Returns 1 if a check has failed. Raises ``CliError``."""
    stack = load_stack(folder, stack_name, config_file)
    announce_stack(stack)
    stack = stack.with_settings(find_images_released_elsewhere(stack))
    if not stack.is_deployed:
        stack = stack.with_program()
    order = trial.build_scan_request(photo, url) if scan and stack.is_eco2 else None
    states = []
    for finding in _connect_and_examine(stack, order):
        say(finding.format_line(stack.name, stack.kubectl))
        states.append(finding.state)
    say(f"Failed: {states.count(Severity.FAILED)}. Warnings: {states.count(Severity.WARNING)}.")
    return int(Severity.FAILED in states)


def _connect_and_examine(stack: Stack, order: trial.ScanRequest | None) -> Iterator[Finding]:
    try:
        cluster = stack.cluster()
    except ClusterError as error:
        yield failed_finding(CONTEXT, str(error))
    else:
        yield from examine_stack(stack, cluster, order)


def examine_stack(stack: Stack, cluster: ClusterClient, order: trial.ScanRequest | None) -> Iterator[Finding]:
    shared = check_all(stack, cluster)
    tests_isolation = is_production(stack) and stack.is_deployed
    if tests_isolation:
        # The test replaces the warning about an unknown network plugin.
        shared = [finding for finding in shared if (finding.subject, finding.state) != (ENFORCEMENT, Severity.WARNING)]
    yield from merge_warnings(stack, shared)
    if deployed.has_failed([finding for finding in shared if finding.subject == CONTEXT]):
        return
    if not stack.is_deployed:
        yield warning_finding("stack", "The stack has not been deployed.", command=update_command(stack))
        return
    try:
        objects = snapshot.take_snapshot(stack, cluster)
    except ClusterError as error:
        yield failed_finding("stack", f"The stack's objects cannot be read. {error}")
        return
    obstacles = deployed.check_deployment(stack, cluster, objects)
    balancers = list(deployed.load_balancers(objects))
    yield from (*check_operators(cluster, objects), *obstacles, *check_finalizers(objects), *balancers)
    yield from check_backups(objects)
    yield from check_redis_rewrites(cluster, objects)
    if tests_isolation:
        yield check_isolation(cluster, objects.objects_of_kind("Pod"))
    yield from apps.check_apps(stack, cluster, objects)
    yield from check_launchers(stack.clusters, stack.state)
    if deployed.has_failed(obstacles):
        if order:
            yield warning_finding(trial.SUBJECT, "No scan was sent. Fix the failed checks first.")
    elif stack.is_eco2 and not stack.outputs and not deployed.has_failed(balancers):
        text = "The stack's first update has not finished. Wait for it, or run it again if it has failed."
        yield failed_finding("stack", text, command=update_command(stack))
    elif order:
        yield _run_test_scan(trial.TrialScan(stack, cluster, order))


def _run_test_scan(scan: trial.TrialScan) -> Finding:
    if skip_warning := scan.skip_warning():
        return skip_warning
    say(f"Sending a test scan (two model calls), and waiting up to {scan.seconds:g} s for its result ...")
    return scan.run()
