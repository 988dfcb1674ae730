"""``up`` recovers from failures. This runs first, so all other tests use the recovered lab."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from lab.clients.processes import find_cgroup_processes, kill_processes
from tests.common.clients import ROOT, Scans, wait_for
from tests.common.processes import LAB as LAB_PROCESSES

LAB = [sys.executable, "-m", "eco2", "lab"]
INTERRUPTIBLE = ["env", "--default-signal=INT"]
"""A shell's background jobs ignore SIGINT, and their child processes would inherit that."""


@pytest.mark.long
def test_up_recovers_from_interruption_and_killed_processes(
    lab_existed: bool, request: pytest.FixtureRequest, photo: Path, tmp_path: Path
) -> None:
    subprocess.run([*LAB, "down"], cwd=ROOT, check=True)
    up = [*LAB, "up", "--stack=dev"]
    output = tmp_path / "output"
    with output.open("w") as file, subprocess.Popen([*INTERRUPTIBLE, *up], cwd=ROOT, stdout=file) as interrupted:
        # Missing tools and images are built first.
        wait_for("the middle of the deployment", lambda: "; waiting for " in output.read_text(), 1800, every_seconds=1)
        interrupted.send_signal(signal.SIGINT)
    assert interrupted.returncode != 0, "the interrupted command reported success"
    kill_processes(find_cgroup_processes(LAB_PROCESSES))
    request.getfixturevalue("shell")
    scans: Scans = request.getfixturevalue("scans")
    assert scans.finish(scans.submit(photo), timeout_seconds=120)["status"] == "completed"
