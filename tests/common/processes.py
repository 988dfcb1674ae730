"""Inspects and controls the lab's processes from the host."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from lab.kubernetes import cgroups

LAB = "/eco2-lab/"
"""This appears in the cgroup path of every process on a node."""


@contextmanager
def frozen(pids: list[int]) -> Iterator[None]:
    """Suspends the processes during the block, like a hung node: connections stay open, but nothing responds."""
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


def list_decoders(parent: int) -> list[int]:
    """Returns the running decoder processes of a process."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # the process may have ended
            if int(_read_stat(int(process.name))[1]) == parent and b"photos" in (process / "cmdline").read_bytes():
                found.append(int(process.name))
    return sorted(found)


def process_seconds(pid: int) -> float:
    """Returns the CPU seconds of a process, including the children that have ended."""
    return sum(map(int, _read_stat(pid)[11:15])) / os.sysconf("SC_CLK_TCK")


def _read_stat(pid: int) -> list[str]:
    """Returns the fields after the program's name."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


@contextmanager
def memory_within(growth_bytes: int, pids: list[int]) -> Iterator[None]:
    """Asserts that none of these processes exits or grows by more than ``growth_bytes`` during the block."""
    for pid in pids:
        Path(f"/proc/{pid}/clear_refs").write_text("5")  # reset the peak
    before = {pid: _peak_bytes(pid) for pid in pids}
    yield
    growth = {pid: _peak_bytes(pid) - before[pid] for pid in pids}
    assert max(growth.values()) < growth_bytes, f"memory grew too much (bytes by process): {growth}"


def _peak_bytes(pid: int) -> int:
    status = Path(f"/proc/{pid}/status").read_text()
    [line] = [line for line in status.splitlines() if line.startswith("VmHWM:")]
    return int(line.split()[1]) * 1024


def pod_seconds() -> dict[str, float]:
    """Returns the CPU seconds of each lab pod by UID. Kubelet reports the same, but only every ten seconds."""
    found = {}
    for hierarchy in cgroups.list_controller_hierarchies(Path("/proc/mounts").read_text()):
        for group in (hierarchy / cgroups.GROUP).rglob("pod*"):
            uid = group.name.removeprefix("pod")
            with suppress(OSError):  # the pod may have terminated
                if (usage := group / "cpuacct.usage").exists():
                    found[uid] = int(usage.read_text()) / 1e9
                elif (group / "cgroup.controllers").exists():
                    found[uid] = int((group / "cpu.stat").read_text().split()[1]) / 1e6
    return found


def group_seconds(pid: int) -> float:
    """Returns the CPU seconds of a process's cgroup, which is its container."""
    groups = [line.split(":", 2)[2].lstrip("/") for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines()]
    for hierarchy in cgroups.list_controller_hierarchies(Path("/proc/mounts").read_text()):
        for group in groups:
            if (usage := hierarchy / group / "cpuacct.usage").exists():
                return int(usage.read_text()) / 1e9
            if (hierarchy / group / "cgroup.controllers").exists():
                return int((hierarchy / group / "cpu.stat").read_text().split()[1]) / 1e6
    raise AssertionError(f"process {pid} is not in a cgroup with CPU accounting")


def machine_seconds() -> float:
    """Returns the CPU seconds used by programs and interrupts since boot, summed over all cores."""
    user, nice, system, _, _, *interrupts = _processor_seconds()[:7]
    return user + nice + system + sum(interrupts)


def stolen_seconds() -> float:
    """Returns the CPU steal in seconds since boot, summed over all cores."""
    return _processor_seconds()[7]


def _processor_seconds() -> list[float]:
    ticks = Path("/proc/stat").read_text().splitlines()[0].split()[1:]
    return [int(tick) / os.sysconf("SC_CLK_TCK") for tick in ticks]
