"""Decides which definitions one broker loads together.

The files of a folder such as ``definitions.d`` always belong together. Other files do if one uses what another
declares. A wrong order is certain only in such a folder, or among numbered files.
"""

import os
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from eco2._cli.check.alternatives import Keys, combine, connect
from eco2._cli.check.definitions import Load, Name, Part, list_route_exchanges
from eco2._cli.check.folders import list_load_folder
from eco2._routing.json_file import Entry

_DEFAULT_VHOST = Name("vhost", "", "/")


def list_loads(parts: Sequence[Part], incomplete: Collection[str]) -> Iterator[Load]:
    """``incomplete`` has the folders in which a file was unreadable."""
    yield from _list_chart_loads([part for part in parts if part.is_values])
    folders = defaultdict(list)
    for part in parts:
        if not part.is_values:
            folders[part.folder].append(part)
    for folder, members in folders.items():
        members.sort(key=lambda part: os.path.basename(part.name))
        if list_load_folder(folder):
            yield Load(members, has_unread_files=folder in incomplete)
            continue
        for group in _guess_groups(members):
            is_numbered = all(os.path.basename(part.name)[:1].isdigit() for part in group)
            is_fragment = not all(any(part.list_section("vhosts")) for part in group)
            has_unread_files = folder in incomplete and (is_numbered or len(group) > 1) and is_fragment
            yield Load(group, is_certain=is_numbered and is_fragment, has_unread_files=has_unread_files)


def _list_chart_loads(parts: Sequence[Part]) -> Iterator[Load]:
    """Helm lays a file such as values-prod.yaml over values.yaml, and replaces whole lists."""
    defaults = {Path(part.folder).parent: part for part in parts if Path(part.folder).stem == "values"}
    for part in parts:
        path = Path(part.folder)
        if path.stem != "values" and (base := defaults.get(path.parent)) and base.name == part.name:
            fields = base.root.fields | part.root.fields
            positions = {**base.root.positions, **part.root.positions, id(fields): part.root.position}
            yield Load([replace(part, root=Entry("", fields, positions))])
        else:
            is_override = path.stem != "values" and not part.root.fields.keys() >= {"queues", "exchanges"}
            yield Load([part], has_unread_files=is_override)


def _guess_groups(parts: Sequence[Part]) -> list[list[Part]]:
    """Joins the parts that need each other, unless they are alternatives. Parts of one file may share a name."""
    paths = {Path(Path(part.name).name, f"part{index}"): part for index, part in enumerate(parts)}
    choices = combine({path: part.keys for path, part in paths.items()}, _are_alternatives)
    groups = {tuple(group): group for choice in choices for group in _connect([paths[path] for path in choice])}
    joined = {part for group in groups if len(group) > 1 for part in group}
    return [group for group in groups.values() if len(group) > 1 or group[0] not in joined]


def _are_alternatives(first: Keys, second: Keys, _has_folder: bool) -> bool:
    """Parts often repeat some of each other's exchanges, but rarely their queues."""
    choose = min if any(isinstance(key, Name) for key in first) else max
    return 2 * len(first & second) > choose(len(first), len(second))


def _connect(parts: Sequence[Part]) -> list[list[Part]]:
    offers = {part: set(_list_offers(part)) for part in parts}
    wishes = {part: set(_list_wishes(part)) - offers[part] for part in parts}
    links = set().union(*offers.values()) & set().union(*wishes.values())
    return connect(parts, lambda part: (offers[part] | wishes[part]) & links)


def _list_offers(part: Part) -> Iterator[Name]:
    # Most complete files declare the default vhost, so that does not make them part of anything.
    yield from part.declared - ({_DEFAULT_VHOST} if part.queues else set())
    yield from (Name("queues", queue.vhost, "") for queue in part.queues)
    for fields in part.list_section("bindings"):
        yield Name("bindings", str(fields.get("vhost") or ""), str(fields.get("source")))


def _list_wishes(part: Part) -> Iterator[Name]:
    yield from (name for name, _, _ in part.needs)
    for fields in part.list_section("policies"):
        yield Name("queues", str(fields.get("vhost") or ""), "")
    for section in ("exchanges", "queues", "policies"):
        for fields in part.list_section(section):
            yield from (name._replace(kind="bindings") for name in list_route_exchanges(fields))
