"""Merges the logs of a stack's pods. Unlike `kubectl logs`, it sorts them by time, and follows new pods too."""

import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from queue import Empty, Queue

from eco2._base.console import replace_control_characters, say
from eco2._base.parallel import run_in_parallel
from eco2._cli.release.processes import read_workloads, select_processes
from eco2._cli.stack import Stack
from eco2._cli.workloads import find_owning_workload
from eco2._engine.kubectl import (
    ClusterClient,
    ClusterError,
    Object,
    Unreachable,
    labels_of,
    name_of,
    namespace_of,
    namespaced_name,
)
from infra.library.kubernetes.labels import PART_OF
from infra.library.kubernetes.pod_failures import container_statuses

_POLL_SECONDS = 3
_PARALLEL_READS = 8
_BUFFERED_LINES = 1000
_POD_OWNERS = {
    "RabbitmqCluster": "{name}-server",
    "Cluster": "{name}",
    "Prometheus": "prometheus-{name}",
    "Alertmanager": "alertmanager-{name}",
    "KafkaNodePool": "{kafka}-{name}",
}
"""The name of the object that owns an operator's pods, by the kind that the stack declares."""


@dataclass
class _Log:
    """The log of one run of a container."""

    title: str
    arguments: tuple[str, ...]
    is_running: bool
    last_time: datetime | None = None

    def format_new_lines(self, lines: Iterable[str]) -> Iterator[tuple[datetime, str]]:
        """Skips what an earlier call has yielded, because Kubernetes resumes a log only at a whole second."""
        seen = self.last_time
        for line in lines:
            stamp, _, text = line.rstrip("\r\n").partition(" ")
            with suppress(ValueError):
                written = datetime.fromisoformat(stamp)
                if seen is None or written > seen:
                    self.last_time = written
                    yield written, f"{self.title} | {replace_control_characters(text.expandtabs())}"


def show_logs(stack: Stack, processes: Sequence[str], *, tail: int, follow: bool) -> None:
    """Prints the logs of the pods that run these processes. Raises ``CliError``."""
    cluster = stack.cluster()
    workloads = read_workloads(stack, cluster, "Deployment", "Job", "StatefulSet")
    chosen = [
        workload for name in processes for workload in select_processes([*workloads, *_list_servers(stack)], name)
    ]
    paths = set(map(namespaced_name, chosen or list(filter(_belongs_to_app, workloads)) or workloads))
    logs = _find_logs(cluster, paths)
    if not logs:
        sys.stderr.write(f"No container of {', '.join(sorted(paths))} has started.\n")
    ends = run_in_parallel(lambda log: _read_end(cluster, log, tail), list(logs.values()), at_once=_PARALLEL_READS)
    for _, line in sorted((entry for end in ends for entry in end), key=lambda entry: entry[0]):
        say(line)
    if follow:
        with suppress(KeyboardInterrupt), cluster.command() as kubectl:
            _follow(cluster, kubectl, paths, logs)


def _list_servers(stack: Stack) -> Iterator[Object]:
    """Yields the names of the workloads that operators run for the stack."""
    kafka = next(iter(stack.list_object_names("Kafka")), "").partition("/")[2]
    for kind, owner in _POD_OWNERS.items():
        for namespace, _, name in (path.partition("/") for path in stack.list_object_names(kind)):
            yield {"metadata": {"namespace": namespace, "name": owner.format(name=name, kafka=kafka)}}


def _belongs_to_app(workload: Object) -> bool:
    """Returns False for stores and operators."""
    labels = labels_of(workload["spec"]["template"])
    return workload["kind"] != "StatefulSet" and labels.get("app.kubernetes.io/part-of") == PART_OF


def _find_logs(cluster: ClusterClient, paths: set[str]) -> dict[str, _Log]:
    """Returns the latest log of each container of these workloads, by the container's ID."""
    logs = {}
    for namespace in {path.partition("/")[0] for path in paths}:
        for pod in cluster.fetch("pods", f"--namespace={namespace}"):
            for status in container_statuses(pod) if find_owning_workload(pod) in paths else ():
                name = status["name"]
                is_first = status["name"] == pod["spec"]["containers"][0]["name"]
                arguments = ("logs", name_of(pod), f"--namespace={namespace_of(pod)}", f"--container={name}")
                title = name_of(pod) if is_first else f"{name_of(pod)}/{name}"
                if identity := status.get("containerID"):
                    logs[identity] = _Log(title, (*arguments, "--timestamps"), "running" in status["state"])
    return logs


def _read_end(cluster: ClusterClient, log: _Log, tail: int) -> list[tuple[datetime, str]]:
    try:
        # Even with --tail=0, the last line tells where to resume.
        lines = list(log.format_new_lines(cluster.run(*log.arguments, f"--tail={tail or 1}").split("\n")))
    except Unreachable as error:
        sys.stderr.write(f"warning: the log of {log.title} cannot be read. {error}\n")
        return []
    return lines if tail else []


def _follow(cluster: ClusterClient, kubectl: Sequence[str], paths: set[str], logs: dict[str, _Log]) -> None:
    lines: Queue[str] = Queue(_BUFFERED_LINES)
    streams: dict[str, _Stream] = {}
    try:
        while True:
            streams = {identity: stream for identity, stream in streams.items() if stream.is_alive()}
            try:
                for identity, found in _find_logs(cluster, paths).items():
                    # A container that has ended since the last look is read once more.
                    was_running = identity not in logs or logs[identity].is_running
                    if was_running and identity not in streams:
                        logs.setdefault(identity, found).is_running = found.is_running
                        streams[identity] = _Stream(kubectl, logs[identity], lines)
            except ClusterError as error:
                sys.stderr.write(f"warning: cannot look for new pods. {error}\n")
            deadline = time.monotonic() + _POLL_SECONDS
            with suppress(Empty):
                while (seconds := deadline - time.monotonic()) > 0:
                    say(lines.get(timeout=seconds))
    finally:
        for stream in streams.values():
            stream.kubectl.kill()


class _Stream(threading.Thread):
    """Copies a log's new lines into a queue, until the container or the connection ends."""

    def __init__(self, kubectl: Sequence[str], log: _Log, lines: Queue[str]) -> None:
        super().__init__(daemon=True)
        since = [f"--since-time={log.last_time.isoformat(timespec='seconds')}"] if log.last_time else []
        command = [*kubectl, *log.arguments, "--follow", *since]
        self.kubectl = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self._log = log
        self._lines = lines
        self.start()

    def run(self) -> None:
        with self.kubectl:
            received = (line.decode(errors="replace") for line in self.kubectl.stdout or ())
            for _, line in self._log.format_new_lines(received):
                self._lines.put(line)
