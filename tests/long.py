"""Run the pieces of the long tests that have not passed, and print a table of the results.

A piece is one file with `long` tests. A cluster test file has one piece for each profile: dev, prod or ha.
"""

import argparse
import fcntl
import io
import math
import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import redirect_stdout, suppress
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

import pytest

from eco2._base.console import say
from eco2._base.processes import CommandError, run
from lab.records import LabRecord
from tests.cluster.profiles import PROFILES, profiles_of
from tests.common.cleanup import OWNER, cleaned_up_folder

RESULTS = Path(".lab/long")
PIECE_SECONDS = 45 * 60
TEARDOWN_SECONDS = 60
PASSED = "passed"
NOT_RUN = "not run"


@dataclass(frozen=True, order=True)
class Piece:
    file: Path
    profile: str = ""

    def __str__(self) -> str:
        return f"{self.file.with_suffix('')}:{self.profile}".removeprefix("tests/").replace("/test_", "/").rstrip(":")

    def matches(self, name: str) -> bool:
        """Accepts any consecutive parts of the piece's name, such as cluster, redis, cluster/redis or redis:ha."""
        wanted = f"/{name.strip('/')}/".removeprefix("/tests").replace("/test_", "/").replace(".py", "")
        return wanted.replace(":", "/") in f"/{self}/".replace(":", "/")

    @property
    def folder(self) -> Path:
        return RESULTS / str(self).replace(":", "-")

    @property
    def result(self) -> str:
        file = self.folder / "result"
        return file.read_text() if file.exists() else NOT_RUN


def collect_pieces(names: list[str]) -> list[Piece]:
    pieces: set[Piece] = set()

    def is_wanted(piece: Piece) -> bool:
        return not names or any(map(piece.matches, names))

    class Collector:
        def pytest_itemcollected(self, item: pytest.Item) -> None:
            if item.get_closest_marker("long"):
                profiles = profiles_of(item) if item.path.parent.name == "cluster" else [""]
                pieces.update(Piece(item.path.relative_to(Path.cwd()), profile) for profile in profiles)

    files = [file for file in Path("tests").rglob("test_*.py") if any(is_wanted(Piece(file, p)) for p in PROFILES)]
    with redirect_stdout(io.StringIO()) as output:
        code = files and pytest.main(["--collect-only", "-qq", *map(str, sorted(files))], [Collector()])
    if code and code != pytest.ExitCode.NO_TESTS_COLLECTED:
        sys.exit(f"{output.getvalue()}error: pytest could not collect the tests")
    if unknown := [name for name in names if not any(piece.matches(name) for piece in pieces)]:
        sys.exit(f"error: no piece matches {', '.join(unknown)}. To list the pieces, run: make test-long MINUTES=0")
    return sorted(filter(is_wanted, pieces))


def describe_commit() -> str:
    try:
        return run(["git", "describe", "--always", "--dirty", "--exclude=*"]).strip()
    except (CommandError, FileNotFoundError):
        return "an unknown commit"  # A source archive has no history.


def run_piece(piece: Piece) -> None:
    """Runs the whole file, because its tests may build on each other. An interrupted piece gets no result."""
    if piece.profile and (lab := LabRecord.load()) and lab.node_processes():
        say(f"{piece}: not run, because it would delete the running lab of {lab.checkout}. First run: make down")
        return
    shutil.rmtree(piece.folder, ignore_errors=True)
    piece.folder.mkdir(parents=True)
    commit = describe_commit()
    started = time.monotonic()
    say(f"{piece}: running, with its output in {piece.folder / 'log'}")
    with cleaned_up_folder(with_lab=bool(piece.profile)) as scratch:
        outcome = run_pytest(piece, scratch)
        (piece.folder / "result").write_text(f"{outcome} at {commit}, {(time.monotonic() - started) / 60:.1f} min")
        if piece.profile and not outcome.startswith(PASSED):
            with suppress(OSError):
                shutil.copytree(next(scratch.glob("pytest/*/*/*/.lab/log"), Path(".lab/log")), piece.folder / "lab")
    say(f"{piece}: {piece.result}")


def run_pytest(piece: Piece, scratch: Path) -> str:
    report = piece.folder / "junit.xml"
    options = [*PROFILES.get(piece.profile, ()), "-v", "--durations=10", f"--junitxml={report}"]
    with (piece.folder / "log").open("w") as log:
        child = subprocess.Popen(
            [sys.executable, "-u", "-m", "pytest", piece.file, *options, f"--basetemp={scratch}/pytest"],
            # Inherited options could deselect tests, and make's variables would reach the tests that run make.
            env=os.environ | {OWNER: str(scratch), "PYTEST_ADDOPTS": "", "MAKEFLAGS": "", "ONLY": ""},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    try:
        return "failed" if child.wait(PIECE_SECONDS) else describe_success(report)
    except subprocess.TimeoutExpired:
        return "failed (time limit)"
    finally:
        if child.poll() is None:
            say(f"{piece}: stopping and cleaning up ...")
            os.killpg(child.pid, signal.SIGINT)
            with suppress(subprocess.TimeoutExpired):
                child.wait(TEARDOWN_SECONDS)


def describe_success(report: Path) -> str:
    [suite] = ElementTree.parse(report).getroot()
    skipped = int(suite.attrib["skipped"])
    total = int(suite.attrib["tests"])
    if skipped == total:
        return f"{NOT_RUN} (all tests skipped)"
    return f"{PASSED} ({skipped} of {total} skipped)" if skipped else PASSED


def run_pieces(pieces: list[Piece], minutes: float) -> None:
    deadline = time.monotonic() + minutes * 60
    # Failed pieces come last, so that they cannot use up the time of every run.
    for piece in sorted(pieces, key=lambda piece: piece.result != NOT_RUN):
        if not piece.result.startswith(PASSED) and time.monotonic() < deadline:
            run_piece(piece)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.long", description=__doc__)
    parser.add_argument("--only", default="", metavar="NAMES", help="select pieces, as in routes,redis:ha,preview")
    parser.add_argument("--minutes", type=float, default=math.inf, help="start no piece after this many minutes")
    parser.add_argument("--again", action="store_true", help="first forget the results of the selected pieces")
    options = parser.parse_args()
    say("collecting the tests ...")
    pieces = collect_pieces(options.only.replace(",", " ").split())
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # nohup ignores SIGHUP.
            signal.signal(number, signal.default_int_handler)
    RESULTS.mkdir(parents=True, exist_ok=True)
    with (RESULTS / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            for piece in pieces if options.again else ():
                shutil.rmtree(piece.folder, ignore_errors=True)
            run_pieces(pieces, options.minutes)
        except BlockingIOError:
            say("Another run is in progress in this checkout. These are its results so far.")
        except KeyboardInterrupt:
            say("Interrupted. The next run continues with the pieces that have not passed.")
    passed = sum(piece.result.startswith(PASSED) for piece in pieces)
    say("".join(f"\n{piece!s:<40}{piece.result}" for piece in pieces))
    say(f"\n{passed} of {len(pieces)} pieces have passed. Logs and JUnit reports are in {RESULTS}.")
    return int(passed < len(pieces))


if __name__ == "__main__":
    sys.exit(main())
