"""Reads environments, such as dev and prod, from the names of files and folders.

Siblings whose names differ only by an environment are separate, whatever they contain. So are ``shop/dev/`` and
``mail/prod/``: one is prod, and the other has a name that no app would have. A file without a counterpart belongs to an
environment if it is in that environment's folder, or has a name such as ``queues-prod.yaml``.

A name can mislead: with an environment called ``acceptance``, a shared ``order-acceptance.yaml`` is checked only with
that environment.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator
from functools import cache
from pathlib import Path

_AMBIGUOUS = ("local", "test", "sandbox", "demo", "acceptance")
"""These may also be the whole name of an app."""
_ENVIRONMENTS = (*_AMBIGUOUS, "dev", "qa", "uat", "staging", "preprod", "nonprod", "prod")
_SYNONYMS = {"develop": "dev", "development": "dev", "stg": "staging", "stage": "staging"}
_PROD = re.compile(r"\b(?:(pre|non) ?)?(?:prd|prod|production)\b")
_WORD = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")
_REGION_OR_SUFFIX = re.compile(r"eu|us|uk|ap|central|(north|south)?(east|west)?|ya?ml|jsonc?")


def assign_environments(steps: Iterable[Iterable[Path]]) -> Iterator[dict[Hashable, object]]:
    """Takes the paths that lead to each file. Files are separate if their results have different values for a key."""
    mentions = [[mention for path in paths for mention in _list_mentions(path)] for paths in steps]
    siblings = defaultdict(set)
    for name, start, end in set().union(*mentions):
        siblings[start + end].add(name)
    rivals = {frozenset(names) for names in siblings.values() if len(names) > 1}
    starts = {(name, start) for name, start, end in set().union(*mentions) if len(siblings[start + end]) > 1}
    for found in mentions:
        choices: dict[Hashable, object] = {start + end: name for name, start, end in found}
        whole = {name for name, start, end in found if not (start[1:] or end or name in _AMBIGUOUS)}
        clear = [name for name, start, end in found if name in whole or len(siblings[start + end]) > 1]
        # queues-dev needs no counterpart of its own, but dev-portal is an app unless other siblings start with dev.
        usual = (name for name, start, end in found if not end or name == "prod" or (name, start) in starts)
        if names := clear or [name for name in usual if any(name in group for group in rivals)]:
            name = min(names, key=_AMBIGUOUS.__contains__)
            choices.update((group, name) for group in rivals if name in group)
            choices["is prod"] = name == "prod"
        yield choices


def name_different_environments(first: Path, second: Path) -> bool:
    """Two environments that share a single object have the same contents as a conflict, so their names must decide."""
    one, other = (Counter(filter(_ENVIRONMENTS.__contains__, _list_words(str(path)))) for path in (first, second))
    return bool(one - other and other - one)


def _list_mentions(path: Path) -> list[tuple[str, tuple[Hashable, ...], tuple[str, ...]]]:
    """Returns each environment in a name, with the folder and the words before it, and with the words after it."""
    words = _list_words(path.name)
    found = (index for index, word in enumerate(words) if word in _ENVIRONMENTS)
    return [(words[index], (path.parent, *words[:index]), words[index + 1 :]) for index in found]


@cache
def _list_words(name: str) -> tuple[str, ...]:
    """Omits numbers and regions, so that ``dev`` and ``prod-eu-1`` differ only by an environment."""
    words = _PROD.sub(r"\1prod", " ".join(_WORD.findall(name)).lower()).split()
    return tuple(_SYNONYMS.get(word, word) for word in words if not _REGION_OR_SUFFIX.fullmatch(word))
