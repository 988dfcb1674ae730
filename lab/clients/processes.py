"""Finds and kills the processes of a pod or a container from outside."""

import os
import signal
from contextlib import suppress
from pathlib import Path

from lab.clients.apis import Json


def in_control_group(mark: str) -> list[int]:
    """The processes whose control group has ``mark`` in its path; a pod's has the pod's UID.

    The oldest comes first, and lives as long as its pod or container. Its number need not be the lowest: they wrap.
    """
    started = {}
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has ended meanwhile
            if mark in (entry / "cgroup").read_text():
                started[int(entry.name)] = int((entry / "stat").read_text().rpartition(")")[2].split()[19])
    return sorted(started, key=started.__getitem__)


def running(program: str, mark: str) -> list[int]:
    """Those of them that run ``program``. There must be one."""
    found = []
    for pid in in_control_group(mark):
        with suppress(OSError):
            if Path(f"/proc/{pid}/comm").read_text().strip() == program:
                found.append(pid)
    assert found, f"no {program} runs in {mark}"
    return found


def kill_in(pods: list[Json], program: str) -> None:
    """SIGKILL for this program in each of the pods."""
    kill([pid for pod in pods for pid in running(program, pod["metadata"]["uid"])])


def kill(pids: list[int]) -> None:
    """SIGKILL, from outside: a container's first process cannot be killed from within it."""
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
