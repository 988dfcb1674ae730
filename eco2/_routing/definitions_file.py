"""Reads a RabbitMQ definitions file into objects of the routing model. The ``origin`` of each is its ``Entry``.

It is more generous than RabbitMQ's loader, whose rules are in load_checks.py.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from .json_file import Entry, check_values, convert_numbers
from .objects import Binding, Exchange, Policy, Queue
from .series import Series
from .settings import CLASSIC, QUEUE_TYPES
from .versions import parse_rabbitmq_version

FIELDS = {
    "exchanges": {"vhost", "name", "type", "durable", "auto_delete", "arguments", "internal"},
    "queues": {"vhost", "name", "type", "durable", "auto_delete", "arguments"},
    "bindings": {"vhost", "source", "destination", "destination_type", "routing_key", "arguments"},
    "policies": {"vhost", "name", "pattern", "apply-to", "priority", "definition"},
}
"""The lists that describe the topology, with the fields of their entries."""
RESERVED = "amq."
SERVER_NAMED = "amq.gen-"
_VERSION_KEYS = ("rabbitmq_version", "rabbit_version")


def is_definitions(root: Entry) -> bool:
    return bool(root.fields.keys() & {*FIELDS, *_VERSION_KEYS, "vhosts", "users"})


class DefinitionsFile:
    """A hand-written file, or the export of a broker or of one vhost. Reading any part can raise ``InputError``."""

    def __init__(self, root: Entry) -> None:
        check_values(root.fields)
        self.root = root
        self.listed_vhosts = {entry.get("name", str): entry for entry in root.list_entries("vhosts")}
        self.original_vhost = root.get("original_vhost_name", str, "/")
        self._sections: dict[str, dict[str, list[Entry]]] = {}

    @property
    def may_be_export(self) -> bool:
        """Many hand-written files have a version too."""
        return any(key in self.root.fields for key in _VERSION_KEYS)

    @property
    def has_export_version(self) -> bool:
        """An export that omits anything has this key. Many hand-written files have only ``rabbit_version``."""
        return "rabbitmq_version" in self.root.fields

    @property
    def may_omit_exclusive_queues(self) -> bool:
        """Only `rabbitmqctl` keeps their bindings. The exports of the HTTP API name the product."""
        return self.has_export_version and self.may_omit_internal_exchanges and "product_name" not in self.root.fields

    @cached_property
    def may_omit_internal_exchanges(self) -> bool:
        """`rabbitmqctl` omits them, and so does the HTTP API of 4.3. Such an export never has the field."""
        exchanges = self.root.list_entries("exchanges")
        return self.may_be_export and not any("internal" in entry.fields for entry in exchanges)

    @property
    def series(self) -> Series | None:
        """Ignores a patch release that is not a number, as in ``3.13.x``."""
        version = str(next(filter(None, map(self.root.fields.get, _VERSION_KEYS)), ""))
        return parse_rabbitmq_version(version) or parse_rabbitmq_version(".".join(version.split(".")[:2]))

    @cached_property
    def vhost_names(self) -> set[str]:
        """It is empty for the export of a single vhost, which can be loaded under any name."""
        routing = self.list_vhosts_of("exchanges", "queues", "bindings")
        # Some releases keep the vhost's name in the policies of such an export.
        if not self.listed_vhosts and routing == {""}:
            return set()
        return {*self.listed_vhosts, *routing, *self.list_vhosts_of("policies")} - {""}

    def list_vhosts_of(self, *sections: str) -> set[str]:
        return {name for section in sections for name in self._group_by_vhost(section)}

    def list_entries(self, section: str, vhost: str) -> list[Entry]:
        """An entry without a vhost belongs to every vhost."""
        if not self.vhost_names:
            return list(self.root.list_entries(section))
        groups = self._group_by_vhost(section)
        return [*groups.get(vhost, ()), *groups.get("", ())]

    def _group_by_vhost(self, section: str) -> dict[str, list[Entry]]:
        if section not in self._sections:
            groups = defaultdict(list)
            for entry in self.root.list_entries(section):
                groups[entry.get("vhost", str, "")].append(entry)
            self._sections[section] = groups
        return self._sections[section]


@dataclass(frozen=True)
class VhostContents:
    """What RabbitMQ's import would declare in one vhost. The lists keep duplicates."""

    file: DefinitionsFile
    name: str

    def list_entries(self, section: str) -> list[Entry]:
        return self.file.list_entries(section, self.name)

    @property
    def _entry(self) -> Entry:
        return self.file.listed_vhosts.get(self.name, self.file.root)

    @cached_property
    def metadata(self) -> dict[str, Any]:
        return self._entry.fields | self._entry.get("metadata", dict, {})

    @property
    def default_queue_type(self) -> str:
        """It is empty if the file has none."""
        kind = _normalize_queue_type(self.metadata.get("default_queue_type"))
        return kind if kind in QUEUE_TYPES else ""

    @property
    def imported_default_queue_type(self) -> str:
        """The import reads the default only from the vhost's ``metadata``."""
        is_read = "default_queue_type" in self._entry.get("metadata", dict, {})
        return self.default_queue_type if is_read and self.default_queue_type else CLASSIC

    def get_stated_type(self, queue: Queue) -> str:
        """Returns the type that the file's author means. It includes the field ``type``, which the import ignores."""
        default = self.default_queue_type if queue.durable and not queue.auto_delete else ""
        field = _normalize_queue_type(queue.origin.fields.get("type"))
        return queue.arguments.get("x-queue-type") or field or default or CLASSIC

    @cached_property
    def exchanges(self) -> list[Exchange]:
        named = (entry for entry in self.list_entries("exchanges") if entry.get("name", str))
        return [_read_exchange(entry) for entry in named if not _is_generated(entry)]

    @cached_property
    def internal_exchanges(self) -> set[str]:
        return {exchange.name for exchange in self.exchanges if exchange.origin.get("internal", bool, False)}

    @cached_property
    def queues(self) -> list[Queue]:
        return [_read_queue(entry) for entry in self.list_entries("queues") if not _is_generated(entry)]

    @cached_property
    def generated_names(self) -> set[str]:
        entries = (*self.list_entries("exchanges"), *self.list_entries("queues"))
        return {entry.get("name", str) for entry in entries if _is_generated(entry)}

    @cached_property
    def bindings(self) -> list[Binding]:
        """Leaves out the binding that every queue has to the default exchange."""
        bindings = map(_read_binding, self.list_entries("bindings"))
        return [item for item in bindings if item.source or not item.to_queue or item.key != item.destination]

    @cached_property
    def policies(self) -> list[Policy]:
        return [_read_policy(entry, entry) for entry in self.list_entries("policies")]

    @cached_property
    def operator_policies(self) -> list[Policy]:
        return [_read_policy(*parameter, is_operator=True) for parameter in self._list_parameters("operator_policy")]

    @cached_property
    def shovel_queues(self) -> set[str]:
        """A shovel declares these itself."""
        values = [value.fields for _, value in self._list_parameters("shovel")]
        return {str(value[key]) for value in values for key in ("src-queue", "dest-queue") if key in value}

    @cached_property
    def shovel_sources(self) -> set[str]:
        """The exchanges that shovels read. A shovel may belong to another vhost than its source."""
        values = (entry.fields.get("value") for entry in self.file.root.list_entries("parameters"))
        return {str(value["src-exchange"]) for value in values if isinstance(value, dict) and "src-exchange" in value}

    def _list_parameters(self, component: str) -> Iterator[tuple[Entry, Entry]]:
        for entry in self.list_entries("parameters"):
            if entry.fields.get("component") == component:
                yield entry, Entry(f"{entry.place}.value", entry.get("value", dict), entry.positions)


