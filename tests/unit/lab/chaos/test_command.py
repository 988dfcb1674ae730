"""Tests what `make chaos` reports, with a fake stack, clients and clock."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import psycopg
import pytest

from lab.chaos import command, cpu, measuring
from lab.chaos.clients import Scan
from lab.clients import waiting

FAULT = "redis-kill"
Output = pytest.CaptureFixture[str]


@dataclass
class FakeStack:
    """Accepts two scans, and has the rewards of those that complete."""

    completed: int = 2
    recovery_error: Exception | None = None
    model_error: Exception | None = None
    failing_queries: int = 0
    ticks_after_fault: str = "1030 0 10 1030 30 0 0 0"
    is_damaged: bool = False
    users: str = ""
    shell: None = None

    def inject_fault(self, _: object) -> None:
        self.is_damaged = True
        cpu.STATISTICS.write_text(f"cpu {self.ticks_after_fault} 0 0\n")

    def wait_until_healthy(self) -> None:
        if self.is_damaged and self.recovery_error:
            raise self.recovery_error

    @contextmanager
    def set(self, **_: object) -> Iterator[None]:
        if self.model_error:
            raise self.model_error
        yield

    @contextmanager
    def generate_load(self, users: str) -> Iterator[list[Scan]]:
        self.users = users
        scans: list[Scan] = []
        yield scans
        scans += [Scan(n, task_id=f"scan-{n}", state="completed" if n < self.completed else "queued") for n in range(2)]

    def run_query(self, _: object, sql: str) -> list[tuple[str, object]]:
        if self.failing_queries:
            self.failing_queries -= 1
            raise psycopg.OperationalError("connection refused")
        value = datetime.now(UTC) if "decided_at" in sql else "char-metal"
        return [(f"{self.users}-{n}", value) for n in range(self.completed)]


@pytest.fixture
def stack(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> FakeStack:
    fake = FakeStack()
    clock = SimpleNamespace(monotonic=count(step=10).__next__, time=lambda: 0, sleep=lambda _: None)
    monkeypatch.setattr(measuring, "time", clock)
    monkeypatch.setattr(waiting, "time", clock)
    monkeypatch.setattr(command, "bring_up", lambda: None)
    monkeypatch.setattr(command, "create_lab_clients", lambda _: (fake, fake))
    monkeypatch.setattr(command, "RESULTS", tmp_path / "chaos.json")
    monkeypatch.setattr(measuring, "run_query", fake.run_query)
    monkeypatch.setattr(measuring.LoadGenerator, "generate_load", lambda load: fake.generate_load(load.users))
    monkeypatch.setitem(measuring.FAULTS, FAULT, FakeStack.inject_fault)
    monkeypatch.setattr(cpu, "STATISTICS", tmp_path / "stat")
    cpu.STATISTICS.write_text("cpu 1000 0 0 1000 0 0 0 0 0 0\n")
    return fake


def run_chaos(*, exit_code: int) -> dict[str, Any]:
    """Returns the stored result."""
    assert command.run_chaos_tests(FAULT, rate=2, short=True) == exit_code
    [result] = json.loads(command.RESULTS.read_text())
    return result


def test_recovery_without_losses_passes(stack: FakeStack, capsys: Output) -> None:
    result = run_chaos(exit_code=0)
    assert (result["completed"], result["failure"], result["cpu_percent"]) == (2, "", 40)
    assert "saturated" not in capsys.readouterr().out


def test_lost_scan_fails_despite_recovery(stack: FakeStack) -> None:
    stack.completed = 1
    assert run_chaos(exit_code=1)["lost"] == 1


@pytest.mark.parametrize("lost", [0, 1])
@pytest.mark.parametrize(
    "error", [AssertionError("pods are not ready"), subprocess.TimeoutExpired("kubectl", 300), httpx.ReadTimeout("")]
)
def test_failed_fault_still_counts_losses(stack: FakeStack, capsys: Output, error: Exception, lost: int) -> None:
    stack.recovery_error = error
    stack.completed -= lost
    result = run_chaos(exit_code=1)
    assert (result["lost"], result["unrewarded"], result["duplicated"]) == (lost, 0, 0)
    assert str(error) in result["failure"]
    assert f"{lost} of 2 accepted scans did not complete" in capsys.readouterr().out


def test_fault_that_cannot_start_reports_that_nothing_was_counted(stack: FakeStack, capsys: Output) -> None:
    stack.model_error = httpx.ConnectError("connection refused")
    run_chaos(exit_code=1)
    assert "No scans could be counted" in capsys.readouterr().out


def test_rewards_are_unknown_without_postgres(stack: FakeStack, capsys: Output) -> None:
    stack.failing_queries = 10**6
    result = run_chaos(exit_code=1)
    assert (result["lost"], result["unrewarded"], result["duplicated"]) == (0, None, None)
    output = capsys.readouterr().out
    assert "rewards could not be counted" in output
    assert " ? " in output


def test_final_count_waits_for_postgres(stack: FakeStack) -> None:
    stack.failing_queries = 5
    assert run_chaos(exit_code=0)["unrewarded"] == 0


@pytest.mark.parametrize("ticks", ["1060 10 15 1005 0 5 5 0", "1045 0 0 1005 0 0 0 50"], ids=["used", "stolen"])
def test_saturation_is_reported_without_failing(stack: FakeStack, capsys: Output, ticks: str) -> None:
    stack.ticks_after_fault = ticks
    run_chaos(exit_code=0)
    assert "The machine was saturated (95% CPU)" in capsys.readouterr().out
