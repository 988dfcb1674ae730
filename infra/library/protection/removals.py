"""Stops an update that drops protected resources before it deletes anything, and tells how to delete them on purpose.

Pulumi itself refuses such a deletion only when it reaches the resource. Without a preview, it has by then deleted what
depends on the resource, such as a queue's bindings. Its error also knows only URNs, and omits their dependencies.

The check does not know Pulumi's options. It also stops an update with ``--ignore-protect``, and one whose ``--target``
or ``--exclude`` omits the removed data.

Without ``pulumi stack export``, it stops only for queues and exchanges, and only if the program still protects other
data. Otherwise it warns.
"""

import shlex
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import grpc
import pulumi

from ..engine.data_resources import MESSAGE_HOLDER, holds_data
from ..engine.errors import SettingsError, warn_once
from ..engine.resource_types import RABBITMQ_PREFIX
from ..engine.state import (
    decode_outputs,
    export_resources,
    is_registered,
    qualify_stack_name,
    read_state,
    saves_each_step,
)
from .subjects import GUIDE, SETTING, UNPROTECTED, list_broker_subjects

Outputs = Mapping[str, Any]


class Declarations:
    """The types and names of the program's resources, and the former names that their aliases give."""

    def __init__(self) -> None:
        self.protects_data = False
        self._names: set[tuple[str, str]] = set()
        self._aliases: dict[pulumi.Resource, tuple[str, Any]] = {}

    def add(self, args: pulumi.ResourceTransformationArgs) -> None:
        self.protects_data |= bool(args.opts.protect)
        self._names.add((args.type_, args.name))
        if args.opts.aliases:
            self._aliases[args.resource] = (args.type_, args.opts.aliases)

    async def resolve_names(self) -> set[tuple[str, str]]:
        names = set(self._names)
        for type_token, aliases in self._aliases.values():
            for alias in await pulumi.Output.from_input(aliases).future() or ():
                names.add((type_token, _get_name(alias) if isinstance(alias, str) else str(alias.name)))
        return names


async def check_removals(declarations: Declarations) -> None:
    """Raises ``SettingsError`` in an update. A preview only warns, because there Pulumi's own refusal comes in time."""
    try:
        state = await read_state()
    except grpc.RpcError as error:
        _warn_of_unchecked_update(f"the stack's state cannot be read: {error.details()}")
        return
    removed = await _find_removed(state, declarations)
    if not any(_may_be_protected(state[urn]["type"], outputs) for urn, outputs in removed.items()):
        return
    records = await export_resources() or {}
    if not records.keys() >= removed.keys():
        _check_without_export(removed, declarations)
    elif protected := [urn for urn in removed if records[urn].get("protect")]:
        outermost = {list(_walk_removed_parents(urn, removed, records))[-1] for urn in protected}
        message = _describe_removals(protected, _list_entries({urn: removed[urn] for urn in outermost}))
        if await _must_refuse(records[urn].get("parent", "") for urn in outermost):
            raise SettingsError(message)
        warn_once(message)


async def _find_removed(state: Any, declarations: Declarations) -> dict[str, Outputs]:
    """Returns the outputs of the components' dropped resources, by URN."""
    names = {urn: (state[urn]["type"], _get_name(urn)) for urn in sorted(state) if "eco2:" in urn.split("::")[2]}
    declared = await declarations.resolve_names()
    if _is_state_current():
        # If several resources have a name, it may be declared only below another parent.
        declared -= {name for name, count in Counter(names.values()).items() if count > 1}
    missing = [urn for urn, name in names.items() if name not in declared]
    return {urn: decode_outputs(state[urn]) for urn in missing if not await is_registered(urn)}


def _is_state_current() -> bool:
    """Returns whether each resource with an alias has its new URN in the state by now."""
    return not pulumi.runtime.is_dry_run() and saves_each_step()


async def _must_refuse(parents: Iterable[str]) -> bool:
    """Returns whether this is an update that surely drops the children of these parents.

    A missing parent may have an alias, which its children inherit. Only a current state shows that.
    """
    if pulumi.runtime.is_dry_run():
        return False
    return _is_state_current() or any([await is_registered(parent) for parent in parents])


def _check_without_export(removed: Mapping[str, Outputs], declarations: Declarations) -> None:
    """Only an export shows the protection. If the program protects data, its queues and exchanges probably had it."""
    reason = "the program cannot run `pulumi stack export` for this stack"
    suspects = {
        urn: outputs
        for urn, outputs in removed.items()
        if _is_on_broker(urn) and UNPROTECTED not in outputs["metadata"].get("annotations", {})
    }
    if suspects and declarations.protects_data and _is_state_current():
        entries = _list_entries(suspects)
        raise SettingsError(
            f"The program no longer declares {', '.join(entries)}. Nothing was deleted, because the data may be "
            f"protected, and {reason}. Restore the declaration. To delete the data, first deploy it with {SETTING} set "
            f"to {','.join(entries)}. If it is not protected, give the program's own process the CLI, the project's "
            f"folder and the backend. See {GUIDE}."
        )
    _warn_of_unchecked_update(reason)


def _warn_of_unchecked_update(reason: str) -> None:
    if not pulumi.runtime.is_dry_run():
        warn_once(
            f"Cannot check whether the update removes protected data, because {reason}. Pulumi keeps such data, but "
            "first deletes what depends on it. If the update fails for that reason, restore the declaration."
        )


def _may_be_protected(type_token: str, outputs: Outputs) -> bool:
    """Avoids an export for each update that only removes stateless resources."""
    return holds_data(type_token, outputs) or type_token.endswith((":Exchange", ":Secret"))


def _is_on_broker(urn: str) -> bool:
    return _get_type(urn).startswith(RABBITMQ_PREFIX) and _get_type(urn).endswith((":Queue", ":Exchange"))


def _list_entries(removed: Mapping[str, Outputs]) -> list[str]:
    """Returns the entries of the setting that select these resources."""
    on_broker = {urn: (found["kind"], found["spec"]["name"]) for urn, found in removed.items() if _is_on_broker(urn)}
    queues = [name for kind, name in on_broker.values() if kind == "Queue"]
    names = (
        list_broker_subjects(*on_broker[urn], queues)[0].name if urn in on_broker else _get_name(urn) for urn in removed
    )
    return sorted(set(names))


def _walk_removed_parents(urn: str, removed: Mapping[str, Outputs], records: Mapping[str, Any]) -> Iterator[str]:
    while urn in removed:
        yield urn
        urn = records[urn].get("parent", "")


def _describe_removals(urns: list[str], entries: list[str]) -> str:
    stack = ("--stack", qualify_stack_name())
    count = [
        "To delete the data, first see how many messages would be lost. This command changes nothing:",
        f"  {shlex.join(['eco2', 'deploy', *stack, '--keep-image', '--skip-policies', '--dry-run'])}",
    ]
    holds_messages = any(MESSAGE_HOLDER.fullmatch(_get_type(urn)) for urn in urns)
    return "\n".join(
        [
            f"The program no longer declares {', '.join(entries)}. Pulumi refuses to delete protected data, so restore "
            "the declaration if you need the data.",
            *(count if holds_messages else ()),
            "To accept the loss, run this command and repeat the update:",
            f"  {shlex.join(['pulumi', 'state', 'unprotect', *stack, '--yes', *urns])}",
            f"With pull requests, first deploy one that only sets {SETTING} to {','.join(entries)}. See {GUIDE}.",
        ]
    )


def _get_type(urn: str) -> str:
    return urn.split("::")[2].rpartition("$")[2]


def _get_name(urn: str) -> str:
    return urn.split("::", 3)[-1]