def _is_generated(entry: Entry) -> bool:
    """Recognises built-in exchanges, server-named queues, and what the federation plugin declares for itself."""
    return entry.get("name", str).startswith(RESERVED) or "x-internal-purpose" in entry.get("arguments", dict, {})


def _read_arguments(entry: Entry) -> dict[str, Any]:
    return dict(convert_numbers(entry.get("arguments", dict, {})))


def _read_exchange(entry: Entry) -> Exchange:
    is_internal = entry.get("internal", bool, False)
    return Exchange(
        origin=entry,
        name=entry.get("name", str),
        type=entry.get("type", str, "direct" if is_internal else None),
        durable=entry.get("durable", bool, True),
        auto_delete=entry.get("auto_delete", bool, False),
        arguments=_read_arguments(entry),
    )


def _read_queue(entry: Entry) -> Queue:
    arguments = _read_arguments(entry)
    if kind := _normalize_queue_type(arguments.pop("x-queue-type", None)):
        arguments["x-queue-type"] = kind
    return Queue(
        origin=entry,
        name=entry.get("name", str),
        durable=entry.get("durable", bool, True),
        auto_delete=entry.get("auto_delete", bool, False),
        arguments=arguments,
    )


def _read_binding(entry: Entry) -> Binding:
    kind = entry.get("destination_type", str, "queue")
    if kind not in ("queue", "exchange"):
        raise entry.make_error("destination_type", "must be queue or exchange")
    return Binding(
        origin=entry,
        source=entry.get("source", str),
        destination=entry.get("destination", str),
        to_queue=kind == "queue",
        key=entry.get("routing_key", str, ""),
        arguments=_read_arguments(entry),
    )


def _read_policy(entry: Entry, body: Entry, *, is_operator: bool = False) -> Policy:
    return Policy(
        origin=entry,
        name=entry.get("name", str),
        pattern=body.get("pattern", str),
        definition=convert_numbers(body.get("definition", dict)),
        apply_to=body.get("apply-to", str, "all"),
        priority=body.get("priority", int, 0),
        is_operator=is_operator,
    )


def _normalize_queue_type(value: object) -> str:
    """Some releases export the Erlang module, such as ``rabbit_quorum_queue``, or the word ``undefined``."""
    return "" if value in (None, "undefined") else str(value).removeprefix("rabbit_").removesuffix("_queue")
