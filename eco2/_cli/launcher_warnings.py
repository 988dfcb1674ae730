"""Reads the warnings that the launcher of a CeleryApp's current pods has logged at their start.

It asks the launcher through a port-forward, because Kubernetes rotates logs, and an app can filter or redirect its own.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

import httpx

from eco2._base.parallel import run_in_parallel
from eco2._cli.findings import Finding, failed_finding, quote_message, warning_finding
from eco2._cli.port_forward import forward_pod_port
from eco2._cli.stack import CELERY_APP
from eco2._engine.clusters import Clusters
from eco2._engine.kubectl import ClusterClient, ClusterError, Object, is_ready, name_of, namespace_of, namespaced_name
from eco2._engine.state import Resource, State, metadata_of
from infra.library.engine.resource_types import DEPLOYMENT
from infra.library.kubernetes.labels import PART_OF
from infra.library.kubernetes.pod_failures import list_owned, revision_of

_SUBJECT = "celery"
_PORT_VARIABLE = "ECO2_PROBES_PORT"
"""Only workers and beat have this variable."""
_WORKER_VARIABLE = "ECO2_LONGEST_TASK_SECONDS"
_COPY_CONTAINER = "copy-files"
_SKIPPED_FILE = re.compile(r"(?m)^Skipped .+, which this user cannot read\..+$")
_MISSING_QUEUE = re.compile(
    r"(?:task_default_queue|task_routes\[|The task |The periodic task ).{0,300}?, which has no workers: [^.\n]+\."
)
_LOG_BYTES = 256 * 1024
_ANSWER_SECONDS = 20
_PARALLEL_READS = 4
_MAX_LISTED = 5


@dataclass
class _Report:
    """What is known about one pod."""

    warnings: list[str] = field(default_factory=list)
    unroutable: dict[str, str] = field(default_factory=dict)
    """The queue of each task whose route leads to no Worker."""
    gap: str = ""
    """Why the warnings may be incomplete."""


def check_launchers(clusters: Clusters, state: State) -> Iterator[Finding]:
    """Yields each warning once for each app. A finding fails only if the app cannot send one of its tasks."""
    apps = defaultdict(list)
    for resource in state.objects:
        metadata = metadata_of(resource)
        labels = metadata.get("labels", {})
        is_from_library = labels.get("app.kubernetes.io/part-of") == PART_OF
        if resource["type"] == DEPLOYMENT and CELERY_APP in resource["urn"] and is_from_library:
            apps[resource["provider"], metadata["namespace"], labels["app.kubernetes.io/name"]].append(resource)
    for (provider, namespace, name), deployments in apps.items():
        try:
            cluster = clusters.of_provider(provider)
            pods = _choose_pods(deployments, cluster.fetch("replicasets,pods", f"--namespace={namespace}"))
        except ClusterError as error:
            yield warning_finding(_SUBJECT, f"The settings of {namespace}/{name} were not checked. {error}")
        else:
            yield from _check_app(f"{namespace}/{name}", cluster, pods)


def _choose_pods(deployments: Sequence[Resource], objects: Sequence[Object]) -> list[Object]:
    """Returns one ready pod of each Deployment's newest version. Its other pods have the same settings."""
    chosen = []
    for deployment in deployments:
        versions = list_owned(objects, "Deployment", metadata_of(deployment)["name"])
        pods = list_owned(objects, "ReplicaSet", name_of(max(versions, key=revision_of))) if versions else []
        chosen += [pod for pod in pods if is_ready(pod) and "deletionTimestamp" not in pod["metadata"]][:1]
    return chosen


def _check_app(app: str, cluster: ClusterClient, pods: Sequence[Object]) -> Iterator[Finding]:
    reports = run_in_parallel(lambda pod: _read_report(cluster, pod), pods, at_once=_PARALLEL_READS)
    for warning in dict.fromkeys(warning for report in reports for warning in report.warnings):
        yield warning_finding(_SUBJECT, f"{app}: {quote_message(warning)}")
    for pod, report in zip(pods, reports, strict=True):
        if report.gap:
            logs = f"{cluster.kubectl} -n {namespace_of(pod)} logs {name_of(pod)} --all-containers"
            text = f"The startup warnings of {namespaced_name(pod)} could not all be read. {report.gap}"
            yield warning_finding(_SUBJECT, text, command=logs)
    if not any(_WORKER_VARIABLE in _get_variables(pod) for pod in pods):
        yield warning_finding(_SUBJECT, f"The routes of {app} were not checked, because it has no ready worker.")
    if unroutable := {task: queue for report in reports for task, queue in report.unroutable.items()}:
        queues = _abbreviate(map(repr, unroutable.values()))
        text = (
            f"{app} cannot send these tasks: {_abbreviate(unroutable)}. No Worker consumes {queues}. Add each such "
            "queue to a Worker, or correct the task's route."
        )
        yield failed_finding(_SUBJECT, text)


def _read_report(cluster: ClusterClient, pod: Object) -> _Report:
    port = _get_variables(pod).get(_PORT_VARIABLE)
    report = _ask_launcher(cluster, pod, int(port)) if port else _Report()
    if report.gap:
        with suppress(ClusterError):
            report.warnings += _MISSING_QUEUE.findall(_read_start_of_log(cluster, pod))
    if any(container["name"] == _COPY_CONTAINER for container in pod["spec"].get("initContainers", ())):
        try:
            log = _read_start_of_log(cluster, pod, f"--container={_COPY_CONTAINER}")
            report.warnings += _SKIPPED_FILE.findall(log)[:_MAX_LISTED]
        except ClusterError as error:
            report.gap = report.gap or str(error)
    return report


def _ask_launcher(cluster: ClusterClient, pod: Object, port: int) -> _Report:
    try:
        with forward_pod_port(cluster, pod, port) as address:
            response = httpx.get(f"http://{address}/warnings", timeout=_ANSWER_SECONDS, trust_env=False)
        answer = response.raise_for_status().json()
    except (ClusterError, httpx.HTTPError, ValueError) as error:
        return _Report(gap=quote_message(str(error) or type(error).__name__))
    return _Report(answer["warnings"], answer["unroutable"])


def _read_start_of_log(cluster: ClusterClient, pod: Object, *options: str) -> str:
    return cluster.run(
        "logs", name_of(pod), f"--namespace={namespace_of(pod)}", f"--limit-bytes={_LOG_BYTES}", *options
    )


def _get_variables(pod: Object) -> dict[str, str]:
    """Reads all containers, because a service mesh may put its own first."""
    variables = (variable for container in pod["spec"]["containers"] for variable in container.get("env", ()))
    return {variable["name"]: variable.get("value", "") for variable in variables}


def _abbreviate(names: Iterable[str]) -> str:
    distinct = sorted(set(names))
    rest = len(distinct) - _MAX_LISTED
    return ", ".join(distinct[:_MAX_LISTED]) + (f" and {rest} more" if rest > 0 else "")
