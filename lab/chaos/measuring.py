"""Runs one fault under a steady load and counts what became of every scan."""

import json
import math
import os
import subprocess
import sys
import tempfile
import time
import uuid
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import httpx
import psycopg
import redis

from app import topology
from lab.chaos.clients import SCAN_TIMEOUT_SECONDS, Scan
from lab.chaos.cpu import measure_busy_percent, read_cpu_ticks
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
_STACK_ERRORS = (
    AssertionError,
    LookupError,
    subprocess.SubprocessError,
    httpx.HTTPError,
    psycopg.OperationalError,
    redis.RedisError,
)
"""What the lab's clients raise when a part of the stack is unavailable."""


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
    cpu_percent: int
    failure: str

    def result(self) -> FaultResult:
        """Return the result, based on the rows that PostgreSQL has now."""
        try:
            rewards = self._read_rewards()
        except _STACK_ERRORS:
            rewards = None
        summary = summarize_fault_run(self.fault, self.scans, rewards, self.recovered_s)
        return replace(summary, cpu_percent=self.cpu_percent, failure=self.failure)

    def _read_rewards(self) -> Rewards:
        rows = self.rows
        offset = time.time() - time.monotonic()
        kept = {user for user, _ in set(rows.granted) & set(rows.ownerships) & set(rows.copies)}
        times = {user: decided_at.timestamp() - offset for user, decided_at in rows.decided.items() if user in kept}
        decided = {n: times[rows.user_id_at(n)] for n in range(len(self.scans)) if rows.user_id_at(n) in times}
        return Rewards(decided, count_duplicate_rewards(rows))


def run_fault(
    name: str, lab: Lab, model: ModelControl, times: FaultDurations, per_second: float, url: str = ""
) -> FaultRun:
    """Start the load, inject the fault, and keep the load running until the stack has recovered.

    If it does not recover, the run has a ``failure``, and its scans are still followed and counted.
    """
    rows = RewardRows(partial(run_query, lab.shell), f"chaos-{uuid.uuid4().hex[:12]}")
    seconds = {"vision_seconds": MODEL_SECONDS, "answer_seconds": MODEL_SECONDS}
    scans: list[Scan] = []
    failures: list[str] = []
    recovered_s = math.inf
    cpu_percent = 0
    with _record_failure(failures), model.set(**seconds, fault=None), ExitStack() as stack:
        scans = stack.enter_context(LoadGenerator(url, per_second, rows.prefix).generate_load())
        time.sleep(BEFORE_SECONDS)
        started = time.monotonic()
        ticks = read_cpu_ticks()
        with _record_failure(failures):
            FAULTS[name](lab, times)
            lab.wait_until_healthy()
            recovered_s = time.monotonic() - started
        cpu_percent = measure_busy_percent(since=ticks)
        time.sleep(AFTER_SECONDS)
    return FaultRun(name, scans, rows, recovered_s, cpu_percent, "; ".join(failures))


@contextmanager
def _record_failure(failures: list[str]) -> Iterator[None]:
    try:
        yield
    except _STACK_ERRORS as error:
        failures.append(f"{type(error).__name__}: {error}")


def wait_for_final_results(*trials: FaultRun) -> list[FaultResult]:
    """Return the results once every completed scan has its reward, or the wait has timed out."""
    with suppress(AssertionError):
        wait_for(
            "rewards", lambda: all(trial.result().unrewarded == 0 for trial in trials), REWARD_SECONDS, every_seconds=2
        )
    time.sleep(FLUSH_SECONDS + 1)
    return [trial.result() for trial in trials]


def count_duplicate_rewards(rows: RewardRows) -> int:
    """Counts the rewards that were granted or saved more than once. Each user scans once."""
    counted = [Counter(user for user, _ in table) for table in (rows.granted, rows.ownerships, rows.copies)]
    return sum(count - 1 for table in counted for count in table.values())
