"""Tells a typing mistake from the name of a queue or an exchange that someone else may declare."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from .causes import Cause
from .objects import Problem, Problems
from .refusals import DECLARED_ELSEWHERE, format_suggestion
from .vhost import VhostModel

_WORD = re.compile(r"[^\W\d_]{3,}")
_LONGEST_NAME = 255


def confirm_typos(vhost: VhostModel, problems: Iterable[Problem]) -> Problems:
    """Makes a missing name a certain mistake if it is a typo of a declared one."""
    indexes = {Cause.MISSING_QUEUE: NameIndex(vhost.queues), Cause.MISSING_EXCHANGE: NameIndex(vhost.exchanges)}
    for problem in problems:
        is_missing = problem.cause in indexes and problem.doubt in ("", DECLARED_ELSEWHERE)
        if is_missing and (intended := indexes[problem.cause].find_intended(problem.root)):
            doubt = "" if vhost.is_complete else problem.doubt
            yield replace(problem, text=problem.text + format_suggestion(intended), doubt=doubt)
        else:
            yield problem


class NameIndex:
    def __init__(self, names: Iterable[str]) -> None:
        self._names = {_simplify(name): name for name in names}
        self._typos = {typo: name for simple, name in self._names.items() for typo in _list_typos(simple)}

    def find_intended(self, name: str) -> str:
        simple = _simplify(name)
        known = (self._names[spelling] for spelling in (simple, *_list_typos(simple)) if spelling in self._names)
        return next(known, self._typos.get(simple, ""))


def _simplify(name: str) -> str:
    return re.sub(r"[-_]", ".", name[:_LONGEST_NAME].strip().lower())


def _list_typos(name: str) -> Iterator[str]:
    """Omits each letter, and swaps it with the next. A replaced letter or digit often names a sibling: ``worker-b``."""
    for word in _WORD.finditer(name):
        for index in range(*word.span()):
            yield name[:index] + name[index + 1 :]
            if index + 1 < word.end():
                yield name[:index] + name[index + 1] + name[index] + name[index + 2 :]
