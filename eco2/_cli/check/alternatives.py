"""Separates the files that describe alternatives, such as dev and prod, from those that complete each other."""

import re
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from itertools import takewhile
from operator import eq
from typing import Protocol, TypeVar

from eco2._cli.check.results import TooMuchInput

_MOST_COMPARISONS = 2_000_000
_ENVIRONMENTS = {
    **{name: name for name in ("local", "test", "qa", "uat", "sandbox", "demo", "preprod", "acceptance")},
    **dict.fromkeys(("dev", "develop", "development"), "dev"),
    **dict.fromkeys(("stg", "stage", "staging"), "staging"),
    **dict.fromkeys(("prd", "prod", "production"), "prod"),
}


class _Item(Protocol):
    @property
    def name(self) -> str: ...

    @property
    def environments(self) -> frozenset[str]: ...

    @property
    def keys(self) -> Collection[Hashable]:
        """Within one environment, only items with a common key can be alternatives."""


_T = TypeVar("_T", bound=_Item)


def find_environments(path: str) -> frozenset[str]:
    return frozenset(_ENVIRONMENTS[word] for word in re.findall("[a-z]+", path.lower()) if word in _ENVIRONMENTS)


def combine(items: Sequence[_T], are_alternatives: Callable[[_T, _T], bool]) -> Iterator[list[_T]]:
    """Yields groups without alternatives, until each item is in one. An item that all share is in every group."""
    covered: set[_T] = set()
    for count, seed in enumerate(item for item in items if item not in covered):
        if count * len(items) > _MOST_COMPARISONS:
            raise TooMuchInput(f"there are too many files like {seed.name}. Name fewer files, or use --exclude.")
        closest = sorted(items, key=lambda item: (item is not seed, -_count_common_start(seed.name, item.name)))
        group = set(_select_compatible(closest, are_alternatives))
        covered |= group
        yield [item for item in items if item in group]


def _select_compatible(items: Iterable[_T], are_alternatives: Callable[[_T, _T], bool]) -> Iterator[_T]:
    environments: set[frozenset[str]] = set()
    owners: dict[Hashable, _T] = {}
    for item in items:
        if not all(item.environments <= other or other <= item.environments for other in environments):
            continue
        if not any(are_alternatives(item, other) for other in {owners[key] for key in item.keys if key in owners}):
            environments.add(item.environments)
            owners.update(dict.fromkeys(item.keys, item))
            yield item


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
