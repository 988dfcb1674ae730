"""Confirms a Deployment's rollout, and explains one that is stuck.

The provider's own wait sometimes accepts the status from before the update. A ``pulumi.com/waitFor`` annotation would
avoid that, but it replaces that wait, which also reports the pods' errors. The confirmation therefore runs after it.
"""

import asyncio
import json
import re
import time
from contextlib import suppress

import pulumi

from ._live import KubectlError, LiveCluster, Object, has_kubectl
from ._ownership import Declared, get_annotation
from ._pod_failures import POLL_SECONDS, RESOURCES, SCALE_UPS, Cause, FailureDetector, Problem, list_problems

_DEFAULT_SECONDS = 600
"""The provider's default timeout."""
_SCHEDULING_POLL_SECONDS = 30
_TIMED_OUT = re.compile("timed out|context deadline|did not finish")


async def wait_for_rollout(cluster: LiveCluster, deployment: Declared) -> None:
    """Raises ``pulumi.RunError``, with the pods' errors, if the rollout does not finish."""
    if not has_kubectl() or get_annotation(deployment.metadata, "pulumi.com/skipAwait") in ("true", "ready"):
        return
    seconds = int(get_annotation(deployment.metadata, "pulumi.com/timeoutSeconds") or _DEFAULT_SECONDS)
    deadline, detector = time.monotonic() + seconds, FailureDetector()
    target = (f"deployment/{deployment.name}", f"--namespace={deployment.namespace}")
    while True:
        try:
            await cluster.run_kubectl("rollout", "status", *target, f"--timeout={POLL_SECONDS}s")
            return
        except KubectlError as error:
            problems, objects = await _read_problems(cluster, deployment)
            if failure := detector.find_failure(problems, objects, time.monotonic()):
                raise pulumi.RunError(f"The rollout of {deployment} has failed. {failure}") from None
            if not _TIMED_OUT.search(str(error)) or time.monotonic() > deadline:
                lines = [f"The rollout of {deployment} has failed: {error}.", *map(str, problems)]
                raise pulumi.RunError("\n".join(lines)) from None


async def warn_if_unschedulable(cluster: LiveCluster, deployment: Declared) -> None:
    """Explains a pod that finds no node while the provider waits. It runs until then, or until it is cancelled."""
    while True:
        await asyncio.sleep(_SCHEDULING_POLL_SECONDS)
        for problem in (await _read_problems(cluster, deployment))[0]:
            if problem.cause is Cause.SCHEDULING:
                pulumi.log.warn(" ".join(str(problem).split()))
                return


async def _read_problems(cluster: LiveCluster, deployment: Declared) -> tuple[list[Problem], list[Object]]:
    objects = []
    with suppress(KubectlError):
        listing = await cluster.run_kubectl("get", RESOURCES, f"--namespace={deployment.namespace}", "--output=json")
        objects = json.loads(listing)["items"]
    problems = list_problems("Deployment", deployment.namespace, deployment.name, objects)
    if any(problem.cause is Cause.SCHEDULING for problem in problems):
        with suppress(KubectlError):
            objects += json.loads(await cluster.run_kubectl("get", *SCALE_UPS, "--output=json"))["items"]
    return problems, objects
