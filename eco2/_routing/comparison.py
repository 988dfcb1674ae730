"""Runs a check for each series, to find out which of its problems depend on the series."""

from collections import defaultdict
from collections.abc import Callable, Hashable, Sequence
from dataclasses import replace

from .objects import Problem, Problems
from .series import NEWEST_BY_SERIES, OLDEST, Series, format_series, is_modelled
from .vhost import VhostModel

OTHER_SERIES = "the broker runs a series that supports it"


def check_with_series(vhost: VhostModel, check: Callable[[VhostModel], Problems]) -> Problems:
    """Yields each problem once. One that depends on a series which is unknown, or newer than the table, has a doubt."""
    own = list(dict.fromkeys(check(vhost))) if vhost.series else []
    if vhost.series and (vhost.behaviour is OLDEST or not own):
        yield from own
        return
    possible = {
        series: list(check(replace(vhost, series=None, assumed=entry))) for series, entry in NEWEST_BY_SERIES.items()
    }
    shared = set.intersection(*(set(map(_identify, problems)) for problems in possible.values()))
    affected = defaultdict(list)
    for series, problems in ({vhost.behaviour.series: own} if vhost.series else possible).items():
        for problem in dict.fromkeys(problems):
            affected[problem].append(series)
    is_certain = is_modelled(vhost.series)
    for problem, names in affected.items():
        yield problem if _identify(problem) in shared else _name_series(problem, names, is_certain=is_certain)


def _identify(problem: Problem) -> Hashable:
    """Two series may refuse the same value with different texts, because they allow different ranges."""
    return problem.subject, problem.target, problem.group


def _name_series(problem: Problem, series: Sequence[Series], *, is_certain: bool) -> Problem:
    doubts = dict.fromkeys(filter(None, (problem.doubt, "" if is_certain else OTHER_SERIES)))
    text = f"on {format_series(*series)}, {problem.text}"
    return replace(problem, text=text, doubt=", or if ".join(doubts), depends_on_broker=True)
