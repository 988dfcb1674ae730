"""Finds out how many CPU cores the model may use, and how many are idle."""

import os
from contextlib import suppress
from pathlib import Path

_CGROUP = Path("/sys/fs/cgroup")
_QUOTA_FILES = (("cpu.max",), ("cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"))
"""The files that hold a container's CPU quota and its period, with cgroup v2 and v1."""
_LOAD = Path("/proc/loadavg")


def count_allowed_cores() -> int:
    """Returns the number of whole cores that the CPU affinity and the container's CPU limit allow, at least 1."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else 1
    for files in _QUOTA_FILES:
        # Without a limit, the quota is "max" or -1.
        with suppress(OSError, ValueError):
            quota, period = (int(word) for name in files for word in (_CGROUP / name).read_text().split())
            if quota > 0:
                cores = min(cores, max(quota // period, 1))
    return cores


def count_idle_cores() -> int:
    """Returns how many of the machine's cores no other thread wants right now, or 0 if the kernel does not say."""
    try:
        runnable = int(_LOAD.read_text().split()[3].partition("/")[0])
    except OSError:
        return 0
    # The calling thread is one of the runnable ones.
    return max((os.cpu_count() or 1) - (runnable - 1), 0)
