"""Tests the node's init in a separate process, because it reaps all child processes."""

import subprocess
import sys
from dataclasses import replace
from pathlib import Path

from lab.kubernetes.process import Process
from tests.common.lab.node import SPEC
from tests.common.platforms import linux_only

NODE_SCRIPT = """
import sys
from pathlib import Path
from lab.kubernetes import node_init
from lab.kubernetes.node import NodeSpec

node_init._RESTART_DELAY_SECONDS = 0.0
node_init.Supervisor(NodeSpec.read(Path(sys.argv[1]))).start()
"""
SERVER = """
import pathlib, socket, sys, time

folder, fails = pathlib.Path(sys.argv[1]), int(sys.argv[2])
starts = folder / "starts"
starts.write_text(starts.read_text() + "x" if starts.exists() else "x")
if len(starts.read_text()) <= fails:
    sys.exit("not yet")
server = socket.socket(socket.AF_UNIX)
server.bind(str(folder / "socket"))
server.listen()
server.settimeout(60)
server.accept()
time.sleep(5)
"""


def start(folder: Path, fails: int) -> subprocess.CompletedProcess[str]:
    """Runs a node whose only program exits on its first ``fails`` starts."""
    command = (sys.executable, "-c", SERVER, str(folder), str(fails))
    program = Process(name="kubelet", command=command, ready=f"unix:{folder}/socket")
    replace(SPEC, processes=(program,), log=folder).write(folder / "spec.json")
    run = (sys.executable, "-c", NODE_SCRIPT, str(folder / "spec.json"))
    return subprocess.run(run, capture_output=True, text=True, check=False, timeout=60)


@linux_only
def test_init_restarts_program_after_early_exit(tmp_path: Path) -> None:
    result = start(tmp_path, fails=2)
    assert result.returncode == 0, result.stderr


@linux_only
def test_crash_looping_program_fails_node_with_its_output(tmp_path: Path) -> None:
    result = start(tmp_path, fails=100)
    assert result.returncode != 0
    assert "kubelet exited with code 1" in result.stderr
    assert "not yet" in result.stderr
