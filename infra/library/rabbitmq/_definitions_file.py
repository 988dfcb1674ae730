"""Reads one vhost from a file in the format of RabbitMQ's definitions export.

Only exchanges, queues, bindings, policies and the vhost's metadata are read. Everything else is just counted, because
users and runtime parameters contain passwords.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from .._errors import SettingsError
from ..checks import one_of
from . import _checks
from ._json_file import Entry, errors_at, read_json_object
from ._names import list_some
from ._policies import QUEUE_TARGETS
from .definitions import Binding, Definitions, Exchange, Policy, Queue

_FIELDS = {
    "exchanges": {"vhost", "name", "type", "durable", "auto_delete", "arguments", "internal"},
    "queues": {"vhost", "name", "type", "durable", "auto_delete", "arguments"},
    "bindings": {"vhost", "source", "destination", "destination_type", "routing_key", "arguments"},
    "policies": {"vhost", "name", "pattern", "apply-to", "priority", "definition"},
}
_VERSION_KEYS = {"rabbit_version", "rabbitmq_version"}
_UNREAD_METADATA = ("description", "limits", "protected_from_deletion")
_Named = TypeVar("_Named", Exchange, Queue, Policy)


@dataclass(frozen=True)
class DefinitionsFile:
    definitions: Definitions
    vhost_spec: dict[str, Any]
    """The vhost's metadata, as fields of the operator's Vhost object."""
    omissions: list[str]
    """Descriptions of what the file has, and the definitions do not."""
    vhost_hint: str
    """A sentence that suggests another vhost, if the chosen one is probably a mistake."""


def read_definitions(path: Path, vhost: str, *, supports_mirroring: bool = True) -> DefinitionsFile:
    """Raises ``SettingsError`` with one line. RabbitMQ 4 does not support mirroring, and refuses its policy keys."""
    with errors_at(path):
        return _Reader(read_json_object(path), vhost, supports_mirroring).read()


class _Reader:
    def __init__(self, file: Entry, vhost: str, supports_mirroring: bool) -> None:
        if not file.fields.keys() & {*_FIELDS, *_VERSION_KEYS, "vhosts", "users"}:
            raise SettingsError(f"the file has none of RabbitMQ's lists {', '.join(_FIELDS)}.")
        self._file = file
        self._vhost = vhost
        self._supports_mirroring = supports_mirroring
        self._omitted: defaultdict[str, set[str]] = defaultdict(set)
        self._vhosts = self._list_vhosts()
        if self._vhosts and vhost not in self._vhosts:
            raise SettingsError(f"the file has no vhost {vhost!r}. Set vhost to one of {list_some(self._vhosts)}.")
        self._vhost_spec = self._read_vhost_spec()

    def read(self) -> DefinitionsFile:
        exchanges = self._read_named("exchanges", self._read_exchange, _checks.check_exchange)
        queues = self._read_named("queues", self._read_queue, _checks.check_queue)
        policies = self._read_named("policies", self._read_policy, _checks.check_policy)
        definitions = Definitions(
            vhost=self._vhost,
            exchanges=list(exchanges.values()),
            queues=list(queues.values()),
            bindings=self._read_bindings({*exchanges, *_checks.BUILT_IN_EXCHANGES}, set(queues)),
            policies=list(policies.values()),
        )
        self._omitted["other vhosts"] = self._vhosts - {self._vhost}
        counted = [f"{kind} ({count})" for kind, count in Counter(self._list_unread_kinds()).items()]
        named = [f"{kind} ({list_some(names)})" for kind, names in self._omitted.items() if names]
        return DefinitionsFile(definitions, self._vhost_spec, counted + named, self._suggest_vhost(definitions))

    # The vhost.

    def _list_vhosts(self) -> set[str]:
        """Returns no names for the export of a single vhost, which can be loaded under any name."""
        listed = {entry.get("name", str) for entry in self._file.list_entries("vhosts")}
        routing = self._list_vhosts_of("exchanges", "queues", "bindings")
        # Some releases keep the vhost's name in the policies of such an export.
        if not listed and routing == {""}:
            return set()
        return (listed | routing | self._list_vhosts_of("policies")) - {""}

    def _list_vhosts_of(self, *sections: str) -> set[str]:
        return {entry.get("vhost", str, "") for section in sections for entry in self._file.list_entries(section)}

    def _suggest_vhost(self, definitions: Definitions) -> str:
        """The default, ``/``, is rarely meant if the topology is in another vhost."""
        if self._vhost != "/":
            return ""
        if (original := self._file.get("original_vhost_name", str, "/")) != "/":
            return f"The file is an export of the vhost {original!r}, but is loaded into '/': set vhost to adopt it."
        others = self._list_vhosts_of("exchanges", "queues") - {"", "/"}
        if others and not definitions.queues and not definitions.exchanges:
            return f"The file has no queue or exchange in '/': set vhost to one of {list_some(others)}."
        return ""

    def _is_in_vhost(self, entry: Entry) -> bool:
        return not self._vhosts or entry.get("vhost", str, "") in ("", self._vhost)

    def _read_vhost_spec(self) -> dict[str, Any]:
        listed = (entry for entry in self._file.list_entries("vhosts") if entry.get("name", str) == self._vhost)
        entry = next(listed, self._file)
        metadata = entry.fields | entry.get("metadata", dict, {})
        spec: dict[str, Any] = {}
        if (default := _normalize_queue_type(metadata.get("default_queue_type"))) in QUEUE_TARGETS:
            spec["defaultQueueType"] = default
        if tags := metadata.get("tags"):
            spec["tags"] = list(map(str, tags)) if isinstance(tags, list) else str(tags).split(",")
        if self._vhost != "/":
            self._omitted["vhost settings"] = {key for key in _UNREAD_METADATA if metadata.get(key)}
        return spec

    def _list_unread_kinds(self) -> Iterator[str]:
        """Yields one word for each entry of the other lists, such as ``users`` or ``shovel parameters``."""
        for section, entries in self._file.fields.items():
            if section in (*_FIELDS, "vhosts", "tags") or not isinstance(entries, list):
                continue
            for fields in entries:
                component = fields.get("component") if isinstance(fields, dict) else None
                yield f"{component} {section}" if isinstance(component, str) else section

    # Its contents.

    def _list_entries(self, section: str) -> Iterator[Entry]:
        for entry in filter(self._is_in_vhost, self._file.list_entries(section)):
            self._omitted[f"unknown fields of {section}"] |= entry.fields.keys() - _FIELDS[section]
            yield entry

    def _read_named(
        self, section: str, read: Callable[[Entry], _Named | None], check: Callable[[_Named], None]
    ) -> dict[str, _Named]:
        found: dict[str, _Named] = {}
        for entry in self._list_entries(section):
            if item := read(entry):
                with errors_at(entry.place):
                    check(item)
                    if found.setdefault(item.name, item) != item:
                        raise SettingsError(f"An earlier entry defines {item.name!r} differently: remove one.")
        return found

    def _read_exchange(self, entry: Entry) -> Exchange | None:
        name = entry.get("name", str)
        if not name or name in _checks.BUILT_IN_EXCHANGES or self._omit_if_generated(entry):
            return None
        if entry.get("internal", bool, False):
            self._omitted["internal exchanges, which the operator cannot declare and which must exist"].add(name)
            return Exchange(name=name, existing=True)
        return Exchange(
            name=name,
            type=entry.get("type", str),
            arguments=entry.get("arguments", dict, {}),
            durable=entry.get("durable", bool, True),
            auto_delete=entry.get("auto_delete", bool, False),
        )

    def _read_queue(self, entry: Entry) -> Queue | None:
        if self._omit_if_generated(entry):
            return None
        arguments = dict(entry.get("arguments", dict, {}))
        durable = entry.get("durable", bool, True)
        auto_delete = entry.get("auto_delete", bool, False)
        default = self._vhost_spec.get("defaultQueueType") if durable and not auto_delete else None
        types = (arguments.pop("x-queue-type", None), entry.fields.get("type"), default, "classic")
        return Queue(
            name=entry.get("name", str),
            type=next(filter(None, map(_normalize_queue_type, types))),
            arguments=arguments,
            durable=durable,
            auto_delete=auto_delete,
            defaults=False,
        )

    def _omit_if_generated(self, entry: Entry) -> bool:
        """Recognises server-named queues, and what the federation plugin declares for itself."""
        name = entry.get("name", str)
        is_generated = name.startswith(_checks.RESERVED) or "x-internal-purpose" in entry.get("arguments", dict, {})
        if is_generated:
            self._omitted["queues and exchanges that only RabbitMQ may declare"].add(name)
        return is_generated

    def _read_policy(self, entry: Entry) -> Policy | None:
        name = entry.get("name", str)
        definition = entry.get("definition", dict)
        if not self._supports_mirroring and any(key.startswith("ha-") for key in definition):
            self._omitted["the ha-* keys of policies, because RabbitMQ 4 does not mirror queues"].add(name)
            definition = {key: value for key, value in definition.items() if not key.startswith("ha-")}
            if not definition:
                return None
        return Policy(
            name=name,
            pattern=entry.get("pattern", str),
            apply_to=entry.get("apply-to", str, "all"),
            definition=definition,
            priority=entry.get("priority", int, 0),
        )

    def _read_bindings(self, exchanges: set[str], queues: set[str]) -> list[Binding]:
        is_export = bool(self._file.fields.keys() & _VERSION_KEYS)
        found = {}
        for entry in self._list_entries("bindings"):
            binding = _read_binding(entry)
            if not binding.exchange and binding.routing_key == binding.queue:
                continue  # Every queue has this binding.
            may_lack_an_end = is_export or binding.queue.startswith(_checks.RESERVED)
            if may_lack_an_end and _checks.find_missing_end(binding, exchanges, queues):
                # RabbitMQ exports the bindings of exclusive queues and internal exchanges, but not those themselves.
                route = f"{entry.place}: {binding.exchange} to {binding.queue or binding.to_exchange}"
                self._omitted["bindings whose source or destination is not declared"].add(route)
                continue
            with errors_at(entry.place):
                _checks.check_binding(binding, exchanges, queues)
            found[json.dumps(vars(binding), sort_keys=True)] = binding
        return list(found.values())


def _read_binding(entry: Entry) -> Binding:
    destination = entry.get("destination", str)
    kind = entry.get("destination_type", str, "queue")
    one_of("queue", "exchange")(f"{entry.place}.destination_type", kind)
    return Binding(
        exchange=entry.get("source", str),
        queue=destination if kind == "queue" else "",
        to_exchange=destination if kind == "exchange" else "",
        routing_key=entry.get("routing_key", str, ""),
        arguments=entry.get("arguments", dict, {}),
    )


def _normalize_queue_type(value: object) -> str:
    """Some releases export the Erlang module, such as ``rabbit_quorum_queue``, or the word ``undefined``."""
    return "" if value in (None, "undefined") else str(value).removeprefix("rabbit_").removesuffix("_queue")
