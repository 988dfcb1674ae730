"""Runs one fault under a steady load and counts what became of every scan."""

import json
import os
import subprocess
import sys
import tempfile
import time
import uuid
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from app import topology
from lab.chaos.clients import SCAN_TIMEOUT_SECONDS, Scan
from lab.chaos.faults import FAULTS, FaultDurations
from lab.chaos.result import FaultResult, Rewards, summarize_fault_run
from lab.clients.apis import ModelControl
from lab.clients.database import run_query
from lab.clients.health import Lab
from lab.clients.rewards import FLUSH_SECONDS, RewardRows
from lab.clients.shell import ROOT
from lab.clients.waiting import wait_for

BEFORE_SECONDS = 3
AFTER_SECONDS = 5
REWARD_SECONDS = sum(retry.delay.total_seconds() for retry in topology.REWARD_TASK.ladder) + 60
"""A failing reward waits for every retry delay. One more minute allows for the work itself."""
MODEL_SECONDS = 0.5
"""The duration of each of a scan's two model calls."""


@dataclass
class LoadGenerator:
    """Runs the clients' process. The yielded list is filled when the block ends."""

    url: str
    """If empty, the clients call the gateway's pods as a load balancer would."""
    per_second: float
    users: str

    @contextmanager
    def generate_load(self) -> Iterator[list[Scan]]:
        scans: list[Scan] = []
        with tempfile.TemporaryDirectory() as folder:
            output = Path(folder) / "scans"
            command = [sys.executable, "-m", "lab.chaos.clients", *([self.url] if self.url else [])]
            command += [f"--rate={self.per_second}", f"--users={self.users}", f"--output={output}"]
            # The clients need the packages that lab.extras has added to this process.
            environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
            with subprocess.Popen(
                command, cwd=ROOT, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE
            ) as process:
                assert process.stdin is not None
                assert process.stdout is not None
                assert process.stdout.readline(), "the clients have not begun"
                yield scans
                process.stdin.close()
                assert process.wait(SCAN_TIMEOUT_SECONDS + 60) == 0, "the clients' process has failed"
            scans += [Scan(**json.loads(line)) for line in output.read_text().splitlines()]


@dataclass(frozen=True)
class FaultRun:
    """A finished fault. Some of its rewards may still be pending."""

    fault: str
    scans: list[Scan]
    rows: RewardRows
    recovered_s: float

    def result(self) -> FaultResult:
        """Return the result, based on the rows that PostgreSQL has now."""
        rows = self.rows
        offset = time.time() - time.monotonic()
        kept = {user for user, _ in set(rows.granted) & set(rows.ownerships) & set(rows.copies)}
        times = {user: decided_at.timestamp() - offset for user, decided_at in rows.decided.items() if user in kept}
        decided = {n: times[rows.user_id_at(n)] for n in range(len(self.scans)) if rows.user_id_at(n) in times}
        return summarize_fault_run(
            self.fault, self.scans, Rewards(decided, count_duplicate_rewards(rows)), self.recovered_s
        )


def run_fault(
    name: str, lab: Lab, model: ModelControl, times: FaultDurations, per_second: float, url: str = ""
) -> FaultRun:
    """Start the load, inject the fault, and keep the load running until the stack has recovered.

    Raises AssertionError if it does not recover.
    """
    rows = RewardRows(partial(run_query, lab.shell), f"chaos-{uuid.uuid4().hex[:12]}")
    seconds = {"vision_seconds": MODEL_SECONDS, "answer_seconds": MODEL_SECONDS}
    with model.set(**seconds, fault=None), LoadGenerator(url, per_second, rows.prefix).generate_load() as scans:
        time.sleep(BEFORE_SECONDS)
        started = time.monotonic()
        FAULTS[name](lab, times)
        lab.wait_until_healthy()
        recovered_s = time.monotonic() - started
        time.sleep(AFTER_SECONDS)
    return FaultRun(name, scans, rows, recovered_s)


def wait_for_final_results(*trials: FaultRun) -> list[FaultResult]:
    """Return the results once every completed scan has its reward, or the wait has timed out."""
    with suppress(AssertionError):
        wait_for(
            "rewards", lambda: not any(trial.result().unrewarded for trial in trials), REWARD_SECONDS, every_seconds=2
        )
    time.sleep(FLUSH_SECONDS + 1)
    return [trial.result() for trial in trials]


def count_duplicate_rewards(rows: RewardRows) -> int:
    """Counts the rewards that were granted or saved more than once. Each user scans once."""
    counted = [Counter(user for user, _ in table) for table in (rows.granted, rows.ownerships, rows.copies)]
    return sum(count - 1 for table in counted for count in table.values())
