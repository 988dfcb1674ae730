"""Tests that the benchmark page shows the rounded figures of one run."""

from pathlib import Path

import pytest

from tests.bench import capacity
from tests.bench.page import FIGURES, write
from tests.bench.record import OURS, Figure
from tests.bench.usage import COST

BURST = "chain: burst of 1,000"
COSTS = [COST + name for name in (capacity.WORKER, capacity.BROKER, capacity.REDIS, capacity.POSTGRES)]


@pytest.fixture(scope="module")
def entries():
    values = {name: {OURS: [50.0, 50.2]} for name in (*FIGURES, "idle: memory")}
    values |= {name: {OURS: [6.0, 6.0]} for name in COSTS}
    values[BURST] = {OURS: [1234.0, 1391.0], "celery": [0.456, 0.476], "kombu": [777.0, 777.0]}
    machine = {"core_seconds": (0.654, 1.3), "stolen": (0.2, 4.4)}
    return [Figure(name, "1/s", samples, note="how", **machine).entry("make bench") for name, samples in values.items()]


@pytest.fixture
def page(tmp_path: Path) -> Path:
    (tmp_path / "benchmarks.md").write_text("old")
    return tmp_path / "benchmarks.md"


def test_page_rounds_figures_and_lists_relevant_alternatives(entries, page: Path) -> None:
    assert write(entries, page)
    text = page.read_text()
    assert "| Highest rate (chains/s) | 1,300 (1,200–1,400) | 0.47 (0.46–0.48) | how |" in text
    assert "| `pulumi preview` (CPU s) | 50 | how |" in text
    assert "| Time per scan (s) | 50 | how |" in text
    assert "0.7–1.3 s" in text, "the page does not say how fast the machine was"


def test_partial_run_does_not_rewrite_page(entries, page: Path) -> None:
    assert not write([entry for entry in entries if entry["figure"] != BURST], page)
    assert page.read_text() == "old"


def test_sizing_shows_no_tiny_fractions_of_cores(entries, page: Path) -> None:
    write(entries, page)
    assert "| 10,000 | 0.58 | 1 | 1 | under 0.1 | under 0.1 | under 0.1 |" in page.read_text()
    assert "| 1,000,000 | 58 | 2 | 2 | 0.6 | 0.6 | 0.6 |" in page.read_text()
