"""Measures the machine's current speed and its CPU steal.

A virtual core is often one hyperthread, which runs at half speed while another tenant uses its sibling. This varies by
the minute and by core, and no counter shows it. The steal counter shows only the time in which a core has work but the
host does not run it.
"""

import os
import statistics
import subprocess
import sys
from collections.abc import Callable

from tests.common.processes import machine_seconds, stolen_seconds

_PROGRAM = """
import os, sys, time
def add():
    total = 0
    for number in range(2_000_000):
        total += number
os.sched_setaffinity(0, {int(sys.argv[1])})
began = time.perf_counter()
add()
print(5 * (time.perf_counter() - began))
"""


def core_seconds() -> float:
    """Times ten million Python additions on all cores at once, and returns the mean."""
    command = (sys.executable, "-S", "-c", _PROGRAM)
    programs = [
        subprocess.Popen([*command, str(core)], stdout=subprocess.PIPE, text=True) for core in os.sched_getaffinity(0)
    ]
    return statistics.mean(float(program.communicate()[0]) for program in programs)


def track_cpu_steal() -> Callable[[], float]:
    """Returns a function that reports the CPU steal since this call, as a percentage of the CPU time demanded."""
    used = machine_seconds()
    stolen = stolen_seconds()

    def share() -> float:
        kept_back = stolen_seconds() - stolen
        return 100 * kept_back / (kept_back + machine_seconds() - used)

    return share
