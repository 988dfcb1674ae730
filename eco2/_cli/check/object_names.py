"""Finds the objects that Kubernetes refuses or overwrites because of their metadata. In a stack, Pulumi does that."""

import re
from collections.abc import Iterable

from eco2._routing.causes import Cause
from eco2._routing.objects import Declared, Problem, Problems
from policies.resources import Resource

_LABEL = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_FORMATS = {
    "name": (re.compile(rf"{_LABEL}(\.{_LABEL})*"), 253, "lowercase letters, digits, '-' and '.'"),
    "namespace": (re.compile(_LABEL), 63, "lowercase letters, digits and '-'"),
}
_PLACEHOLDER = re.compile(r"[$<{%]|@@|__.+__|RELEASE-NAME")
"""A tool such as Flux or envsubst still replaces it."""


def find_invalid_names(resources: Iterable[Resource]) -> Problems:
    for resource in resources:
        if not resource.get("metadata.name") and not resource.get("metadata.generateName"):
            yield _make_problem(Cause.INVALID_RESOURCE, resource, "metadata.name is required")
        for field, (pattern, longest, characters) in _FORMATS.items():
            value = resource.get(f"metadata.{field}", "")
            if not isinstance(value, str):
                yield _make_problem(Cause.INVALID_RESOURCE, resource, f"metadata.{field} must be a string")
            elif value and not _PLACEHOLDER.search(value) and (len(value) > longest or not pattern.fullmatch(value)):
                text = f"metadata.{field} must be up to {longest} {characters}, with a letter or digit at each end"
                doubt = "it is a placeholder that a script replaces" if value.isupper() else ""
                yield _make_problem(Cause.INVALID_RESOURCE, resource, text, doubt)


def separate_repeated(resources: Iterable[Resource], folders: Iterable[object]) -> tuple[list[Resource], list[Problem]]:
    """Returns the objects to check, and those that repeat a name. A second version of one queue is not checked."""
    seen: dict[object, tuple[Resource, object]] = {}
    kept, problems = [], []
    for resource, folder in zip(resources, folders, strict=True):
        key = resource.title if resource.get("metadata.name") else resource
        first, first_folder = seen.setdefault(key, (resource, folder))
        is_copy = first.get("spec") == resource.get("spec")
        has_same_subject = first.get("spec.name") == resource.get("spec.name")
        if first is not resource:
            text = "an earlier object has the same kind and metadata.name, so Kubernetes keeps only one of them"
            doubt = "you apply them with kubectl, which accepts an exact copy" if is_copy else ""
            if has_same_subject and folder != first_folder:
                doubt = doubt or "their folders are separate environments. Check those one at a time"
            problems.append(_make_problem(Cause.DUPLICATE, resource, text, doubt))
        if first is resource or not (is_copy or (has_same_subject and first.get("spec.name"))):
            kept.append(resource)
    return kept, problems


def _make_problem(cause: Cause, resource: Resource, text: str, doubt: str = "") -> Problem:
    return Problem(cause, Declared(origin=resource), text, doubt, target=resource.name)
