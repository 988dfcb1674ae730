"""Removes what a killed pytest run leaves behind. The run's temporary folder identifies what it owns."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from eco2._base.errors import CliError
from eco2._base.processes import command_succeeds, process_exists, run
from eco2._cli.containers.podman import SETTINGS
from lab.kubernetes.cgroups import list_cgroup_hierarchies
from lab.records import LabRecord
from lab.teardown import tear_down_lab

OWNER = "ECO2_TEST_FOLDER"
"""Set this environment variable to the folder. Every process that inherits it is killed."""
DOCKER_CGROUP = "eco2-docker-"
"""The cgroup of a test's Docker engine has this prefix, followed by the ID of its pytest process."""
_KILL_SECONDS = 30


@contextmanager
def cleaned_up_folder(with_lab: bool) -> Iterator[Path]:
    """Yields a temporary folder. A watchdog cleans up when its input closes, so also after this process is killed."""
    folder = tempfile.mkdtemp(prefix="eco2-")
    os.chmod(folder, 0o755)  # Some tests run commands as another user.
    watchdog = [sys.executable, "-m", __name__, folder, *(["--lab"] if with_lab else [])]
    with subprocess.Popen(watchdog, stdout=subprocess.DEVNULL, stdin=subprocess.PIPE, start_new_session=True):
        yield Path(folder)


def find_processes(folder: str) -> set[int]:
    found = set()
    for file in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            # Podman's helpers end with their containers, and its DNS server also serves other containers.
            is_podman = (file / "comm").read_bytes() in (b"conmon\n", b"aardvark-dns\n")
            if not is_podman and f"{OWNER}={folder}".encode() in (file / "environ").read_bytes().split(b"\0"):
                found.add(int(file.name))
    return found


def kill_processes(folder: str) -> None:
    deadline = time.monotonic() + _KILL_SECONDS
    while (processes := find_processes(folder)) and time.monotonic() < deadline:
        for process in processes:
            with suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
        time.sleep(0.1)


def remove_containers(engine: str, folder: str) -> None:
    """Removes the containers whose Compose files or mounts are in the folder, with their volumes and networks."""
    settings = SETTINGS / "containers.conf"
    environment = {"CONTAINERS_CONF": str(settings)} if settings.exists() else {}
    try:
        ids = run([engine, "ps", "--all", "--quiet"], environment=environment).split()
    except (OSError, CliError):
        return  # This engine is not installed or not running.
    containers = json.loads(run([engine, "inspect", *ids], environment=environment)) if ids else []
    if owned := [container for container in containers if f"{folder}/" in json.dumps(container)]:
        options = ["--time=0", "--depend"] if engine == "podman" else []
        run([engine, "rm", "--force", "--volumes", *options, *(item["Id"] for item in owned)], environment=environment)
    volumes = {mount.get("Name", "") for container in owned for mount in container["Mounts"]}
    networks = {name for container in owned for name in container["NetworkSettings"].get("Networks") or ()}
    for kind, names in (("volume", volumes), ("network", networks)):
        for name in (name for name in names if name.startswith("eco2-")):
            command_succeeds([engine, kind, "rm", name], environment)


def unmount_below(folder: str) -> None:
    """An interrupted image build leaves its container's file system mounted."""
    points = (line.split()[1] for line in Path("/proc/mounts").read_text().splitlines())
    for point in sorted((point for point in points if point.startswith(f"{folder}/")), reverse=True):
        command_succeeds(["umount", point])


def remove_cgroups(name: str) -> bool:
    """Whether they are gone. A cgroup cannot be removed until its processes have ended."""
    roots = [hierarchy / name for hierarchy in list_cgroup_hierarchies(Path("/proc/mounts").read_text())]
    for root in roots:
        for group, _, _ in os.walk(root, topdown=False):
            with suppress(OSError):
                os.rmdir(group)
    return not any(root.exists() for root in roots)


def clean_up(folder: str, with_lab: bool) -> None:
    kill_processes(folder)
    if with_lab and LabRecord.load():
        tear_down_lab()
    for engine in ("podman", "docker"):
        remove_containers(engine, folder)
    for hierarchy in list_cgroup_hierarchies(Path("/proc/mounts").read_text()):
        for group in hierarchy.glob(f"{DOCKER_CGROUP}*"):
            if not process_exists(int(group.name.removeprefix(DOCKER_CGROUP))):
                remove_cgroups(group.name)
    unmount_below(folder)
    shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    sys.stdin.read()
    clean_up(sys.argv[1], with_lab="--lab" in sys.argv)
