"""Converts one vhost of a definitions file to what the topology operator can declare, and describes the rest."""

import json
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from eco2._routing import objects
from eco2._routing.adoption import Review, review_file
from eco2._routing.definitions_checks import list_omitted_exchanges
from eco2._routing.definitions_file import FIELDS, DefinitionsFile, VhostContents, is_definitions
from eco2._routing.files import InputError, read_file
from eco2._routing.json_file import parse_json

from ..engine.errors import SettingsError
from ..kubernetes.names import list_some
from . import checks
from .definitions import Binding, Definitions, Exchange, Policy, Queue

_UNREAD_METADATA = ("description", "protected_from_deletion")
_LIMITS = "vhost-limits"
_Declared = TypeVar("_Declared", bound=objects.Declared)
_Named = TypeVar("_Named", Exchange, Queue, Policy)


@dataclass(frozen=True)
class ImportedFile:
    definitions: Definitions
    vhost_spec: dict[str, Any]
    """The vhost's metadata, as fields of the operator's Vhost object."""
    limits: dict[str, int]
    """The vhost's highest numbers of ``connections`` and ``queues``."""
    omissions: list[str]
    """Descriptions of what the file has, and the definitions do not."""
    vhost_hint: str
    """A sentence that suggests another vhost, if the chosen one is probably a mistake."""
    review: Review


def read_definitions(path: Path, vhost: str, *, supports_mirroring: bool = True) -> ImportedFile:
    """Raises ``SettingsError`` with one line. RabbitMQ 4 does not support mirroring, and refuses its policy keys."""
    with _errors_at(path):
        root = parse_json(read_file(path), str(path))
        if not is_definitions(root):
            raise SettingsError(f"the file has none of RabbitMQ's lists {', '.join(FIELDS)}.")
        file = DefinitionsFile(root)
        if file.vhost_names and vhost not in file.vhost_names:
            raise SettingsError(f"the file has no vhost {vhost!r}. Set vhost to one of {list_some(file.vhost_names)}.")
        return _Converter(VhostContents(file, vhost), supports_mirroring).convert()


@contextmanager
def _errors_at(place: object) -> Iterator[None]:
    """Puts the place in front of an error's message."""
    try:
        yield
    except (InputError, SettingsError) as error:
        raise SettingsError(f"{place}: {error}") from None


