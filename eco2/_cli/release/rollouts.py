"""Confirms that the live pods of Deployments are ready with the expected images."""

import time
from collections.abc import Collection, Sequence

from eco2._base.console import say
from eco2._engine.clusters import Clusters
from eco2._engine.kubectl import Object
from eco2._engine.state import DEPLOYMENT, Resource, State, container_images, metadata_of
from eco2._engine.update import UpdateFailed
from eco2._engine.watcher import PodWatcher, Workload
from infra.library.kubernetes._pod_failures import POLL_SECONDS

_TIMEOUT_SECONDS = 600
"""The default of Pulumi's Kubernetes provider."""
_LOOK_SECONDS = 2


def is_awaited(resource: Resource) -> bool:
    """Returns whether this is a Deployment for which the program lets Pulumi wait."""
    return resource["type"] == DEPLOYMENT and _get_annotation(resource, "pulumi.com/skipAwait") not in ("true", "ready")


def list_deployments(state: State, images: Collection[str]) -> list[Resource]:
    """Returns the awaited Deployments that name one of the images, or whose images are secret."""
    named = ((obj, set(container_images(obj["inputs"]).values())) for obj in filter(is_awaited, state.objects))
    return [obj for obj, own in named if not own or own.intersection(images)]


def wait_until_ready(clusters: Clusters, deployments: Sequence[Resource]) -> None:
    """Expects the images in each resource's ``outputs``. Raises ``UpdateFailed``."""
    watcher, started = PodWatcher(clusters.of_provider), time.monotonic()
    limits = (int(_get_annotation(resource, "pulumi.com/timeoutSeconds") or 0) for resource in deployments)
    seconds, next_check = max([_TIMEOUT_SECONDS, *limits]), started
    while deployments := [resource for resource, live in clusters.fetch(deployments) if not _is_ready(resource, live)]:
        workloads, now = set(map(Workload.of_resource, deployments)), time.monotonic()
        names = ", ".join(sorted(map(str, workloads)))
        if now - started > seconds:
            raise UpdateFailed(f"The pods of {names} are not ready after {seconds} s.")
        if now >= next_check:
            say(f"Waiting for the pods of {names} ...")
            next_check = now + POLL_SECONDS
            if failure := watcher.find_failure(workloads, now):
                raise UpdateFailed(failure)
        time.sleep(_LOOK_SECONDS)


def _is_ready(resource: Resource, live: Object | None) -> bool:
    name = Workload.of_resource(resource)
    if live is None or not container_images(resource["outputs"]).items() <= container_images(live).items():
        found = f"now names {' and '.join(container_images(live).values())}" if live else "does not exist"
        raise UpdateFailed(f"The Deployment {name} {found}. Something else has changed it.")
    status, wanted = live["status"], live["spec"]["replicas"]
    counts = {status.get(key, 0) for key in ("replicas", "updatedReplicas", "availableReplicas")}
    is_ready = counts == {wanted} and status.get("observedGeneration", 0) >= live["metadata"]["generation"]
    if is_ready and not wanted:
        say(f"{name} is scaled to zero, so it has no pod to check.")
    if not is_ready and live["spec"].get("paused"):
        resume = f"kubectl -n {name.namespace} rollout resume deployment/{name.name}"
        raise UpdateFailed(f"The Deployment {name} is paused. Run: {resume}")
    return bool(is_ready)


def _get_annotation(resource: Resource, key: str) -> str:
    return str(metadata_of(resource).get("annotations", {}).get(key, ""))
