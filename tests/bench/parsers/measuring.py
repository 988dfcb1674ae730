"""Measures the CPU time of one input."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

_RUNS_MAX = 15
_BUDGET_SECONDS = 0.1


@dataclass(frozen=True, order=True)
class Cost:
    seconds: float
    outcome: str


@dataclass(frozen=True)
class Subject:
    """A parser, and its inputs by their description."""

    parse: Callable[[Any], str]
    """Processes an input, and returns the outcome."""
    clock: Callable[[], float]
    ordinary: Mapping[str, Any]
    malformed: Mapping[str, Any]

    def measure(self, data: Any) -> Cost:
        """Returns the cheapest of several runs, because a busy machine only adds time."""
        costs: list[Cost] = []
        # The first run does not count towards the budget, because it may fill a cache.
        while len(costs) < _RUNS_MAX and sum(cost.seconds for cost in costs[1:]) < _BUDGET_SECONDS:
            start = self.clock()
            outcome = self.parse(data)
            costs.append(Cost(self.clock() - start, outcome))
        return min(costs)


def fill(pattern: Any, size: int) -> Any:
    """Repeats a text or bytes as often as they fit into ``size``."""
    return pattern * (size // len(pattern))
