"""Separates the files that describe alternatives, such as dev and prod, from those that complete each other."""

import re
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from itertools import takewhile
from operator import eq
from typing import Protocol, TypeVar

_ENVIRONMENTS = {
    **{name: name for name in ("local", "test", "qa", "uat", "sandbox", "demo", "preprod")},
    **dict.fromkeys(("dev", "develop", "development"), "dev"),
    **dict.fromkeys(("stg", "stage", "staging"), "staging"),
    **dict.fromkeys(("prd", "prod", "production"), "prod"),
}


class _Named(Protocol):
    @property
    def name(self) -> str: ...


_T = TypeVar("_T", bound=_Named)


def find_environments(path: str) -> frozenset[str]:
    return frozenset(_ENVIRONMENTS[word] for word in re.findall("[a-z]+", path.lower()) if word in _ENVIRONMENTS)


def are_different_environments(first: frozenset[str], second: frozenset[str]) -> bool:
    return not (first <= second or second <= first)


def count_if_most(first: Collection[Hashable], second: Collection[Hashable]) -> int:
    """Returns the number of common items if they are more than half of the smaller collection, or else 0."""
    smaller, larger = sorted((first, second), key=len)
    common = sum(item in larger for item in smaller)
    return common if 2 * common > len(smaller) else 0


def combine(items: Sequence[_T], are_alternatives: Callable[[_T, _T], bool]) -> Iterator[list[_T]]:
    """Yields groups without alternatives, until each item is in one. An item that all share is in every group."""
    covered: set[int] = set()
    for seed in items:
        if id(seed) in covered:
            continue
        group = [seed]
        for item in sorted(items, key=lambda item: -_count_common_start(seed.name, item.name)):
            if item is not seed and not any(are_alternatives(item, member) for member in group):
                group.append(item)
        members = set(map(id, group))
        covered |= members
        yield [item for item in items if id(item) in members]


def _count_common_start(first: str, second: str) -> int:
    return sum(1 for _ in takewhile(bool, map(eq, first, second)))


def connect(items: Sequence[_T], list_links: Callable[[_T], Iterable[Hashable]]) -> list[list[_T]]:
    """Returns the groups of items that have a link in common, directly or through others. They keep their order."""
    parents = list(range(len(items)))

    def find_root(index: int) -> int:
        while parents[index] != index:
            parents[index] = index = parents[parents[index]]
        return index

    owners: dict[Hashable, int] = {}
    for index, item in enumerate(items):
        for link in list_links(item):
            parents[find_root(owners.setdefault(link, index))] = find_root(index)
    groups: dict[int, list[_T]] = {}
    for index, item in enumerate(items):
        groups.setdefault(find_root(index), []).append(item)
    return list(groups.values())
