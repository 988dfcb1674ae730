"""Runs a program with the code in ``injected``, so that it needs no other stack, account or cluster."""

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from eco2._base.paths import is_checkout
from eco2._cli.preview import injected
from eco2._cli.preview.injected.eco2_offline.protocol import Journal, Options
from eco2._cli.preview.sides import Side
from eco2._engine.events import Events, Message
from eco2._engine.official_pulumi import has_official_pulumi
from eco2._engine.pulumi import Pulumi
from eco2._engine.workspace import PLUGIN, Workspace

JOURNAL = "journal.json"
_NOT_ADAPTED = "Python did not load Eco²'s sitecustomize module for the program. Let it read PYTHONPATH."


def adapt_pulumi(workspace: Workspace, head: Side | None = None, base: Side | None = None, python: str = "") -> Pulumi:
    """Returns Pulumi for a plain preview, for the working tree of a comparison, or with ``base`` for its base."""
    checkout = workspace.checkout
    options = Options(
        journal=str(checkout.scratch / JOURNAL),
        plugins=str(checkout.programs),
        stand_in=str(workspace.stand_in),
        has_esc=bool(workspace.read_source().get("environment")),
        working_tree=str(head.root) if head else "",
        base=str(base.root) if base else "",
        python=python,
    )
    # The program of a checkout must import that checkout's components, even from another checkout's environment.
    side = base or head
    own_code = side.project if side and is_checkout(side.project) else ""
    folders = (*injected.__path__, str(own_code), os.environ.get("PYTHONPATH"))
    variables = {**options.to_variables(), "PYTHONPATH": os.pathsep.join(filter(None, folders))}
    # Pulumi would download the plugin of every installed SDK. Older versions reject this as a flag, but ignore it here.
    variables["PULUMI_OPTION_SKIP_PLUGIN_PRE_INSTALL"] = "true"
    if not has_official_pulumi():
        variables["PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION"] = "true"
        if python:
            # That environment may ask for any version of the plugin.
            _link_plugin(workspace, "kubernetes", workspace.programs[f"{PLUGIN}kubernetes"])
    return workspace.pulumi.with_variables(variables)


def run_preview(
    workspace: Workspace, *options: str, head: Side, base: Side | None = None, python: str
) -> tuple[Events, Journal]:
    # Pulumi.yaml may ask for a refresh, but the base's resources exist nowhere.
    events = adapt_pulumi(workspace, head, base, python).preview("--refresh=false", *options)
    journal = Journal.read(workspace.checkout.scratch / JOURNAL)
    if not journal and not events.errors and not events.violations:
        events.errors.append(Message("", _NOT_ADAPTED))
    return events, journal or Journal()


def link_stand_ins(workspace: Workspace, packages: Iterable[str]) -> None:
    """The engine loads the providers in the state before it starts the program."""
    for package in packages:
        _link_plugin(workspace, package, workspace.stand_in)


def _link_plugin(workspace: Workspace, package: str, program: Path) -> None:
    with suppress(FileExistsError):
        (workspace.checkout.programs / f"{PLUGIN}{package}").symlink_to(program)
