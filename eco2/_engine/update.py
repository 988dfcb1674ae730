"""Runs `pulumi up`, and cancels it if a pod will not start. A cancelled update still saves its state."""

import time
from collections.abc import Callable

from eco2._base.console import say, say_to_stderr
from eco2._base.errors import CliError
from eco2._engine.clusters import Clusters
from eco2._engine.events import Events
from eco2._engine.history import INTERRUPTED
from eco2._engine.jobs import JobOutput, is_own_job, stop_job
from eco2._engine.pulumi import Pulumi, Show
from eco2._engine.recovery import clear_pending_creations, refresh
from eco2._engine.state import State
from eco2._engine.stuck_pods import StuckPods
from eco2._engine.watcher import PodWatcher, Workload
from infra.library.kubernetes.pod_failures import POLL_SECONDS


class UpdateFailed(CliError):
    """The update has begun, and may have changed the cluster."""


class WatchedUpdate:
    def __init__(self, pulumi: Pulumi, clusters: Clusters, show_progress: Callable[[], None] = lambda: None) -> None:
        self._pulumi = pulumi
        self._clusters = clusters
        self._show_progress = show_progress
        self.events = Events()
        self._watcher = PodWatcher(clusters.of_provider)
        self._stuck_pods = StuckPods(clusters.of_provider)
        self._jobs = JobOutput(self.events, clusters)
        self._failure = ""
        self._next_look = time.monotonic() + POLL_SECONDS

    def run(self, *options: str, show: Show) -> State:
        """Returns the new state. Raises ``UpdateFailed`` and ``StackLocked``."""
        arguments = ("up", "--yes", "--skip-preview", *options)
        try:
            outcome = self._pulumi.operate(*arguments, show=show, events=self.events, must_stop=self._supervise)
        except (KeyboardInterrupt, OSError):
            self._clean_up(stops_jobs=True)
            raise
        self._jobs.show_new_lines()
        if self._failure or outcome.code:
            self._clean_up(stops_jobs=False)
            cause = "Pulumi was killed." if outcome.code < 0 else "Pulumi has printed the cause above."
            raise UpdateFailed(self._failure or cause)
        self.replace_stuck_pods()
        if failure := self.find_earlier_failure():
            raise UpdateFailed(failure)
        return clear_pending_creations(self._pulumi, State.read(self._pulumi))

    def replace_stuck_pods(self) -> None:
        self._stuck_pods.retry_deployments(Workload.of_steps(self.events.running))
        # Pulumi waits neither for every operator, nor for a StatefulSet that an earlier update has corrected.
        kept = (step for step in self.events.steps.values() if step.operation in ("same", "update"))
        self._stuck_pods.unblock_stateful_sets(Workload.of_steps([*kept, *self.events.running]))

    def find_failure(self, now: float) -> str:
        """Returns the error of a pod that Pulumi waits for and that will not start, or ""."""
        # A cloud resource may be the nodes or the database that the pods need.
        if any(not step.type.startswith(("kubernetes:", "pulumi:")) for step in self.events.running):
            return ""
        return self._watcher.find_failure(Workload.of_steps(self.events.running), now)

    def find_earlier_failure(self) -> str:
        """Returns the error of a failed rollout that Pulumi did not wait for, because its Deployment is unchanged."""
        unchanged = (step for step in self.events.steps.values() if step.operation == "same")
        return self._watcher.find_failed_rollout(Workload.of_steps(unchanged))

    def _supervise(self) -> bool:
        """Shows the progress and replaces stuck pods, at intervals. Returns whether the update must stop."""
        if time.monotonic() >= self._next_look:
            self._show_progress()
            self._jobs.show_new_lines()
            if self.events.running:
                self.replace_stuck_pods()
            self._failure = self.find_failure(time.monotonic())
            self._next_look = time.monotonic() + POLL_SECONDS
        if self._failure:
            say("The update cannot succeed. Cancelling it ...")
        return bool(self._failure)

    def _clean_up(self, *, stops_jobs: bool) -> None:
        """Refreshes the objects of unfinished steps.

        The Kubernetes provider does not record an update that is cancelled while it waits, although the cluster has
        applied it. Without a refresh, a return to the earlier values would change nothing.
        """
        steps = [step for urn, step in self.events.writes.items() if not self.events.succeeded.get(urn)]
        urns = {step.urn for step in steps if step.type.startswith("kubernetes:") and step.operation == "update"}
        try:
            for step in steps if stops_jobs else ():
                if is_own_job(step.type, step.new.get("metadata") or {}):
                    stop_job(self._clusters.of_provider(step.provider), step.new["metadata"])
                    urns |= {step.urn} & {resource["urn"] for resource in State.read(self._pulumi).resources}
            if urns:
                refresh(self._pulumi, urns, *([] if self.events.has_summary else [f"--message={INTERRUPTED}"]))
        except CliError as error:
            say_to_stderr(f"warning: Pulumi's state may lack changes of this update. Run `pulumi refresh`. {error}")
