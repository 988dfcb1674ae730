"""One control group a node, in every hierarchy that the machine has; the kubelet makes the pods' groups below it."""

import os
import signal
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from lab.errors import LabError

GROUP = "eco2-lab"
_DAEMONS = "daemons"
_INHERITED_BY_HAND = ("cpuset.cpus", "cpuset.mems")
"""Files that a new v1 group has empty, so that no process can join it."""
_DAEMONS_WEIGHT = {"cpu.shares": "10240", "cpu.weight": "1000"}
"""Ten times the usual, for control groups of version 1 and 2. With the usual weight, pods that took all of the machine
let the kubelet wait for up to 6 s: its probes ran out, pods in good health were ended, and the node was given up."""
_REMOVAL_SECONDS = 20
_END_SECONDS = 30
_MOUNTS = Path("/proc/mounts")


def hierarchies(mounts: str) -> list[Path]:
    """Mount points of the control group hierarchies with controllers, by the lines of ``/proc/mounts``."""
    return _mounted(mounts, "cgroup") or _mounted(mounts, "cgroup2")


def all_hierarchies(mounts: str) -> list[Path]:
    """Mount points of all control group hierarchies. Kubelet and runc make groups in every one."""
    return _mounted(mounts, "cgroup") + _mounted(mounts, "cgroup2")


def kubelet_root(node: str) -> str:
    """The group that the kubelet gets, as it writes it."""
    return f"/{GROUP}/{node}"


def create(node: str) -> None:
    """Make a node's groups: one for the kubelet's pods, and below it one for the node's own daemons."""
    for hierarchy in hierarchies(_MOUNTS.read_text()):
        path = hierarchy
        for name in (GROUP, node, _DAEMONS):
            if path != hierarchy:
                _delegate(path)
            path = path / name
            path.mkdir(exist_ok=True)
            for file in _INHERITED_BY_HAND:
                if (path / file).exists():
                    (path / file).write_text((path.parent / file).read_text())
        for file, weight in _DAEMONS_WEIGHT.items():
            if (path / file).exists():
                (path / file).write_text(weight)


def join(node: str) -> None:
    """Move the calling process, with all that it will start, into the node's group."""
    for hierarchy in hierarchies(_MOUNTS.read_text()):
        (hierarchy / GROUP / node / _DAEMONS / "cgroup.procs").write_text("0")


def processes() -> set[int]:
    """Every process in the lab's groups."""
    found: set[int] = set()
    for root in _roots():
        for file in root.rglob("cgroup.procs"):
            try:
                found.update(int(pid) for pid in file.read_text().split())
            except FileNotFoundError:
                continue
    return found - {0}


def remove() -> None:
    """Remove all groups of the lab; each must be empty or empty soon."""
    deadline = time.monotonic() + _REMOVAL_SECONDS
    while left := _roots():
        for path in left:
            _remove_tree(path)
        if time.monotonic() > deadline:
            raise LabError(f"{left[0]} is still not empty after {_REMOVAL_SECONDS} s: processes {sorted(processes())}")
        time.sleep(0.05)


def remove_pods(node: str) -> None:
    """Remove the groups that the pods of a dead node have left. Its next kubelet would spend 3 s on each container."""
    for root in _roots():
        for pod in list((root / node).glob("kubepods/**/pod*")):
            _remove_tree(pod)


def end(first: Iterable[int], left: Callable[[], set[int]], whose: str) -> None:
    """Kill processes, and then whatever ``left`` still finds, until there is nothing."""
    kill(first)
    deadline = time.monotonic() + _END_SECONDS
    while found := left():
        if time.monotonic() > deadline:
            raise LabError(f"these processes of {whose} do not end after {_END_SECONDS} s: {sorted(found)}")
        kill(found)
        time.sleep(0.05)


def kill(pids: Iterable[int]) -> None:
    """Kill processes; those that have just ended are no error."""
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def _roots() -> list[Path]:
    """The lab's own group in each hierarchy that has one."""
    roots = [hierarchy / GROUP for hierarchy in all_hierarchies(_MOUNTS.read_text())]
    return [root for root in roots if root.exists()]


def _mounted(mounts: str, kind: str) -> list[Path]:
    fields = [line.split() for line in mounts.splitlines()]
    return [Path(entry[1]) for entry in fields if entry[2] == kind]


def _delegate(path: Path) -> None:
    """Version 2 only: let groups below have the same controllers."""
    available = path / "cgroup.controllers"
    if available.exists():
        (path / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in available.read_text().split()))


def _remove_tree(path: Path) -> None:
    """Remove a group with all below it, but for those that are not empty yet."""
    below = sorted((entry for entry in path.rglob("*") if entry.is_dir()), reverse=True)
    for directory in (*below, path):
        with suppress(OSError):
            directory.rmdir()