class _Converter:
    def __init__(self, contents: VhostContents, supports_mirroring: bool) -> None:
        self._contents = contents
        self._file = contents.file
        self._supports_mirroring = supports_mirroring
        self._omitted: defaultdict[str, set[str]] = defaultdict(set)

    def convert(self) -> ImportedFile:
        contents = self._contents
        exchanges = _convert_named(contents.exchanges, self._convert_exchange, checks.check_exchange)
        queues = _convert_named(contents.queues, self._convert_queue, checks.check_queue)
        policies = _convert_named(contents.policies, self._convert_policy, checks.check_policy)
        sources = list_omitted_exchanges(contents) & {binding.source for binding in contents.bindings}
        # Their bindings stay undeclared, because they could not be created on a new broker.
        maybe_internal = [Exchange(name=name, existing=True) for name in sorted(sources)]
        definitions = Definitions(
            vhost=contents.name,
            exchanges=[*exchanges.values(), *maybe_internal],
            queues=list(queues.values()),
            bindings=self._convert_bindings({*exchanges, *checks.BUILT_IN_EXCHANGES}, set(queues)),
            policies=list(policies.values()),
        )
        return ImportedFile(
            definitions=definitions,
            vhost_spec=self._build_vhost_spec(),
            limits=self._read_limits(),
            omissions=self._describe_omissions(),
            vhost_hint=self._suggest_vhost(),
            review=review_file(contents),
        )

    def _suggest_vhost(self) -> str:
        """The default, ``/``, is rarely meant if the topology is in another vhost."""
        if self._contents.name != "/":
            return ""
        if (original := self._file.original_vhost) != "/":
            return f"The file is an export of the vhost {original!r}, but is loaded into '/': set vhost to adopt it."
        others = self._file.list_vhosts_of("exchanges", "queues") - {"", "/"}
        if others and not self._contents.queues and not self._contents.exchanges:
            return f"The file has no queue or exchange in '/': set vhost to one of {list_some(others)}."
        return ""

    def _build_vhost_spec(self) -> dict[str, Any]:
        spec: dict[str, Any] = {}
        if default := self._contents.default_queue_type:
            spec["defaultQueueType"] = default
        if tags := self._contents.metadata.get("tags"):
            spec["tags"] = list(map(str, tags)) if isinstance(tags, list) else str(tags).split(",")
        return spec

    def _read_limits(self) -> dict[str, int]:
        """An export repeats the runtime parameter in the vhost's entry. A negative value means no limit."""
        parameters = (entry.fields for entry in self._contents.list_entries("parameters"))
        values = [fields.get("value") for fields in parameters if fields.get("component") == _LIMITS]
        stated = values[-1] if values else self._contents.metadata.get("limits")
        if not isinstance(stated, dict):
            return {}
        limits = {name: stated.get(f"max-{name}") for name in ("connections", "queues")}
        return {name: limit for name, limit in limits.items() if type(limit) is int and limit >= 0}

    def _describe_omissions(self) -> list[str]:
        contents = self._contents
        omitted = dict(self._omitted)
        if contents.name != "/":
            omitted["vhost settings"] = {key for key in _UNREAD_METADATA if contents.metadata.get(key)}
        for section, known in FIELDS.items():
            fields = {field for entry in contents.list_entries(section) for field in entry.fields}
            omitted[f"unknown fields of {section}"] = fields - known
        generated = contents.generated_names - checks.BUILT_IN_EXCHANGES
        omitted["queues and exchanges that only RabbitMQ may declare"] = generated
        omitted["other vhosts"] = self._file.vhost_names - {contents.name}
        counted = [f"{kind} ({count})" for kind, count in Counter(self._list_unread_kinds()).items()]
        return counted + [f"{kind} ({list_some(names)})" for kind, names in omitted.items() if names]

    def _list_unread_kinds(self) -> Iterator[str]:
        """Yields one word for each entry of the other lists, such as ``users`` or ``shovel parameters``."""
        for section, entries in self._file.root.fields.items():
            if section in (*FIELDS, "vhosts", "tags") or not isinstance(entries, list):
                continue
            for fields in entries:
                component = fields.get("component") if isinstance(fields, dict) else None
                if component != _LIMITS:
                    yield f"{component} {section}" if isinstance(component, str) else section

    def _convert_exchange(self, exchange: objects.Exchange) -> Exchange:
        name = exchange.name
        if name in self._contents.internal_exchanges:
            self._omitted["internal exchanges, which the operator cannot declare and which must exist"].add(name)
            return Exchange(name=name, existing=True)
        return Exchange(
            name=name,
            type=exchange.type,
            arguments=exchange.arguments,
            durable=exchange.durable,
            auto_delete=exchange.auto_delete,
        )

    def _convert_queue(self, queue: objects.Queue) -> Queue:
        return Queue(
            name=queue.name,
            type=self._contents.get_stated_type(queue),
            arguments={name: value for name, value in queue.arguments.items() if name != "x-queue-type"},
            durable=queue.durable,
            auto_delete=queue.auto_delete,
            defaults=False,
        )

    def _convert_policy(self, policy: objects.Policy) -> Policy | None:
        definition = policy.definition
        if not self._supports_mirroring and any(key.startswith("ha-") for key in definition):
            self._omitted["the ha-* keys of policies, because RabbitMQ 4 does not mirror queues"].add(policy.name)
            definition = {key: value for key, value in definition.items() if not key.startswith("ha-")}
            if not definition:
                return None
        return Policy(
            name=policy.name,
            pattern=policy.pattern,
            apply_to=policy.apply_to,
            definition=definition,
            priority=policy.priority,
        )

    def _convert_bindings(self, exchanges: set[str], queues: set[str]) -> list[Binding]:
        found = {}
        mistakes: dict[str, str] = {}
        for item in self._contents.bindings:
            binding = _convert_binding(item)
            place = item.origin.place
            if not (missing := checks.find_missing_end(binding, exchanges, queues)):
                with _errors_at(place):
                    checks.check_binding(binding, exchanges, queues)
                found[json.dumps(vars(binding), sort_keys=True)] = binding
            elif self._file.may_be_export or binding.queue.startswith(checks.RESERVED):
                # RabbitMQ exports the bindings of exclusive queues and internal exchanges, but not those themselves.
                route = f"{place}: {item.source} to {item.destination}"
                self._omitted["bindings whose source or destination is not declared"].add(route)
            else:
                mistakes.setdefault(missing, place)
        if mistakes:
            listed = ", ".join(f"{missing} ({place})" for missing, place in mistakes.items())
            raise SettingsError(f"Bindings name what the file does not declare: {listed}. Correct or declare each.")
        return list(found.values())


def _convert_named(
    items: Iterable[_Declared], convert: Callable[[_Declared], _Named | None], check: Callable[[_Named], None]
) -> dict[str, _Named]:
    found: dict[str, _Named] = {}
    for declared in items:
        if item := convert(declared):
            with _errors_at(declared.origin.place):
                check(item)
                if found.setdefault(item.name, item) != item:
                    raise SettingsError(f"An earlier entry defines {item.name!r} differently: remove one.")
    return found


def _convert_binding(binding: objects.Binding) -> Binding:
    return Binding(
        exchange=binding.source,
        queue=binding.destination if binding.to_queue else "",
        to_exchange="" if binding.to_queue else binding.destination,
        routing_key=binding.key,
        arguments=binding.arguments,
    )
