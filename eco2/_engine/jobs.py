"""Shows the output of the components' Jobs, such as a migration, and stops them. They are safe to run again."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from eco2._base.console import say, say_to_stderr
from eco2._base.errors import CliError
from eco2._engine.clusters import Clusters
from eco2._engine.events import Events, Step
from eco2._engine.kubectl import ClusterClient
from infra.library.engine.resource_types import JOB
from infra.library.kubernetes.pod_failures import sanitize

_MAX_LINES = 500
_GRACE_SECONDS = 5
"""A container's main process ignores SIGTERM unless it has a handler, so it usually runs until the end of this time."""


def is_from_components(metadata: Mapping[str, Any]) -> bool:
    labels = metadata.get("labels")
    return isinstance(labels, Mapping) and labels.get("app.kubernetes.io/part-of") == "eco2"


def is_own_job(type_: str, metadata: Mapping[str, Any]) -> bool:
    return type_ == JOB and is_from_components(metadata)


def stop_job(cluster: ClusterClient, metadata: Mapping[str, Any]) -> None:
    """Deletes a Job, and waits until its pods are gone. Raises ``ClusterError``."""
    name = metadata["name"]
    namespace = f"--namespace={metadata['namespace']}"
    say_to_stderr(f"Stopping the Job {metadata['namespace']}/{name} ...")
    cluster.run("delete", "job", name, namespace, "--ignore-not-found")
    pods = ("pods", f"--selector=job-name={name}", namespace)
    cluster.run("delete", *pods, "--ignore-not-found", f"--grace-period={_GRACE_SECONDS}")


class JobOutput:
    """Prints the logs of the Jobs that an update runs."""

    def __init__(self, events: Events, clusters: Clusters) -> None:
        self._events = events
        self._clusters = clusters
        self._shown: dict[str, set[str]] = {}
        self._complete: set[str] = set()

    def show_new_lines(self) -> None:
        for urn, step in self._events.writes.items():
            if urn not in self._complete and is_own_job(step.type, step.new.get("metadata") or {}):
                with suppress(CliError):
                    self._show_log(step)
        self._complete = set(self._events.succeeded)

    def _show_log(self, step: Step) -> None:
        name = step.new["metadata"]["name"]
        namespace = step.new["metadata"]["namespace"]
        options = (f"--selector=job-name={name}", f"--namespace={namespace}", "--timestamps", f"--tail={_MAX_LINES}")
        lines = dict.fromkeys(filter(None, self._clusters.of_provider(step.provider).run("logs", *options).split("\n")))
        for stamp, _, text in sorted((line.partition(" ") for line in lines), key=lambda parts: parts[0]):
            if f"{stamp} {text}" not in self._shown.get(step.urn, ()):
                say(f"{name} | {sanitize(text)}")
        self._shown[step.urn] = set(lines)
