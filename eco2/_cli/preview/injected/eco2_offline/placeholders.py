"""Values that stand for what a preview cannot know.

Pulumi's unknown values all look alike, so a comparison would miss any change between two of them. A placeholder is a
known string that identifies its origin.
"""

from collections.abc import Iterator, Mapping
from dataclasses import is_dataclass
from typing import Any, NoReturn

from .process import JOURNAL
from .protocol import PLACEHOLDER, make_placeholder

_DEPTH = 12


class Placeholder(str):
    """A value of any type. Its items are placeholders too."""

    @classmethod
    def create(cls, description: str, *origin: object, is_lookup: bool = False) -> "Placeholder":
        text = make_placeholder(*origin)
        JOURNAL.origins[text] = description
        if is_lookup:
            JOURNAL.lookups.append(text)
        return cls(text)

    def get(self, key: object, default: object = None) -> "Placeholder":
        name = key if isinstance(key, str) else repr(key)
        return self.create(f"{name} of {JOURNAL.origins[self]}", str(self), key, is_lookup=self in JOURNAL.lookups)

    def __getitem__(self, key: Any) -> str:
        return super().__getitem__(key) if isinstance(key, slice) else self.get(key)

    def __iter__(self) -> NoReturn:
        raise TypeError(f"the items of {JOURNAL.origins[self]} are unknown")


def find_placeholders(value: object) -> list[str]:
    return [found for leaf in list_leaves(value) if isinstance(leaf, str) for found in PLACEHOLDER.findall(leaf)]


def list_leaves(value: object, depth: int = _DEPTH) -> Iterator[str | int | float | None]:
    """Yields the plain values within collections and dataclasses, in a stable order."""
    if isinstance(value, str | int | float | None):
        yield value
    elif depth and isinstance(value, Mapping):
        yield from list_leaves(sorted(value.items(), key=lambda item: str(item[0])), depth - 1)
    elif depth and isinstance(value, list | tuple):
        for item in value:
            yield from list_leaves(item, depth - 1)
    elif depth and (is_dataclass(type(value)) or hasattr(type(value), "_pulumi_output_type")):
        yield from list_leaves(getattr(value, "__dict__", {}), depth - 1)
