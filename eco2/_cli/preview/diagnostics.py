"""Reports the warnings of the program, its hooks, the providers and the engine.

A warning is new unless the base has the same text for the same resource. `eco2 deploy` and ``--event-log`` never run
the base's program, so they list all warnings, outside the verdict.
"""

import re
from collections.abc import Collection, Iterable

from eco2._cli.preview.report import Report, Section
from eco2._cli.preview.sides import Side
from eco2._engine.events import Events, format_urn
from eco2._engine.workspace import Workspace

_STACK = "::pulumi:pulumi:Stack::"
_OFFLINE_EFFECTS = (
    r"^using pulumi-\S+ from \$PATH",
    r"Cluster is unreachable(, | but )skip",
    r"^Cannot check whether .*another stack",
)
"""These warnings appear only because an offline preview has stand-in plugins and no cluster."""


def list_warnings(events: Events) -> list[str]:
    """Returns each warning once, with its resource."""
    texts = (
        f"{format_urn(warning.urn)}: {warning.text}" if warning.urn and _STACK not in warning.urn else warning.text
        for warning in events.warnings
        if warning.text
    )
    return list(dict.fromkeys(texts))


def list_offline_warnings(events: Events, workspace: Workspace, side: Side) -> list[str]:
    """Returns the warnings with relative paths, because each side of a comparison runs in its own folders."""
    texts = [text for text in list_warnings(events) if not re.search("|".join(_OFFLINE_EFFECTS), text)]
    for folder in (workspace.checkout.scratch, side.project, side.root):
        texts = [text.replace(f"{folder}/", "").replace(str(folder), ".") for text in texts]
    return texts


def add_new_warnings(report: Report, warnings: Iterable[str], known: Collection[str] = ()) -> None:
    """Adds the warnings that are not ``known`` from the base."""
    for text in warnings:
        if text not in known:
            title, *details = text.splitlines()
            report.add(Section.WARNINGS, title, details)


def add_uncompared_warnings(report: Report, warnings: Iterable[str]) -> None:
    """Lists the warnings below the changes. Without a base, it is unknown which of them are new."""
    if texts := list(warnings):
        report.caveats.append("The verdict does not cover these warnings, because it is unknown which are new:")
        report.caveats += [f"  {line}" for text in texts for line in f"warning: {text}".splitlines()]
