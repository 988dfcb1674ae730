"""Removing the lab leaves nothing behind. This runs last, because it deletes the cluster."""

import json
import subprocess
import sys
from pathlib import Path

from lab.clients.processes import find_cgroup_processes
from lab.clients.shell import Shell
from tests.common.clients import ROOT
from tests.common.processes import LAB as LAB_PROCESSES

LAB = [sys.executable, "-m", "eco2", "lab"]
RECORD = Path("/run/eco2-lab")


def run(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def leftovers() -> dict[str, list[str]]:
    def lines(text: str, *marks: str) -> list[str]:
        return [line for line in text.splitlines() if any(mark in line for mark in marks)]

    return {
        "processes": [str(pid) for pid in find_cgroup_processes(LAB_PROCESSES)],
        "mounts": lines(Path("/proc/self/mountinfo").read_text(), "/.lab/", "eco2-lab"),
        "namespaces": lines(run("ip", "netns", "list"), "eco2"),
        "links": lines(run("ip", "-brief", "link"), "eco2"),
        "routes": lines(run("ip", "route", "show", "table", "all"), "10.89.", "10.244.", "10.96."),
        "rules": lines(run("nft", "list", "tables"), "eco2"),
        "cgroups": [str(path) for path in Path("/sys/fs/cgroup").glob("*/eco2*")],
        "record": [str(path) for path in RECORD.glob("*")],
    }


def test_lab_down_leaves_nothing_behind(shell: Shell) -> None:
    subprocess.run([*LAB, "down"], cwd=ROOT, check=True)
    left = {kind: found for kind, found in leftovers().items() if found}
    assert not left, json.dumps(left, indent=1)
