"""Removes the protection of whatever the setting ``eco2:unprotect`` names.

Pulumi deletes a resource only if its state has no protection. So one update lifts it, and the next one deletes.
"""

import copy
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Any

import pulumi

from ..engine.errors import SettingsError, warn_once
from ..engine.inputs import merge_maps
from ..engine.program import current_program, has_engine
from ..engine.state import run_before_deletions
from .removals import Declarations, check_removals
from .subjects import GUIDE, SETTING, UNPROTECTED, Subject

_Result = pulumi.ResourceTransformationResult | None


def watch_for_removals() -> None:
    """Checks for dropped resources, even if the program has dropped its last component."""
    if has_engine():
        _current_entries()


def allow_unprotecting_whole_stack() -> None:
    """Applies the setting to all components that the program declares from now on."""
    if pulumi.runtime.get_root_resource():
        pulumi.runtime.register_stack_transformation(_current_entries().transform)


def allow_unprotecting() -> pulumi.ResourceOptions:
    """Returns the options that apply the setting to a component and its children."""
    return pulumi.ResourceOptions(transformations=[_current_entries().transform])


def unprotect_with(subjects: Sequence[Subject]) -> pulumi.ResourceOptions:
    """Returns the options of a resource that also loses its protection with each of these subjects."""
    return pulumi.ResourceOptions(transformations=[partial(_current_entries().lift, subjects)])


class _Entries:
    """The entries of the setting, and what they have selected in the running program."""

    def __init__(self) -> None:
        entries = (pulumi.runtime.get_config(SETTING) or "").split(",")
        self._selected: dict[str, Subject | None] = {entry.strip(): None for entry in entries if entry.strip()}
        self._components: dict[pulumi.Resource | None, tuple[Subject, ...]] = {}
        """Each of Eco²'s components with those around it, the outermost first."""
        self._declarations = Declarations()
        run_before_deletions(self._report)

    def transform(self, args: pulumi.ResourceTransformationArgs) -> _Result:
        self._declarations.add(args)
        around = self._components.get(args.opts.parent, ())
        subjects = (*around, Subject(type(args.resource).__name__.lower(), args.name))
        if args.type_.startswith("eco2:"):
            self._components[args.resource] = subjects
            return None
        return self.lift(subjects, args) if around else None

    def lift(self, subjects: Iterable[Subject], args: pulumi.ResourceTransformationArgs) -> _Result:
        if not args.opts.protect or not (entries := self._select(subjects)):
            return None
        opts = copy.copy(args.opts)
        # With None, the resource still inherits an option that the user has given to its component.
        opts.protect = None
        return pulumi.ResourceTransformationResult(_mark_unprotected(args.props, entries[0]), opts)

    def _select(self, subjects: Iterable[Subject]) -> list[str]:
        """Returns the entries that name one of the subjects. Each entry selects the first subject that it names."""
        named: dict[str, Subject] = {}
        for subject in subjects:
            for entry in filter(self._selected.__contains__, subject.spellings):
                named.setdefault(entry, subject)
        for entry, subject in named.items():
            if (other := self._selected[entry]) not in (None, subject):
                raise SettingsError(_describe_ambiguity(entry, other, subject))
            self._selected[entry] = subject
        return list(named)

    async def _report(self) -> None:
        if unused := [entry for entry, subject in self._selected.items() if subject is None]:
            warn_once(
                f"{SETTING} names {', '.join(unused)}, but the program protects nothing of that name. Correct the "
                f"name, or remove it from the setting. See {GUIDE}."
            )
        await check_removals(self._declarations)


def _current_entries() -> _Entries:
    program = current_program()
    if not isinstance(program.unprotected, _Entries):
        program.unprotected = _Entries()
    return program.unprotected


def _describe_ambiguity(entry: str, first: Subject, second: Subject) -> str:
    choices = " or ".join(subject.spellings[-1 if first.kind == second.kind else 1] for subject in (first, second))
    return f"{SETTING} names {entry!r}, but the program has several things of that name. Write {choices} instead."


def _mark_unprotected(props: Mapping[str, Any], entry: str) -> dict[str, Any]:
    marked = dict(props)
    if "metadata" in props:
        marked["metadata"] = copy.copy(props["metadata"])
        marked["metadata"].annotations = merge_maps(props["metadata"].annotations or {}, {UNPROTECTED: entry})
    if "tags" in props:
        marked["tags"] = merge_maps(props["tags"] or {}, {UNPROTECTED: entry})
    if "deletion_protection" in props:
        marked["deletion_protection"] = False
    return marked
