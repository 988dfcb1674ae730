"""Benchmark results: figures with their goals, the values of other contenders, and verdicts.

A figure is measured in rounds, and every contender runs once per round. The reported value is the median.
"""

import json
import os
import platform
import shutil
import statistics
import subprocess
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from importlib.metadata import version
from pathlib import Path
from typing import Any

from tests.common.clients import ROOT

RESULTS = ROOT / ".lab" / "bench.json"
OURS = "eco2"
MET, MISSED = 1.05, 1.15
"""A goal is met if every round is within MET times the goal, and missed if every round is beyond MISSED times."""
MAX_STEAL = 5.0
"""A round does not count if CPU steal exceeds this percentage. This is the same margin as for MET."""
PACKAGES = ("celery", "kombu", "amqp", "fastapi", "uvicorn", "pillow", "redis", "pulumi")


@dataclass(frozen=True)
class Goal:
    """A goal is either ``bound``, or ``factor`` times the value of ``rival`` in the same round.

    ``is_least`` means that higher is better. ``is_exact`` allows no tolerance, because a count has no noise.
    """

    bound: float = 0.0
    rival: str = ""
    factor: float = 1.0
    is_least: bool = False
    is_exact: bool = False

    def excess(self, one_round: Mapping[str, float]) -> float:
        """Returns the ratio by which a round's value is worse than the goal. 1 means exactly the goal."""
        goal = self.factor * one_round[self.rival] if self.rival else self.bound
        ours = one_round[OURS]
        return goal / ours if self.is_least else ours / goal

    def __str__(self) -> str:
        side = "≥" if self.is_least else "≤"
        if not self.rival:
            return f"{side} {self.bound:g}"
        return f"{side} {self.rival}" if self.factor == 1 else f"{side} {self.factor:g} × {self.rival}"


ALL = Goal(100, is_least=True, is_exact=True)
"""The goal for percentages that must be 100."""


@dataclass(frozen=True)
class Figure:
    """One figure, with a value per contender and round. The product's values are under ``OURS``."""

    name: str
    unit: str
    values: Mapping[str, Sequence[float]]
    goal: Goal | None = None
    note: str = ""
    core_seconds: Sequence[float] = ()
    """The machine's speed before each round (see tests/bench/speed.py)."""
    stolen: Sequence[float] = ()
    """The CPU steal in each round, in percent."""

    def after(self, earlier: "Figure | None") -> "Figure":
        """Returns this figure with the values of earlier rounds prepended."""
        if earlier is None:
            return self
        values = {name: [*earlier.values[name], *new] for name, new in self.values.items()}
        return replace(
            self,
            values=values,
            core_seconds=(*earlier.core_seconds, *self.core_seconds),
            stolen=(*earlier.stolen, *self.stolen),
        )

    @property
    def must_be_complete(self) -> bool:
        return self.goal is not None and self.goal.is_exact

    @property
    def is_disturbed(self) -> bool:
        """Whether CPU steal disturbed every round."""
        return min(self.stolen, default=0.0) > MAX_STEAL

    @property
    def counted(self) -> Mapping[str, Sequence[float]]:
        """Returns the values of the undisturbed rounds, or all values if there are none or the goal is exact."""
        if not self.stolen or self.is_disturbed or self.must_be_complete:
            return self.values
        return {
            name: [value for value, share in zip(values, self.stolen, strict=True) if share <= MAX_STEAL]
            for name, values in self.values.items()
        }

    @property
    def verdict(self) -> str:
        """Returns ``met`` or ``missed`` if all counted rounds agree, ``draw`` if not, and "" if there is no goal.

        Returns ``disturbed`` if every round was disturbed, unless a fixed goal was met anyway. Another contender's
        value from a disturbed round is not a valid goal.
        """
        if self.goal is None:
            return ""
        rounds = (dict(zip(self.values, values, strict=True)) for values in zip(*self.counted.values(), strict=True))
        excess = [self.goal.excess(one_round) for one_round in rounds]
        met, missed = (1, 1) if self.must_be_complete else (MET, MISSED)
        verdict = "met" if max(excess) <= met else "missed" if min(excess) > missed else "draw"
        has_excuse = self.is_disturbed and not self.must_be_complete
        return "disturbed" if has_excuse and (self.goal.rival or verdict != "met") else verdict

    @property
    def result(self) -> dict[str, Any]:
        """Returns the measured values and the verdict."""

        def measured(contender: str) -> dict[str, Any]:
            values = self.counted[contender]
            return {
                "value": statistics.median(values),
                "least": min(values),
                "most": max(values),
                "rounds": len(values),
            }

        rivals = {contender: measured(contender) for contender in self.values if contender != OURS}
        return {
            "figure": self.name,
            "unit": self.unit,
            **measured(OURS),
            "goal": str(self.goal or ""),
            "verdict": self.verdict,
            "rivals": rivals,
            "note": self.note,
            "core_seconds": list(self.core_seconds),
            "stolen": list(self.stolen),
        }

    def entry(self, command: str) -> dict[str, Any]:
        """Returns the figure's entry for the results file."""
        return {**self.result, "command": command, **describe_environment()}


def describe_environment() -> dict[str, Any]:
    """Describes the environment of the measurement."""
    return {
        "cores": os.cpu_count(),
        "commit": _describe_commit(),
        "versions": {"python": platform.python_version(), **{name: version(name) for name in PACKAGES}},
    }


def _describe_commit() -> str:
    if not shutil.which("git") or not (commit := _git("describe", "--always", "--abbrev=10").stdout.strip()):
        return "unknown"
    # Ignore docs/: writing the benchmark page does not change the code.
    is_dirty = _git("diff", "--quiet", "HEAD", "--", ".", ":(exclude)docs").returncode
    return f"{commit}-dirty" if is_dirty else commit


def _git(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True, check=False)


def save_entry(entry: Mapping[str, Any], results: Path = RESULTS) -> None:
    """Saves an entry, replacing the figure's previous one. Other figures are kept."""
    kept = json.loads(results.read_text()) if results.exists() else []
    by_name = {saved["figure"]: saved for saved in [*kept, entry]}
    results.parent.mkdir(parents=True, exist_ok=True)
    results.write_text(json.dumps(list(by_name.values()), indent=1, ensure_ascii=False) + "\n")


def line(result: Mapping[str, Any]) -> str:
    rivals = ", ".join(f"{name} {rival['value']:.4g}" for name, rival in result["rivals"].items())
    spread = f"{result['least']:.4g}–{result['most']:.4g}" if result["rounds"] > 1 else ""
    return (
        f"{result['figure']:44} {result['value']:10.4g} {result['unit']:8} {spread:15} "
        f"{result['goal']:18} {result['verdict']:9} {rivals}"
    ).rstrip()


Round = Mapping[str, float]
"""The figures of one contender in one round, by name."""


def measure_contenders(contenders: Mapping[str, Callable[[], Round]]) -> dict[str, dict[str, list[float]]]:
    """Measures each contender once, and returns the values by figure and then by contender."""
    found: dict[str, dict[str, list[float]]] = {}
    for contender, measure in contenders.items():
        for name, value in measure().items():
            found.setdefault(name, {})[contender] = [value]
    return found


def single_figure(name: str, unit: str, value: float, goal: Goal | None = None, note: str = "") -> Figure:
    """Returns a figure with a single value and no other contenders."""
    return Figure(name, unit, {OURS: [value]}, goal, note)
