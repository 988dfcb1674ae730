"""Runs a check for each series, to find out which of its problems depend on the series."""

from collections.abc import Callable
from dataclasses import replace

from .objects import Problem, Problems
from .series import BEHAVIOURS, OLDEST, Behaviour, format_series, is_modelled
from .vhost import Vhost

OTHER_SERIES = "the broker's series differs in this"


def check_with_series(vhost: Vhost, check: Callable[[Vhost], Problems]) -> Problems:
    """Yields each problem once. One that depends on a series which is unknown, or newer than the table, has a doubt."""
    own = list(dict.fromkeys(check(vhost))) if vhost.series else []
    if vhost.series and (vhost.behaviour is OLDEST or not own):
        yield from own
        return
    possible = {entry: list(check(replace(vhost, series=None, assumed=entry))) for entry in BEHAVIOURS}
    shared = set.intersection(*map(set, possible.values()))
    relevant = {vhost.behaviour: own} if vhost.series else possible
    yield from dict.fromkeys(
        problem if problem in shared else _name_series(problem, entry, is_certain=is_modelled(vhost.series))
        for entry, problems in relevant.items()
        for problem in problems
    )


def _name_series(problem: Problem, entry: Behaviour, *, is_certain: bool) -> Problem:
    doubts = dict.fromkeys(filter(None, (problem.doubt, "" if is_certain else OTHER_SERIES)))
    text = f"on {format_series(entry.series)}, {problem.text}"
    return Problem(problem.subject, text, ", or if ".join(doubts), depends_on_broker=True)
