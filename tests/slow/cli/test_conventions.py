"""Tests that commands handle signals, closed pipes and usage errors like other command-line tools."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from eco2._base.processes import process_exists
from tests.common.clients import ROOT, wait_for

PRELUDE = """
import signal, sys
from eco2._base.parallel import run_in_parallel
from eco2._base.processes import run
from eco2._cli.main import main
signal.signal(signal.SIGINT, signal.default_int_handler)
"""
"""A shell starts background jobs with SIGINT ignored, so the prelude restores it."""
# The output exceeds a pipe's buffer, so the caller is already reading when the PID appears.
DOCKER = """#!/bin/sh
case "$*" in *" down "* | *" logs") ;; *) exit 0 ;; esac
head -c 200000 /dev/zero
echo $$ >"$0.new"
mv "$0.new" "$0.pid"
while [ -e "$0.pid" ]; do sleep 0.1; done
echo finished && touch "$0.finished"
"""


@contextmanager
def waiting_for_docker(code: str, folder: Path) -> Iterator[tuple[subprocess.Popen[str], int]]:
    """Runs code with a mock Docker that works until docker.pid is deleted. Yields the process and the mock's PID."""
    (folder / "docker").write_text(DOCKER)
    (folder / "docker").chmod(0o755)
    (folder / ".env").write_text("REDIS_PASSWORD=a\n")
    environment = {"PATH": f"{folder}:{os.defpath}", "ECO2_FOLDER": str(folder)}
    file = folder / "docker.pid"
    command = [sys.executable, "-c", PRELUDE + code]
    with subprocess.Popen(
        command, cwd=ROOT, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
    ) as process:
        try:
            wait_for("the mock Docker", file.exists, 60, 0.1)
            yield process, int(file.read_text())
        finally:
            file.unlink(missing_ok=True)


@pytest.mark.parametrize(
    ("command", "number"), [("stop", signal.SIGINT), ("stop", signal.SIGTERM), ("logs", signal.SIGTERM)]
)
def test_signal_stops_the_child_of_a_command(command: str, number: int, tmp_path: Path) -> None:
    with waiting_for_docker(f"sys.exit(main([{command!r}]))", tmp_path) as (process, docker):
        process.send_signal(number)
        assert process.communicate(timeout=60)[1].startswith("interrupted")
        assert (process.returncode, process_exists(docker)) == (130, False)


def test_ctrl_c_stops_the_children_of_threads(tmp_path: Path) -> None:
    code = "run_in_parallel(run, [['docker', 'compose', 'logs']] * 2, at_once=1)"
    with waiting_for_docker(code, tmp_path) as (process, docker):
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=60)
        assert not process_exists(docker)


def test_ctrl_c_waits_for_a_program_that_must_finish(tmp_path: Path) -> None:
    with waiting_for_docker("run(['docker', 'compose', 'logs'], interruptible=False)", tmp_path) as (process, _):
        process.send_signal(signal.SIGINT)
        assert process.stderr.readline() == "waiting for this to finish: docker compose logs\n"
        (tmp_path / "docker.pid").unlink()
        process.communicate(timeout=60)
    assert (tmp_path / "docker.finished").exists()


@pytest.mark.parametrize("command", ["eco2 --help", "eco2 stop", "app.definitions"])
def test_closed_pipe_is_silent(command: str, tmp_path: Path) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    words = [sys.executable, "-m", *command.split()]
    environment = {"ECO2_FOLDER": str(tmp_path)}
    with open(writer, "wb") as pipe:
        done = subprocess.run(words, cwd=ROOT, env=environment, stdout=pipe, stderr=subprocess.PIPE, check=False)
    assert b"BrokenPipe" not in done.stderr
    assert done.returncode in (128 + signal.SIGPIPE, -signal.SIGPIPE)


@pytest.mark.parametrize("goals", ["scan examples/photos/pan.jpg", "accuracy examples/photos"])
def test_make_fails_if_photos_are_not_in_a_variable(goals: str) -> None:
    make = ["make", *goals.split(), f"PYTHON={sys.executable}"]
    done = subprocess.run(make, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert f"make {goals.split()[0]} PHOTO" in done.stderr
