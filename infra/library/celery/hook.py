"""The volume, mounts and variables that load the hook into every Python process of a pod."""

from dataclasses import dataclass

from pulumi_kubernetes.core import v1 as core

from .checks import LAUNCHER_FOLDER

IMPORT_FOLDERS = [f"{prefix}/lib/python3{minor}.zip" for prefix in ("/usr/local", "/usr") for minor in range(9, 16)]
"""Python always has ``PREFIX/lib/python3XX.zip`` on ``sys.path``, also in a virtual environment, and accepts a folder
there. No image has that file. PYTHONPATH would not do: it replaces the image's own value, and entrypoints overwrite it.
"""


@dataclass(frozen=True)
class LauncherMount:
    env: list[core.EnvVarArgs]
    volume: core.VolumeArgs
    mounts: list[core.VolumeMountArgs]


def launcher_mount(config_map: str) -> LauncherMount:
    """Mounts the launcher's ConfigMap. The container must also get a broker user's Secret through ``envFrom``."""
    folders = (LAUNCHER_FOLDER, *IMPORT_FOLDERS)
    return LauncherMount(
        # Kubernetes expands the reference. The copy survives an entrypoint that exports another CELERY_BROKER_URL.
        env=[core.EnvVarArgs(name="ECO2_BROKER_URL", value="$(CELERY_BROKER_URL)")],
        volume=core.VolumeArgs(name=config_map, config_map=core.ConfigMapVolumeSourceArgs(name=config_map)),
        mounts=[core.VolumeMountArgs(name=config_map, mount_path=folder, read_only=True) for folder in folders],
    )
