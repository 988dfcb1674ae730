"""Finds the stored files that a pod no longer sees after a change, although their volume remains."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import PurePosixPath

from eco2._cli.preview import pods
from eco2._cli.preview.differences import get_value_at_path
from eco2._engine.events import Json, Step

_TEMPORARY_VOLUMES = {"configMap", "downwardAPI", "emptyDir", "ephemeral", "image", "projected", "secret"}
_DATA_VARIABLES = ("PGDATA", "RABBITMQ_MNESIA_BASE", "RABBITMQ_MNESIA_DIR", "KAFKA_LOG_DIRS", "ETCD_DATA_DIR")
"""Images have defaults for these, so even adding one moves the data directory."""


@dataclass(frozen=True)
class _Container:
    spec: Json
    volumes: dict[str, str]
    """Identifies the storage of each persistent volume, by the volume's name in the pod."""

    @property
    def mounts(self) -> dict[PurePosixPath, Json]:
        mounts = pods.list_objects(self.spec, "volumeMounts")
        return {PurePosixPath(str(mount.get("mountPath"))): mount for mount in mounts}

    @property
    def variables(self) -> dict[str, object]:
        return {str(entry.get("name")): entry.get("value") for entry in pods.list_objects(self.spec, "env")}

    def list_named_paths(self) -> set[PurePosixPath]:
        """Returns the absolute paths in the variables and on the command line."""
        texts = [*self.variables.values(), *(self.spec.get("command") or ()), *(self.spec.get("args") or ())]
        lines = (text for text in texts if isinstance(text, str) and "\n" not in text)
        words = (word for line in lines for word in line.replace("=", " ").split())
        return {PurePosixPath(word) for word in words if word.startswith("/")}

    def locate(self, path: PurePosixPath) -> tuple[str, PurePosixPath] | None:
        """Returns the storage behind a path and the place within it, or None if the files there are temporary."""
        for folder in (path, *path.parents):
            if mount := self.mounts.get(folder):
                storage = self.volumes.get(str(mount.get("name")))
                subpath = str(mount.get("subPath") or mount.get("subPathExpr") or "")
                return (storage, subpath / path.relative_to(folder)) if storage else None
        return None


def find_hidden_data(step: Step) -> Iterator[str]:
    """Yields one line for each path that no longer leads to its stored files."""
    if containers := _read_containers(step.kind, step.new):
        main = next(iter(containers.values()))
        for name, old in _read_containers(step.kind, step.old).items():
            yield from _compare_containers(old, containers.get(name, main))


def _compare_containers(old: _Container, new: _Container) -> Iterator[str]:
    for path in sorted(old.mounts.keys() | new.mounts.keys()):
        if old.locate(path) not in (None, new.locate(path)):
            yield f"no longer sees the stored files at {path}"
    used = set(map(new.locate, new.list_named_paths()))
    for path in sorted(old.list_named_paths() - new.list_named_paths()):
        if old.locate(path) not in (None, *used):
            yield f"is no longer configured to use the stored files at {path}"
    for name in _DATA_VARIABLES:
        if name in new.variables.keys() - old.variables.keys() and any(map(old.locate, old.mounts)):
            yield f"gets {name}, which can move its data directory away from the stored files"


def _read_containers(kind: str, inputs: Json) -> dict[str, _Container]:
    template = pods.get_template(kind, inputs)
    volumes = {
        str(volume.get("name")): _identify_storage(volume)
        for volume in pods.list_objects(template, "spec.volumes")
        if not volume.keys() & _TEMPORARY_VOLUMES
    }
    for claim in pods.list_objects(inputs, "spec.volumeClaimTemplates"):
        name = str(get_value_at_path(claim, "metadata.name"))
        volumes[name] = f"claim template {name}"
    return {str(spec.get("name")): _Container(spec, volumes) for spec in pods.list_objects(template, "spec.containers")}


def _identify_storage(volume: Json) -> str:
    claim = get_value_at_path(volume, "persistentVolumeClaim.claimName")
    return str(claim or {key: source for key, source in volume.items() if key != "name"})
