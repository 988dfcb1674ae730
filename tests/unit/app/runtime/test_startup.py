"""Tests a program that receives SIGTERM during startup."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.common.stacks import ROOT

STARTING = "import app, time; print('starting', flush=True); time.sleep(600)"


@pytest.mark.privileged
def test_sigterm_during_startup_exits_immediately() -> None:
    """The program runs as PID 1, for which the kernel ignores signals that have no handler."""
    command = ["unshare", "--pid", "--fork", "--kill-child", sys.executable, "-c", STARTING]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as container:
        assert container.stdout is not None
        assert container.stdout.readline() == "starting\n"
        first = int(Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text())
        subprocess.run(["kill", "-TERM", str(first)], check=True)
        assert container.wait(timeout=30) == 128 + signal.SIGTERM
