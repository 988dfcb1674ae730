"""Diagnoses pods, and tells those that will not start from slow ones. Pulumi's hooks and all commands share it."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum

from .api import Object

RESOURCES = "pods,replicasets,deployments,statefulsets,events"
"""The resources that the functions of this module expect in ``objects``."""
SCALE_UP_FIELDS = "reason=TriggeredScaleUp"
SCALE_UPS = ("events", "--all-namespaces", f"--field-selector={SCALE_UP_FIELDS}")
"""kubectl's arguments for further ``objects``: a pod may wait for a node that another namespace has requested."""
POLL_SECONDS = 10

_NOT_PULLED = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "ImageInspectError")
_NOT_STARTED = ("CreateContainerConfigError", "CreateContainerError", "RunContainerError")
_PREEMPTION = re.compile(r" (?:no new claims to deallocate, )?preemption:")
"""The rest of the scheduler's message only says that preemption would not help."""
_PATIENCE_SECONDS = 45
_SCHEDULING_PATIENCE_SECONDS = 75
"""This leaves a cluster autoscaler time to announce a node."""
_CRASHES = 3
_NODE_IS_COMING = ("TriggeredScaleUp", "Nominated")
"""The reasons of the events with which Cluster Autoscaler and Karpenter announce a node."""
_NODE_PROVISIONING = timedelta(minutes=15)
"""How long Cluster Autoscaler waits for a node by default."""
_REVISION = "deployment.kubernetes.io/revision"
_LOGIN = re.compile(r"(?<=://)[^/\s]+@")
_NO_ROOM = (
    "Add nodes, or lower the pod's requests. An update needs room for a new pod beside the old one. Replicas "
    "run on different nodes, so each needs that room on its own node. To stop old workers first instead, set "
    "eco2:workerSurge to false."
)


class Cause(Enum):
    CRASH = "keeps crashing"
    IMAGE = "cannot pull its image"
    CONTAINER = "cannot start"
    SCHEDULING = "cannot be scheduled"


@dataclass(frozen=True)
class Problem:
    pod: Object
    cause: Cause
    summary: str
    details: str = ""
    container: str = ""
    may_resolve: bool = False
    """Whether a release should wait, because a volume or a Secret may still come, or a Job may try again."""

    @property
    def container_status(self) -> Object:
        return next(status for status in container_statuses(self.pod) if status["name"] == self.container)

    def __str__(self) -> str:
        metadata = self.pod["metadata"]
        title = f"The pod {metadata['namespace']}/{metadata['name']} {self.cause.value}: {self.summary}"
        return "\n    ".join(map(sanitize, [title, *self.details.strip().splitlines()]))


def sanitize(line: str) -> str:
    """Omits the credentials in URLs, and characters that would control a terminal."""
    return "".join(character if character.isprintable() else " " for character in _LOGIN.sub("...@", line))


class FailureDetector:
    """Remembers since when each pod has had its problem. It never compares this machine's clock with the cluster's."""

    def __init__(self) -> None:
        self._since: dict[tuple[str, Cause], float] = {}
        self._crashes: dict[str, int] = {}

    def find_failure(self, problems: Iterable[Problem], objects: Sequence[Object], now: float) -> Problem | None:
        """Returns a problem that has lasted, and that the cluster is not about to resolve."""
        for problem in problems:
            has_lasted = self._track_duration(problem, objects, now)
            is_recovering = problem.cause is Cause.CRASH and self._track_crashes(problem)
            if has_lasted and not is_recovering and not _is_pulling(problem, objects):
                return problem
        return None

    def _track_duration(self, problem: Problem, objects: Sequence[Object], now: float) -> bool:
        """Records when the problem began, and returns whether it has lasted too long."""
        key = (problem.pod["metadata"]["uid"], problem.cause)
        is_unscheduled = problem.cause is Cause.SCHEDULING
        # The time does not count while the cluster is making room for the pod.
        if key not in self._since or (is_unscheduled and _expects_room(problem.pod, objects)):
            self._since[key] = now
        patience = _SCHEDULING_PATIENCE_SECONDS if is_unscheduled else _PATIENCE_SECONDS
        return now - self._since[key] >= patience

    def _track_crashes(self, crash: Problem) -> bool:
        """Records the number of crashes, and returns whether the container may still recover."""
        uid = crash.pod["metadata"]["uid"]
        is_running = "running" in crash.container_status["state"]
        crashes: int = crash.container_status["restartCount"]
        if not is_running:
            # The latest crash has not led to a restart yet.
            crashes += 1
        has_kept_running = is_running and crashes == self._crashes.get(uid)
        self._crashes[uid] = crashes
        return crashes < _CRASHES or has_kept_running


def diagnose_pod(pod: Object) -> Iterator[Problem]:
    """Yields everything in the pod's status that keeps it from running."""
    for condition in pod["status"].get("conditions", ()):
        if condition["type"] == "PodScheduled" and condition["status"] == "False":
            yield _diagnose_scheduling(pod, condition)
    for status in container_statuses(pod):
        if problem := _diagnose_container(pod, status):
            yield problem


def find_problem(pod: Object) -> Problem | None:
    """Returns the pod's first problem that can fail a release."""
    if "deletionTimestamp" in pod["metadata"] or pod["status"].get("phase") in ("Succeeded", "Failed"):
        return None
    return next((problem for problem in diagnose_pod(pod) if not problem.may_resolve), None)


