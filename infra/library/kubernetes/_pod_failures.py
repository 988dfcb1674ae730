"""Tells pods that will not start from pods that are only slow. Pulumi's hooks and the commands share these rules."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum
from typing import Any

Object = dict[str, Any]

RESOURCES = "pods,replicasets,deployments,statefulsets,events"
"""The resources that the functions of this module expect in ``objects``."""
SCALE_UP_FIELDS = "reason=TriggeredScaleUp"
SCALE_UPS = ("events", "--all-namespaces", f"--field-selector={SCALE_UP_FIELDS}")
"""kubectl's arguments for further ``objects``: a pod may wait for a node that another namespace has requested."""
NOT_PULLED = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "ImageInspectError")
POLL_SECONDS = 10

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
            key, is_unscheduled = (problem.pod["metadata"]["uid"], problem.cause), problem.cause is Cause.SCHEDULING
            if is_unscheduled and _expects_room(problem.pod, objects):
                self._since[key] = now
            patience = _SCHEDULING_PATIENCE_SECONDS if is_unscheduled else _PATIENCE_SECONDS
            may_start = self._may_recover(problem) if problem.cause is Cause.CRASH else _is_pulling(problem, objects)
            if now - self._since.setdefault(key, now) >= patience and not may_start:
                return problem
        return None

    def _may_recover(self, crash: Problem) -> bool:
        """Returns whether the container has had too few attempts, or has been running since the last look."""
        status = next(status for status in container_statuses(crash.pod) if status["name"] == crash.container)
        uid, is_running = crash.pod["metadata"]["uid"], "running" in status["state"]
        before, self._crashes[uid] = self._crashes.get(uid), status["restartCount"] + (not is_running)
        return self._crashes[uid] < _CRASHES or (is_running and self._crashes[uid] == before)


def find_problem(pod: Object) -> Problem | None:
    """Returns what keeps the pod from running at this moment, except for a volume or a Secret that it waits for."""
    if "deletionTimestamp" in pod["metadata"] or pod["status"].get("phase") in ("Succeeded", "Failed"):
        return None
    for condition in pod["status"].get("conditions", ()):
        message = re.split(r" (?:no new claims to deallocate, )?preemption:", condition.get("message", ""))[0]
        if condition.get("reason") == "Unschedulable" and "persistentvolumeclaim" not in message.lower():
            return Problem(pod, Cause.SCHEDULING, message, _NO_ROOM if "Insufficient" in message else "")
    return next(filter(None, (_find_container_problem(pod, status) for status in container_statuses(pod))), None)


def list_problems(kind: str, namespace: str, name: str, objects: Sequence[Object]) -> list[Problem]:
    """Returns the problems of a workload's newest pods. Pods of its earlier versions do not count."""
    neighbours = [obj for obj in objects if obj["metadata"].get("namespace") == namespace]
    return list(filter(None, map(find_problem, _list_newest_pods(kind, name, neighbours))))


def container_statuses(pod: Object) -> list[Object]:
    return [*pod["status"].get("initContainerStatuses", ()), *pod["status"].get("containerStatuses", ())]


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


def _find_container_problem(pod: Object, status: Object) -> Problem | None:
    name, state = status["name"], status["state"]
    reason, message = (state.get("waiting", {}).get(key, "") for key in ("reason", "message"))
    if reason in NOT_PULLED:
        return Problem(pod, Cause.IMAGE, status["image"], message, name)
    if reason in ("CreateContainerConfigError", "CreateContainerError") and not message.endswith('" not found'):
        return Problem(pod, Cause.CONTAINER, message, container=name)
    end = state.get("terminated") or status.get("lastState", {}).get("terminated")
    if status["ready"] or not end or pod["spec"].get("restartPolicy") == "Never":
        return None
    how = "ran out of memory" if end.get("reason") == "OOMKilled" else f"exited with code {end['exitCode']}"
    return Problem(pod, Cause.CRASH, f"the container {name} {how}.", end.get("message", ""), name)


def _is_pulling(problem: Problem, objects: Sequence[Object]) -> bool:
    """Reads the events, because the status keeps showing the last error while the kubelet pulls again."""
    started, failed = (_last_event_time(problem.pod, objects, reason) for reason in ("Pulling", "Failed"))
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
