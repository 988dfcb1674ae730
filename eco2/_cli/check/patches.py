"""Applies kustomize's two kinds of patches to a custom resource. Both leave the original unchanged."""

from collections.abc import Iterable
from copy import deepcopy
from typing import Any

_DIRECTIVE = "$patch"
_LARGEST_COPY = 2**14
"""Repeated copies of an object into itself would grow without bound."""


class PatchError(Exception):
    """The patch does not fit its object. The message quotes neither of them."""


def merge(original: Any, patch: Any) -> Any:
    """Applies a strategic merge patch, which replaces a custom resource's lists. None stands for a deleted value."""
    if not isinstance(patch, dict):
        return patch
    if patch.get(_DIRECTIVE) == "delete":
        return None
    merged = dict(original) if isinstance(original, dict) and patch.get(_DIRECTIVE) != "replace" else {}
    merged |= {key: merge(merged.get(key), value) for key, value in patch.items() if key != _DIRECTIVE}
    return {key: value for key, value in merged.items() if value is not None}


def apply_operations(original: dict[str, Any], operations: Iterable[Any]) -> dict[str, Any]:
    """Applies a JSON patch, as RFC 6902 defines it."""
    holder = {"": deepcopy(original)}
    for number, operation in enumerate(operations, start=1):
        try:
            _apply(holder, operation)
        except (LookupError, TypeError, ValueError, AttributeError, RecursionError):
            raise PatchError(f"its operation {number} does not fit the object") from None
    if not isinstance(holder.get(""), dict):
        raise PatchError("its result is not an object")
    return holder[""]


def _apply(holder: dict[str, Any], operation: dict[str, Any]) -> None:
    kind = operation["op"]
    if kind in ("copy", "move"):
        parent, key = _locate(holder, operation["from"])
        value = parent.pop(key) if kind == "move" else parent[key]
        if kind == "copy" and len(repr(value)) > _LARGEST_COPY:
            raise ValueError
    else:
        value = operation.get("value")
    parent, key = _locate(holder, operation["path"])
    if kind == "test":
        if parent[key] != value:
            raise ValueError
    elif kind == "remove":
        parent.pop(key)
    elif kind not in ("add", "replace", "copy", "move"):
        raise ValueError
    elif isinstance(parent, list) and kind != "replace":
        parent.insert(key, deepcopy(value))
    else:
        # Unlike the RFC, kustomize also replaces a key that is missing.
        parent[key] = deepcopy(value)


def _locate(holder: dict[str, Any], pointer: str) -> tuple[Any, Any]:
    """Returns the list or the mapping that contains the pointer's target, and the target's index or key."""
    parent: Any = holder
    key: Any = ""
    first, *steps = pointer.split("/")
    if first:
        raise ValueError
    for step in steps:
        parent = parent[key]
        if isinstance(parent, list):
            key = len(parent) if step == "-" else int(step)
        else:
            key = step.replace("~1", "/").replace("~0", "~")
    return parent, key
