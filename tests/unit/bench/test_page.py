"""The pages say what one run has measured, and no more."""

from pathlib import Path

import pytest

from tests.bench import capacity
from tests.bench.page import ROWS, write
from tests.bench.record import OURS, Figure
from tests.bench.usage import COST

BURST = "chain: burst of 1,000"
COSTS = [COST + name for name in (capacity.WORKER, capacity.BROKER, capacity.REDIS, capacity.POSTGRES)]


@pytest.fixture(scope="module")
def entries():
    values = {name: {OURS: [50.0, 50.0]} for name in (*ROWS, "idle: memory")}
    values |= {name: {OURS: [6.0, 6.0]} for name in COSTS}
    values[BURST] = {OURS: [300.0, 310.0], "celery": [90.0, 95.0], "kombu": [777.0, 777.0]}
    machine = {"core_seconds": (0.654, 1.3), "stolen": (0.2, 4.4)}
    return [Figure(name, "1/s", its, note="how", **machine).entry("make bench") for name, its in values.items()]


@pytest.fixture
def docs(tmp_path: Path) -> Path:
    (tmp_path / "benchmarks.md").write_text("old")
    (tmp_path / "capacity.md").write_text("before\n<!-- computed -->\nold\n<!-- end -->\nafter\n")
    return tmp_path


def test_the_page_is_one_table_with_a_column_for_each_rival(entries, docs: Path) -> None:
    assert write(entries, docs)
    text = (docs / "benchmarks.md").read_text()
    assert "| Chains: highest rate | 1/s | 305 (300–310) |  | 92.5 (90–95) |  | how |" in text
    assert sum(line.startswith("|") for line in text.splitlines()) == 2 + len(ROWS)
    assert "0.65–1.30 s" in text, "nobody can tell how quick the machine was"


def test_a_run_of_some_figures_leaves_the_pages_alone(entries, docs: Path) -> None:
    assert not write([entry for entry in entries if entry["figure"] != BURST], docs)
    assert all("old" in page.read_text() for page in docs.iterdir())


def test_what_to_run_is_computed_anew_between_its_marks(entries, docs: Path) -> None:
    write(entries, docs)
    text = (docs / "capacity.md").read_text()
    assert text.startswith("before\n<!-- computed -->\n")
    assert text.endswith("<!-- end -->\nafter\n")
    assert "| 1,000,000 | 57.9/s | 608 | 2 | 2 |" in text
    assert "old" not in text
