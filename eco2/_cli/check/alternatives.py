"""Separates the files that describe alternatives, such as dev and prod, from those that complete each other.

Their names may say so, or their contents. If siblings declare the same objects, the words in which their names differ
are their labels, which assign the files in other folders to the same environments.

Names such as ``blue`` and ``green``, or ``prod-eu`` and ``prod-us``, are separated only if they declare the same
objects.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from itertools import accumulate, combinations, dropwhile, permutations
from pathlib import Path
from typing import TypeVar

from eco2._cli.check.environments import assign_environments, name_different_environments
from eco2._cli.check.results import TooMuchInput

_MOST_COPIES = 1500
_MOST_WORDS = 12
_SEPARATOR = re.compile(r"[\W_]")
Keys = set[tuple[Hashable, ...]]
_Comparison = Callable[[Keys, Keys, bool], bool]
"""Tells from their objects whether two sides are alternatives. The last argument says whether one is a folder."""
_T = TypeVar("_T")


def combine(files: Mapping[Path, Keys], are_alternatives: _Comparison) -> Iterator[list[Path]]:
    """Yields groups without alternatives, until each file is in one. A file that all share is in every group."""
    tree = _Tree(files, are_alternatives)
    labels = {file: tree.list_labels(file) for file in files}
    environments = dict(zip(files, assign_environments(map(tree.list_steps, files)), strict=True))
    # Where labels leave a choice, similar ones go together: one team's prod is another team's production.
    prefixes = {file: {prefix for label in labels[file] for prefix in accumulate(label)} for file in files}
    remaining = sorted(files, key=lambda file: -len(labels[file]) - len(environments[file]))
    while remaining:
        seed = remaining[0]
        group: set[Path] = set()
        excluded: set[str] = set()
        chosen: dict[Hashable, object] = {}
        owners: dict[Hashable, Path] = {}
        for file in sorted(files, key=lambda file: (file is not seed, -len(prefixes[file] & prefixes[seed]))):
            others = {owners[key] for key in files[file] if key in owners}
            fits = all(chosen.get(key, value) == value for key, value in environments[file].items())
            by_name = (name_different_environments(file, other) for other in others)
            by_contents = (are_alternatives(files[file], files[other], False) for other in others)
            if fits and excluded.isdisjoint(labels[file]) and not any(by_name) and not any(by_contents):
                group.add(file)
                chosen |= environments[file]
                excluded.update(*(tree.rivals[label] for label in labels[file]))
                owners.update(dict.fromkeys(files[file], file))
        remaining = [file for file in remaining if file not in group]
        yield [file for file in files if file in group]


class _Tree:
    def __init__(self, files: Mapping[Path, Keys], are_alternatives: _Comparison) -> None:
        self._children: dict[Path, set[Path]] = defaultdict(set)
        self._variants: dict[Path, set[str]] = defaultdict(set)
        """The labels that fill the gap in a path such as ``orders * yaml``."""
        for path in {path for file in files for path in (file, *file.parents[:-1])}:
            self._children[path.parent].add(path)
            for pattern, label in _split(path.name).items():
                self._variants[path.parent / pattern].add(label)
        self.rivals: dict[str, set[str]] = defaultdict(set)
        """The labels that each label excludes."""
        for pair in self._find_alternatives(dict(files), are_alternatives):
            for first, second in permutations(_split(path.name) for path in pair):
                for pattern in first.keys() & second.keys():
                    self.rivals[first[pattern]] |= {second[pattern]} - {first[pattern]}

    def _find_alternatives(self, keys: dict[Path, Keys], are_alternatives: _Comparison) -> Iterator[tuple[Path, Path]]:
        """One shared object is enough if the names are environments, or if another pair differs in the same words."""
        differences: Counter[frozenset[str]] = Counter()
        for folder in sorted(self._children, key=lambda folder: folder.parts, reverse=True):
            children = {path: keys[path] for path in self._children[folder]}
            for first, second in sorted(_list_overlaps(children)):
                words = frozenset(_SEPARATOR.split(first.name)) ^ frozenset(_SEPARATOR.split(second.name))
                differences[words] += 1
                has_folder = first in self._children or second in self._children
                is_supported = differences[words] > 1 or name_different_environments(first, second)
                if is_supported or are_alternatives(keys[first], keys[second], has_folder):
                    yield first, second
                    # What only some of its environments declare says nothing about the whole folder.
                    children[first] = children[first] & keys[second]
                    children[second] = children[second] & keys[first]
            keys[folder] = set().union(*children.values())

    def list_steps(self, file: Path) -> Iterator[Path]:
        """Yields the folders that lead to a file, and the file. Omits the folders that all files are in."""
        return dropwhile(lambda step: len(self._children[step.parent]) == 1, reversed((file, *file.parents[:-1])))

    def list_labels(self, file: Path) -> set[str]:
        """A label counts as the whole name of a folder, or if a sibling has a rival label in its place."""
        labels: set[str] = set()
        for path in self.list_steps(file):
            for pattern, label in _split(path.name).items():
                rivals = self.rivals[label]
                counts = rivals if pattern == "*" and path != file else rivals & self._variants[path.parent / pattern]
                if counts and rivals.isdisjoint(labels):
                    labels.add(label)
        return labels


@cache
def _split(name: str) -> dict[str, str]:
    """Returns each run of words in a name, longest first, by the pattern that remains without it."""
    words = _SEPARATOR.split(name, maxsplit=_MOST_WORDS)
    spans = sorted(combinations(range(len(words) + 1), 2), key=lambda span: span[0] - span[1])
    return {" ".join([*words[:start], "*", *words[end:]]): " ".join(words[start:end]) for start, end in spans}


def _list_overlaps(siblings: dict[Path, Keys]) -> set[tuple[Path, Path]]:
    owners = defaultdict(list)
    for path, keys in sorted(siblings.items()):
        for key in keys:
            owners[key].append(path)
            if len(owners[key]) > _MOST_COPIES:
                raise TooMuchInput(f"there are too many files like {path.name}. Name fewer files, or use --exclude.")
    return {pair for paths in set(map(tuple, owners.values())) for pair in combinations(paths, 2)}


def connect(items: Sequence[_T], list_links: Callable[[_T], Iterable[Hashable]]) -> list[list[_T]]:
    """Returns the groups of items that have a link in common, directly or through others. They keep their order."""
    groups = {index: [index] for index in range(len(items))}
    owners: dict[Hashable, int] = {}
    for index, item in enumerate(items):
        for link in list_links(item):
            first, second = sorted((groups[owners.setdefault(link, index)], groups[index]), key=lambda group: group[0])
            if first is not second:
                first += second
                groups |= dict.fromkeys(second, first)
    return [[items[member] for member in sorted(group)] for index, group in groups.items() if index == group[0]]
