"""Runs the runner of the long tests on a small repository with real pytest processes."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from lab.records import ProcessIdentity
from tests import long
from tests.common.clients import ROOT, wait_for
from tests.common.platforms import linux_only

pytestmark = linux_only

TEST = """
import os, pathlib, pytest, subprocess, time

@pytest.mark.{marker}
def test_it():
    with open("runs", "a") as runs:
        print(__name__.removeprefix("test_"), file=runs)
    {body}
"""
HANG = "subprocess.Popen(['sh', '-c', 'cat /proc/$$/stat >child; exec sleep 300'], start_new_session=True).wait()"
RUNNER = [sys.executable, "-m", "tests.long"]


@pytest.fixture(autouse=True)
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    commit = "git -c user.name=test -c user.email=test commit --quiet --no-gpg-sign --allow-empty --message=first"
    subprocess.run(f"git init --quiet && {commit}", shell=True, check=True)


def write(name: str, body: str = "", marker: str = "long", folder: str = "sample") -> Path:
    file = Path(f"tests/{folder}/test_{name}.py")
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(TEST.format(marker=marker, body=body))
    return file


def run(*options: str, code: int) -> str:
    done = subprocess.run([*RUNNER, *options], capture_output=True, text=True, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def table(output: str) -> dict[str, str]:
    return dict(re.findall(r"(?m)^(\S+) {2,}(.+?)(?: at [0-9a-f]{7,}, .*)?$", output))


def runs() -> str:
    return Path("runs").read_text().replace("\n", "")


def test_run_continues_after_a_failure_and_repeats_only_what_has_not_passed() -> None:
    write("a", "assert 'left' == 'right'")
    write("b")
    write("c", "pytest.skip()")
    write("d", marker="quick")
    assert table(run(code=1)) == {"sample/a": "failed", "sample/b": "passed", "sample/c": "not run (all tests skipped)"}
    assert all("'right'" in (long.RESULTS / "sample/a" / file).read_text() for file in ("log", "junit.xml"))
    write("a")
    write("e")
    run("--only=a,b,e", code=0)
    run("--only=b", "--again", code=0)
    assert runs() == "abc" + "ea" + "b"


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_interrupted_run_cleans_up_and_resumes(number: int) -> None:
    write("a")
    write("b", HANG)
    with subprocess.Popen(RUNNER, start_new_session=True) as runner:
        try:
            child = wait_for("the test's process", lambda: ProcessIdentity.from_file(Path("child")), 120)
            assert "Another run" in run(code=1)
        finally:
            os.killpg(runner.pid, number)
    wait_for("the clean-up", lambda: not child.is_alive())
    write("b")
    run(code=0)
    assert runs() == "abb"


def test_piece_fails_at_its_time_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(long, "PIECE_SECONDS", 1)
    monkeypatch.setattr(long, "TEARDOWN_SECONDS", 1)
    piece = long.Piece(write("a", HANG))
    long.run_piece(piece)
    assert piece.result.startswith("failed (time limit)")


def test_cluster_file_has_a_piece_for_each_profile() -> None:
    write("a", marker="long\n@pytest.mark.every_stack", folder="cluster")
    write("b", marker="long\n@pytest.mark.high_availability", folder="cluster")
    expected = dict.fromkeys(("cluster/a:dev", "cluster/a:prod", "cluster/b:ha"), "not run")
    assert table(run("--minutes=0", code=1)) == expected


def test_unknown_name_or_broken_file_stops_the_run() -> None:
    write("a")
    assert "no piece matches typo" in run("--only=a,typo", code=1)
    write("b", "not python at all")
    assert "SyntaxError" in run(code=1)
    assert not Path("runs").exists()


def test_names_select_whole_parts_of_a_piece() -> None:
    piece = long.Piece(Path("tests/cluster/test_example_scaling.py"), "ha")
    names = ["cluster", "ha", "test_example_scaling", "example_scaling:ha", str(piece), str(piece.file)]
    assert list(filter(piece.matches, [*names, "example", "example_scaling:dev", "preview"])) == names
