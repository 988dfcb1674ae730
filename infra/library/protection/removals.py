"""Tells a user how to delete the protected resources that the program no longer declares.

Pulumi itself refuses the deletion. But it knows only URNs, and stops before the resources that those depend on.
"""

import shlex
from collections.abc import Iterator, Mapping
from typing import Any

import grpc
import pulumi

from ..engine.data_resources import holds_data
from ..engine.errors import warn_once
from ..engine.resource_types import RABBITMQ_PREFIX
from ..engine.state import decode_outputs, export_resources, is_registered, qualify_stack_name, read_state
from .subjects import GUIDE, SETTING, list_broker_subjects

_BROKER_KINDS = ("Queue", "Exchange")


class Declarations:
    """The types and names of the program's resources, and the former names that their aliases give."""

    def __init__(self) -> None:
        self._names: set[tuple[str, str]] = set()
        self._aliases: dict[pulumi.Resource, tuple[str, Any]] = {}

    def add(self, args: pulumi.ResourceTransformationArgs) -> None:
        self._names.add((args.type_, args.name))
        if args.opts.aliases:
            self._aliases[args.resource] = (args.type_, args.opts.aliases)

    async def resolve_names(self) -> set[tuple[str, str]]:
        names = set(self._names)
        for type_token, aliases in self._aliases.values():
            for alias in await pulumi.Output.from_input(aliases).future() or ():
                names.add((type_token, _get_name(alias) if isinstance(alias, str) else str(alias.name)))
        return names


async def warn_of_protected_removals(declarations: Declarations) -> None:
    """Says nothing if the state cannot be read, because Pulumi's refusal does not depend on this."""
    try:
        state = await read_state()
    except grpc.RpcError:
        return
    declared = await declarations.resolve_names()
    missing = [
        urn
        for urn in sorted(state)
        if "eco2:" in urn.split("::")[2] and (state[urn]["type"], _get_name(urn)) not in declared
    ]
    outputs = {urn: decode_outputs(state[urn]) for urn in missing if not await is_registered(urn)}
    if not any(_may_be_protected(state[urn]["type"], found) for urn, found in outputs.items()):
        return
    records = await export_resources()
    if protected := [urn for urn in outputs if records.get(urn, {}).get("protect")]:
        warn_once(_describe_removals(protected, _list_entries(protected, outputs, records)))


def _may_be_protected(type_token: str, outputs: Mapping[str, Any]) -> bool:
    """Avoids an export for each update that only removes stateless resources."""
    return holds_data(type_token, outputs) or type_token.endswith((":Exchange", ":Secret"))


def _list_entries(protected: list[str], removed: Mapping[str, Any], records: Mapping[str, Any]) -> list[str]:
    """Returns the entries of the setting that select these resources. ``removed`` has outputs by URN."""
    outermost = dict.fromkeys(list(_walk_removed_parents(urn, removed, records))[-1] for urn in protected)
    on_broker = {
        urn: (removed[urn]["kind"], removed[urn]["spec"]["name"])
        for urn in outermost
        if records[urn]["type"].startswith(RABBITMQ_PREFIX) and removed[urn].get("kind") in _BROKER_KINDS
    }
    queues = [name for kind, name in on_broker.values() if kind == "Queue"]
    names = (
        list_broker_subjects(*on_broker[urn], queues)[0].name if urn in on_broker else _get_name(urn)
        for urn in outermost
    )
    return sorted(set(names))


def _walk_removed_parents(urn: str, removed: Mapping[str, Any], records: Mapping[str, Any]) -> Iterator[str]:
    while urn in removed:
        yield urn
        urn = records[urn].get("parent", "")


def _describe_removals(urns: list[str], entries: list[str]) -> str:
    command = shlex.join(["pulumi", "state", "unprotect", "--stack", qualify_stack_name(), "--yes", *urns])
    return (
        f"The program no longer declares {', '.join(entries)}. Pulumi refuses to delete protected data, so restore "
        "the declaration if you need the data.\n"
        "To delete the data, run this command and repeat the update:\n"
        f"  {command}\n"
        f"With pull requests, first deploy one that only sets {SETTING} to {','.join(entries)}. See {GUIDE}."
    )


def _get_name(urn: str) -> str:
    return urn.split("::", 3)[-1]
