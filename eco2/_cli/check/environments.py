"""Reads environments, such as dev and prod, from the names of files and folders."""

import re
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

_AMBIGUOUS = ("local", "test", "sandbox", "demo", "acceptance")
"""These may also be the whole name of an app."""
_ENVIRONMENTS = {
    **{name: name for name in (*_AMBIGUOUS, "qa", "uat", "preprod", "nonprod")},
    **dict.fromkeys(("dev", "develop", "development"), "dev"),
    **dict.fromkeys(("stg", "stage", "staging"), "staging"),
    **dict.fromkeys(("prd", "prod", "production"), "prod"),
}
_WORD = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")
_REGION_OR_SUFFIX = re.compile(r"\b(eu|us|uk|ap|central|(north|south)?(east|west)?|ya?ml|jsonc?)\b")


class _Mention(NamedTuple):
    """An environment in a name. ``position`` counts the words before it."""

    environment: str
    folder: Path
    position: int
    other_words: tuple[str, ...]


def assign_environments(steps: Iterable[Iterable[Path]]) -> Iterator[dict[Hashable, object]]:
    """Takes the paths that lead to each file. Two files are separate if their results have different values for a key.

    Besides the siblings that differ only by an environment, prod is separate from all others.
    """
    mentions = [[item for path in paths for item in _list_mentions(path)] for paths in steps]
    variants = defaultdict(set)
    for item in set().union(*mentions):
        variants[item.folder, item.other_words].add(item.environment)
    paired = {item for found in mentions for item in found if len(variants[item.folder, item.other_words]) > 1}
    rivals = {frozenset(names) for names in variants.values() if len(names) > 1}
    places = {(item.environment, item.folder, item.position) for item in paired}

    def is_likely(item: _Mention) -> bool:
        """The name ``queues-dev`` may belong to the dev of other siblings, but ``dev-portal`` rarely does."""
        is_usual = item.position == len(item.other_words) or item.environment == "prod" or item[:3] in places
        return is_usual and any(item.environment in names for names in rivals)

    for found in mentions:
        choices: dict[Hashable, object] = {(item.folder, item.other_words): item.environment for item in found}
        clear = [item for item in found if item in paired or not (item.other_words or item.environment in _AMBIGUOUS)]
        if candidates := [item.environment for item in clear or filter(is_likely, found)]:
            name = min(candidates, key=_AMBIGUOUS.__contains__)
            choices |= {"is prod": name == "prod", **{names: name for names in rivals if name in names}}
        yield choices


def name_different_environments(first: Path, second: Path) -> bool:
    one, other = (Counter(map(_ENVIRONMENTS.get, _list_words(str(path)))) for path in (first, second))
    return any(one - other) and any(other - one)


def _list_mentions(path: Path) -> Iterator[_Mention]:
    words = _list_words(path.name)
    for index, word in enumerate(words):
        if word in _ENVIRONMENTS:
            yield _Mention(_ENVIRONMENTS[word], path.parent, index, (*words[:index], *words[index + 1 :]))


@cache
def _list_words(name: str) -> list[str]:
    """Omits numbers and regions, so that ``dev`` and ``prod-eu-1`` differ only by an environment."""
    text = re.sub(r"\b(pre|non) ?(prd|prod|production)\b", r"\1prod", " ".join(_WORD.findall(name)).lower())
    return _REGION_OR_SUFFIX.sub("", text).split()