def list_problems(kind: str, namespace: str, name: str, objects: Sequence[Object]) -> list[Problem]:
    """Returns the problems of a workload's newest pods. Pods of its earlier versions do not count."""
    neighbours = [obj for obj in objects if obj["metadata"].get("namespace") == namespace]
    return list(filter(None, map(find_problem, _list_newest_pods(kind, name, neighbours))))


def container_statuses(pod: Object) -> list[Object]:
    return [*pod["status"].get("initContainerStatuses", ()), *pod["status"].get("containerStatuses", ())]


def last_termination(status: Object) -> Object:
    """Returns how a container has last ended, or an empty dict."""
    return status["state"].get("terminated") or status.get("lastState", {}).get("terminated") or {}


def revision_of(obj: Object) -> int:
    """Returns the revision of a Deployment or a ReplicaSet."""
    return int(obj["metadata"].get("annotations", {}).get(_REVISION, 0))


def list_owned(objects: Iterable[Object], kind: str, name: str) -> list[Object]:
    """Returns the objects whose owner has this kind and name."""
    return [
        obj
        for obj in objects
        if any((owner["kind"], owner["name"]) == (kind, name) for owner in obj["metadata"].get("ownerReferences", ()))
    ]


def _list_newest_pods(kind: str, name: str, objects: Sequence[Object]) -> Iterator[Object]:
    owned = list_owned(objects, kind, name)
    if kind == "Deployment":
        owned = sorted(owned, key=revision_of)[-1:]
    elif kind == "StatefulSet":
        sets = (obj for obj in objects if (obj["kind"], obj["metadata"]["name"]) == (kind, name))
        newest = [obj["status"].get("updateRevision") for obj in sets]
        owned = [pod for pod in owned if pod["metadata"].get("labels", {}).get("controller-revision-hash") in newest]
    for obj in owned:
        yield from [obj] if obj["kind"] == "Pod" else _list_newest_pods(obj["kind"], obj["metadata"]["name"], objects)


def _diagnose_scheduling(pod: Object, condition: Object) -> Problem:
    message = _PREEMPTION.split(condition.get("message", ""))[0]
    advice = _NO_ROOM if "Insufficient" in message else ""
    may_resolve = condition.get("reason") != "Unschedulable" or "persistentvolumeclaim" in message.lower()
    return Problem(pod, Cause.SCHEDULING, message, advice, may_resolve=may_resolve)


def _diagnose_container(pod: Object, status: Object) -> Problem | None:
    name = status["name"]
    waiting = status["state"].get("waiting", {})
    reason = waiting.get("reason", "")
    message = waiting.get("message", "")
    if reason in _NOT_PULLED:
        return Problem(pod, Cause.IMAGE, status["image"], message, name)
    if reason in _NOT_STARTED:
        lacks_object = message.endswith('" not found')
        return Problem(pod, Cause.CONTAINER, message or reason, container=name, may_resolve=lacks_object)
    return _diagnose_crash(pod, status)


def _diagnose_crash(pod: Object, status: Object) -> Problem | None:
    end = last_termination(status)
    policy = pod["spec"].get("restartPolicy", "Always")
    if status["ready"] or not end or (end["exitCode"] == 0 and policy != "Always"):
        return None
    how = "ran out of memory" if end.get("reason") == "OOMKilled" else f"exited with code {end['exitCode']}"
    summary = f"the container {status['name']} {how}."
    return Problem(pod, Cause.CRASH, summary, end.get("message", ""), status["name"], may_resolve=policy == "Never")


def _is_pulling(problem: Problem, objects: Sequence[Object]) -> bool:
    """Reads the events, because the status keeps showing the last error while the kubelet pulls again."""
    started = _last_event_time(problem.pod, objects, "Pulling")
    failed = _last_event_time(problem.pod, objects, "Failed")
    return problem.cause is Cause.IMAGE and started > failed


def _expects_room(pod: Object, objects: Sequence[Object]) -> bool:
    """Returns whether a node is coming, an old pod is finishing its tasks, or a starting pod will soon replace one."""
    if pod["status"].get("nominatedNodeName") or _last_event_time(pod, objects, *_NODE_IS_COMING):
        return True
    return _may_fit_requested_node(pod, objects) or any(
        "deletionTimestamp" in other["metadata"] or _is_starting(other) for other in objects if other["kind"] == "Pod"
    )


def _may_fit_requested_node(pod: Object, objects: Sequence[Object]) -> bool:
    """Cluster Autoscaler gives no event to a pod that fits a node which it is already adding for another pod."""
    earliest = datetime.fromisoformat(pod["metadata"]["creationTimestamp"]) - _NODE_PROVISIONING
    times = (obj.get("lastTimestamp") or obj["eventTime"] for obj in objects if obj.get("reason") == "TriggeredScaleUp")
    is_requested = any(datetime.fromisoformat(time) > earliest for time in times)
    return is_requested and not _last_event_time(pod, objects, "NotTriggerScaleUp")


def _is_starting(pod: Object) -> bool:
    is_active = pod["status"].get("phase") in ("Pending", "Running")
    return is_active and not find_problem(pod) and not all(status["ready"] for status in container_statuses(pod))


def _last_event_time(pod: Object, objects: Sequence[Object], *reasons: str) -> str:
    events = (obj for obj in objects if obj["kind"] == "Event" and obj.get("reason") in reasons)
    own = (event for event in events if event["involvedObject"].get("uid") == pod["metadata"]["uid"])
    return max((str(event.get("lastTimestamp") or event.get("eventTime")) for event in own), default="")
