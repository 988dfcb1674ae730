"""Finds the changes that delete nothing, but can stop a service or keep it from its data."""

import re
from collections.abc import Iterator

from eco2._cli.preview import mounts, pods
from eco2._cli.preview.differences import get_value_at_path
from eco2._cli.preview.report import Report, Section
from eco2._engine.events import Json, Step
from eco2._engine.markers import SECRET, UNKNOWN

_REPLICA_PATHS = ("spec.replicas", "spec.instances", "spec.maxReplicaCount")
_STORE_VERSIONS = {
    "rabbitmq.com/RabbitmqCluster": ("spec.image",),
    "postgresql.cnpg.io/Cluster": ("spec.imageName", "spec.imageCatalogRef.major"),
    "kafka.strimzi.io/Kafka": ("spec.kafka.version",),
    "monitoring.coreos.com/Prometheus": ("spec.version",),
}
"""The paths of a store's version or image."""
_CLOUD_VERSIONS = ("engineVersion", "databaseVersion")


def add_changes(report: Report, stack: list[Step]) -> None:
    for step in stack:
        if step.operation in ("update", "replace"):
            lines = [*mounts.find_hidden_data(step), *_find_stopped_pods(step), *_find_major_versions(step)]
            if lines:
                report.add(Section.DISRUPTIONS, f"update {step.title}", lines)
        if step.kind == "core/Service" and _loses_pods(step, stack):
            report.add(Section.DISRUPTIONS, step.title, ["its selector no longer matches any pod of this stack"])


def _find_stopped_pods(step: Step) -> Iterator[str]:
    for path in _REPLICA_PATHS:
        if get_value_at_path(step.new, path) == 0 and get_value_at_path(step.old, path) != 0:
            yield "stops all of its pods"


def _find_major_versions(step: Step) -> Iterator[str]:
    old = _read_major_versions(step.kind, step.old)
    for name, version in _read_major_versions(step.kind, step.new).items():
        if old.get(name, version) != version:
            yield f"changes its major version from {old[name]} to {version}, which may not read the stored data"


def _read_major_versions(kind: str, inputs: Json) -> dict[str, str]:
    """Returns the versions by their path, or by their container's name."""
    values = {path: get_value_at_path(inputs, path) for path in _STORE_VERSIONS.get(kind, _CLOUD_VERSIONS)}
    for container in pods.list_store_containers(kind, inputs):
        values[str(container.get("name"))] = container["image"]
    known = {name: value for name, value in values.items() if isinstance(value, str | int | float) and value != UNKNOWN}
    return {name: _parse_major_version(value) for name, value in known.items()}


def _parse_major_version(version_or_image: object) -> str:
    number = re.search(r"\d+", pods.get_name_and_tag(version_or_image).rpartition(":")[2])
    return number[0] if number else "an unknown one"


def _loses_pods(service: Step, stack: list[Step]) -> bool:
    """A Service also loses its pods if only their labels change, or if their workload is deleted."""
    old = pods.get_object(service.old, "spec.selector")
    new = pods.get_object(service.new, "spec.selector")
    if not (old and service.new) or any(marker in str(new) for marker in (SECRET, UNKNOWN)):
        return False
    neighbours = [step for step in stack if step.metadata.get("namespace") == service.metadata.get("namespace")]
    if new and any(pods.has_labels(step.kind, step.new, new) for step in neighbours):
        return False
    return old != new or any(pods.has_labels(step.kind, step.old, old) for step in neighbours)
