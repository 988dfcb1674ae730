"""The volumes of a Celery app's pods, and the init container that fills them with the image's files."""

from collections.abc import Iterable
from pathlib import PurePosixPath

from pulumi_kubernetes.core import v1 as core

from ..engine.inputs import merge_maps, reshape
from ..kubernetes.credentials import plain_env
from ..kubernetes.resources import requirements
from ..kubernetes.security import container_context
from .checks import LAUNCHER_FOLDER, SHARED_VOLUME, WRITABLE_VOLUME
from .plan import AppPlan, Process
from .web import Web


class Folders:
    """The folders that one process mounts, in addition to /tmp and the launcher."""

    def __init__(self, plan: AppPlan, process: Process) -> None:
        self._plan = plan
        self._process = process
        self._pod = process.pod or plan.pod
        self._served = sorted(set(map(PurePosixPath, process.static.values()))) if isinstance(process, Web) else []
        shared = plan.shared.folders if plan.shared else ()
        writable = list(self._pod.writable)
        # nginx can read only what is on a volume.
        for folder in self._served:
            if not is_within(folder, ("/tmp", *self._pod.volumes, *shared, *writable)):
                writable.append(str(folder))
        by_volume = {WRITABLE_VOLUME: writable, SHARED_VOLUME: shared}
        self._filled = {name: list(map(PurePosixPath, folders)) for name, folders in by_volume.items() if folders}

    @property
    def volumes(self) -> list[core.VolumeArgs]:
        own = {
            WRITABLE_VOLUME: core.VolumeArgs(name=WRITABLE_VOLUME, empty_dir=core.EmptyDirVolumeSourceArgs()),
            SHARED_VOLUME: claim_volume(SHARED_VOLUME, self._plan.shared_name),
        }
        distinct = {volume.name: volume for volume in self._pod.volumes.values()}
        return [*distinct.values(), *(own[name] for name in self._filled)]

    @property
    def mounts(self) -> list[core.VolumeMountArgs]:
        """Writable and shared folders are subpaths. This also hides lost+found, which only root can read."""
        return [
            *(core.VolumeMountArgs(name=volume.name, mount_path=path) for path, volume in self._pod.volumes.items()),
            *(
                core.VolumeMountArgs(name=name, mount_path=str(path), sub_path=str(path).lstrip("/"))
                for name, paths in self._filled.items()
                for path in paths
            ),
        ]

    @property
    def init_containers(self) -> list[core.ContainerArgs]:
        """The container that fills the volumes. It gets no secrets, and bypasses the image's entrypoint."""
        if not self._filled:
            return []
        plan = self._plan
        variables = merge_maps(self._plan.env, self._process.env)
        mounts = {plan.launcher_name: LAUNCHER_FOLDER, **{name: f"/{name}" for name in self._filled}}
        container = core.ContainerArgs(
            name="copy-files",
            image=plan.image,
            image_pull_policy=plan.cluster.images.pull_policy,
            command=self._build_copy_command(),
            env=reshape(lambda known: plain_env({"PATH": known["PATH"]}) if "PATH" in known else None, variables),
            termination_message_policy="FallbackToLogsOnError",
            resources=requirements(self._process.resources),
            security_context=container_context(),
            volume_mounts=[core.VolumeMountArgs(name=name, mount_path=path) for name, path in mounts.items()],
        )
        return [container]

    def _build_copy_command(self) -> list[str]:
        command = ["python", "-I", "-S", f"{LAUNCHER_FOLDER}/eco2_folders.py"]
        for name, paths in self._filled.items():
            for path in paths:
                command += ["--fill", f"/{name}", str(path)]
        return [*command, *(f"--served={path}" for path in self._served)]


def is_within(path: PurePosixPath | str, folders: Iterable[str]) -> bool:
    return any(PurePosixPath(path).is_relative_to(folder) for folder in folders)


def claim_volume(name: str, claim: str) -> core.VolumeArgs:
    source = core.PersistentVolumeClaimVolumeSourceArgs(claim_name=claim)
    return core.VolumeArgs(name=name, persistent_volume_claim=source)
