"""Finds a stack's own images in its live objects, and replaces them."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from eco2._cli.release.releases import images_of
from eco2._cli.stack import Stack
from eco2._engine.history import Update
from eco2._engine.kubectl import ClusterClient, Object, name_of, namespace_of
from eco2._engine.state import Resource, container_images, kubectl_type
from infra.library.engine.resource_types import DEPLOYMENT, JOB, STATEFUL_SET
from infra.library.kubernetes.pod_failures import list_owned

_FIELD_MANAGER = "pulumi-kubernetes"
"""Pulumi's provider takes over the fields of this manager, so its next update has no conflict."""
_WORKLOADS = (
    DEPLOYMENT,
    JOB,
    STATEFUL_SET,
    "kubernetes:apps/v1:DaemonSet",
    "kubernetes:batch/v1:CronJob",
)


@dataclass(frozen=True)
class LiveObject:
    resource: Resource
    live: Object
    cluster: ClusterClient
    fields: Mapping[str, tuple[str, str]]
    """The setting's key and the current image, by the JSON pointer of each field that holds an image."""

    def __str__(self) -> str:
        return f"{self.live['kind']} {namespace_of(self.live)}/{name_of(self.live)}"

    def list_other_images(self, images: Mapping[str, str]) -> list[str]:
        return sorted({image for key, image in self.fields.values() if images.get(key, image) != image})

    def set_images(self, images: Mapping[str, str]) -> Resource:
        """Returns the resource with its new outputs. Raises ``ClusterError`` if an image has changed meanwhile."""
        patch = [
            {"op": operation, "path": path, "value": value}
            for path, (key, image) in self.fields.items()
            for operation, value in (("test", image), ("replace", images.get(key, image)))
        ]
        target = (kubectl_type(self.resource), name_of(self.live), f"--namespace={namespace_of(self.live)}")
        options = ("--type=json", f"--patch={json.dumps(patch)}", f"--field-manager={_FIELD_MANAGER}", "--output=json")
        return {**self.resource, "outputs": json.loads(self.cluster.run("patch", *target, *options))}


def list_recent_images(updates: Sequence[Update], keys: Sequence[str]) -> dict[str, str]:
    """Returns the key of each image of the last successful update and of later attempts."""
    known: dict[str, str] = {}
    for update in updates:
        known |= {image: key for key, image in images_of(update, keys).items()}
        if update.has_succeeded:
            break
    return known


def names_image(resource: Resource, images: Mapping[str, str]) -> bool:
    text = json.dumps(resource.get("inputs"))
    return bool(resource.get("custom")) and any(image in text for image in images)


def find_live_objects(stack: Stack, updates: Sequence[Update], keys: Sequence[str]) -> list[LiveObject]:
    """Returns the stack's Jobs, and the objects whose ``spec`` holds one of its images. Raises ``ClusterError``."""
    known = list_recent_images(updates, keys)
    state = stack.state
    resources = (*state.objects, *state.unrecorded_objects)
    found = stack.clusters.fetch(obj for obj in resources if obj["type"] in _WORKLOADS or names_image(obj, known))
    existing = [(resource, live, stack.clusters.of_provider(resource["provider"])) for resource, live in found if live]
    last_good = next((update for update in updates if update.has_succeeded), None)
    for resource, live, cluster in existing:
        if resource["type"] == DEPLOYMENT and last_good and _was_changed_after(resource, last_good):
            known = dict(_find_successors(live, cluster, known)) | known
    return [
        LiveObject(resource, live, cluster, fields)
        for resource, live, cluster in existing
        if (fields := dict(_find_fields(live.get("spec"), "/spec", known))) or resource["type"] == JOB
    ]


def _was_changed_after(resource: Resource, update: Update) -> bool:
    """The history has only whole seconds."""
    if not (modified := resource.get("modified")) or not update.end_time:
        return True
    return datetime.fromisoformat(modified) > datetime.fromisoformat(update.end_time) + timedelta(seconds=1)


def _find_successors(deployment: Object, cluster: ClusterClient, known: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yields the images that have replaced known ones, with their keys. The history lacks those of a killed update."""
    versions = list_owned(cluster.items("replicasets", namespace_of(deployment)), "Deployment", name_of(deployment))
    for container, image in container_images(deployment).items():
        for earlier in map(container_images, versions):
            if earlier.get(container) in known:
                yield image, known[earlier[container]]


def _find_fields(value: object, path: str, known: Mapping[str, str]) -> Iterator[tuple[str, tuple[str, str]]]:
    if isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _find_fields(item, f"{path}/{str(key).replace('~', '~0').replace('/', '~1')}", known)
    elif isinstance(value, str) and value in known:
        yield path, (known[value], value)
