"""Runs the cluster checks the way setup does."""

from collections.abc import Callable

from eco2._cli.findings import Finding, Severity
from eco2._cli.preflight import checks
from eco2._cli.setup.command import apply_fixes
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.stack import Stack
from tests.common.cli.clusters import FakeCluster

Stacks = Callable[..., Stack]


def planned_settings(stack: Stack, cluster: FakeCluster) -> dict[str, str]:
    plan = SetupPlan(stack)
    apply_fixes(plan, cluster, checks.CLUSTER_CHECKS)
    return {key.removeprefix("eco2:"): value for key, value in plan.values.items()}


def remaining_problems(stack: Stack, cluster: FakeCluster) -> dict[str, Finding]:
    """Returns the last warning or failure of each subject that remains after setup has written its remedies."""
    mended = stack.with_settings(planned_settings(stack, cluster))
    findings = (finding for row in checks.CLUSTER_CHECKS.items() for finding in checks.run_check(*row, mended, cluster))
    return {finding.subject: finding for finding in findings if finding.state is not Severity.OK}


def problem_states(stack: Stack, cluster: FakeCluster) -> dict[str, Severity]:
    return {subject: finding.state for subject, finding in remaining_problems(stack, cluster).items()}
