"""Runs a check for each series, to find out which of its problems depend on the series."""

from collections.abc import Callable, Hashable
from dataclasses import replace

from .objects import Problem, Problems
from .series import BEHAVIOURS, OLDEST, Behaviour, format_series, is_modelled
from .vhost import VhostModel

OTHER_SERIES = "the broker runs a series that supports it"


def check_with_series(vhost: VhostModel, check: Callable[[VhostModel], Problems]) -> Problems:
    """Yields each problem once. One that depends on a series which is unknown, or newer than the table, has a doubt."""
    own = list(dict.fromkeys(check(vhost))) if vhost.series else []
    if vhost.series and (vhost.behaviour is OLDEST or not own):
        yield from own
        return
    possible = {entry: list(check(replace(vhost, series=None, assumed=entry))) for entry in BEHAVIOURS}
    shared = set.intersection(*(set(map(_identify, problems)) for problems in possible.values()))
    relevant = {vhost.behaviour: own} if vhost.series else possible
    yield from dict.fromkeys(
        problem if _identify(problem) in shared else _name_series(problem, entry, is_certain=is_modelled(vhost.series))
        for entry, problems in relevant.items()
        for problem in problems
    )


def _identify(problem: Problem) -> Hashable:
    """Two series may refuse the same value with different texts, because they allow different ranges."""
    return problem.subject, problem.target, problem.group


def _name_series(problem: Problem, entry: Behaviour, *, is_certain: bool) -> Problem:
    doubts = dict.fromkeys(filter(None, (problem.doubt, "" if is_certain else OTHER_SERIES)))
    text = f"on {format_series(entry.series)}, {problem.text}"
    return replace(problem, text=text, doubt=", or if ".join(doubts), depends_on_broker=True)
