"""Measures how busy the machine's cores are."""

from pathlib import Path
from typing import NamedTuple

STATISTICS = Path("/proc/stat")


class CpuTicks(NamedTuple):
    """Clock ticks since boot, summed over all cores."""

    busy: int
    idle: int


def read_cpu_ticks() -> CpuTicks:
    """Time that the hypervisor has given to other machines counts as busy, because the lab could not use it."""
    user, nice, system, idle, iowait, irq, softirq, steal = map(int, STATISTICS.read_text().split()[1:9])
    return CpuTicks(busy=user + nice + system + irq + softirq + steal, idle=idle + iowait)


def measure_busy_percent(since: CpuTicks) -> int:
    now = read_cpu_ticks()
    return round(100 * (now.busy - since.busy) / max(sum(now) - sum(since), 1))
