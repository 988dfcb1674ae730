"""Finds what RabbitMQ's loader refuses or skips in a definitions file, although the routing model can read it.

The scope of each problem is the name of its vhost, or None.

The rules follow the loaders of RabbitMQ 4.2.5 and 4.3.6. They do not cover credential validators or the limits in
``rabbitmq.conf``.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from .causes import Cause
from .comparison import OTHER_SERIES
from .definitions_file import RESERVED, SERVER_NAMED, DefinitionsFile, VhostContents
from .field_rules import SINCE_4_3, Fault
from .json_file import Entry
from .objects import Declared, Problem, Problems
from .parameter_rules import COMPONENTS
from .refusals import format_suggestion
from .section_rules import SECTIONS, check_entry
from .series import NEWEST, Series, find_behaviour, is_modelled
from .settings import find_intended
from .typos import NameIndex
from .vhost import BUILT_IN

REFUSED = "RabbitMQ refuses the file"
NO_BOOT = "a new broker cannot boot with the file"
_IN_VHOST = ("exchanges", "queues", "bindings", "policies", "parameters")
"""The sections that an import into a single vhost reads."""
_IDENTITIES = {
    "users": ("name",),
    "permissions": ("user", "vhost"),
    "topic_permissions": ("user", "vhost", "exchange"),
    "parameters": ("vhost", "component", "name"),
}
_ON_REQUEST = {
    "amq.rabbitmq.event": "the plugin rabbitmq_event_exchange",
    "amq.rabbitmq.log": "'log.exchange = true' in rabbitmq.conf",
}


@dataclass(frozen=True, eq=False, repr=False)
class _Item(Entry):
    """An entry of a section, or the whole file, as the origin of a problem's subject."""

    section: str

    def get_text(self, key: str) -> str:
        value = self.fields.get(key)
        return value if isinstance(value, str) else ""

    @property
    def name(self) -> str:
        if self.section == "bindings":
            return f"{self.get_text('source')}->{self.get_text('destination')}"
        return self.get_text("user" if self.section.endswith("permissions") else "name")

    @property
    def title(self) -> str:
        if self.section == "bindings":
            return f"binding from {self.get_text('source')} to {self.get_text('destination')}"
        kind = "policy" if self.section == "policies" else self.section.removesuffix("s").replace("_", " ")
        return f"{kind} {'of ' * kind.endswith('permission')}{self.name}" if self.name else self.place or "the file"

    def report(
        self, cause: Cause, text: str, doubt: str = "", *, root: str = "", target: str = "", fix: str = ""
    ) -> Problem:
        name = target or self.name or self.place
        scope = self.get_text("vhost") or None
        return Problem(cause, Declared(origin=self), text, doubt, root=root, target=name, scope=scope, own_fix=fix)


@dataclass(frozen=True, eq=False)
class LoadCheck:
    file: DefinitionsFile
    """Everything that the broker loads, which may come from several files."""
    chosen_series: Series | None

    @cached_property
    def _series(self) -> Series:
        return self.chosen_series or self.file.series or NEWEST.series

    def find_faults(self, root: Entry, encoding: str) -> Problems:
        """Checks the form of one of the files."""
        whole = _Item("", root.fields, root.positions, "")
        if not encoding.startswith("utf-8"):
            text = f"it is {encoding[:6].upper()}, but must be UTF-8, or {REFUSED}"
            yield whole.report(Cause.INVALID_FIELD, text, target="encoding", fix="Save the file as UTF-8")
        for section in SECTIONS:
            entries = root.fields.get(section, [])
            if not isinstance(entries, list):
                yield whole.report(Cause.INVALID_FIELD, f"{section} must be a list, or {REFUSED}", target=section)
            elif not all(isinstance(entry, dict) for entry in entries):
                text = f"RabbitMQ's import skips the entries of {section} that are not objects"
                yield whole.report(Cause.IGNORED_SETTING, text, "they are comments", target=section)
            for item in _list_items(root, section):
                yield from self._check_item(item)
        yield from _find_repeated(root)

    def _check_item(self, item: _Item) -> Problems:
        if item.section in ("exchanges", "queues") and item.name.startswith(RESERVED):
            if not (item.name in BUILT_IN if item.section == "exchanges" else item.name.startswith(SERVER_NAMED)):
                yield item.report(Cause.INVALID_NAME, f"RabbitMQ's import skips names that start with '{RESERVED}'")
        elif item.section != "exchanges" or item.name:
            faults = check_entry(item.section, item.fields, find_behaviour(self._series))
            yield from (self._report_fault(item, fault) for fault in faults)

    def _report_fault(self, item: _Item, fault: Fault) -> Problem:
        cause = Cause.MISSING_FIELD if fault.is_missing else Cause.INVALID_FIELD
        doubt = OTHER_SERIES if fault.depends_on_series and not is_modelled(self._series) else fault.doubt
        return item.report(cause, f"{fault.text}. {REFUSED}" if fault.is_refused else fault.text, doubt, fix=fault.fix)

    def find_missing_owners(self, *, is_at_boot: bool) -> Problems:
        """A broker that loads definitions at boot creates neither the vhost ``/`` nor the user ``guest``."""
        for item in self._list_all(*_IN_VHOST):
            if "vhost" not in item.fields:
                doubt = "you import it into a single vhost after the boot"
                yield item.report(Cause.MISSING_FIELD, f"it has no field vhost, so {NO_BOOT}", doubt)
        grants = list(self._list_all("permissions", "topic_permissions"))
        yield from self._find_unlisted("vhost", Cause.MISSING_VHOST, [*self._list_all(*_IN_VHOST), *grants])
        yield from self._find_unlisted("user", Cause.MISSING_USER, grants)
        if is_at_boot and not grants and not any(self._list_all("users")):
            whole = _Item("", self.file.root.fields, self.file.root.positions, "")
            text = "it has no users, and a new broker that loads definitions at boot creates no default user"
            fix = "Add a user and its permissions"
            yield whole.report(Cause.MISSING_USER, text, "the users come from elsewhere", target="users", fix=fix)
        for user in self._list_all("users"):
            if user.fields.get("permissions"):
                text = f"RabbitMQ imports a user's own field permissions before the vhosts, so {NO_BOOT}"
                fix = "Move the permissions to the section permissions"
                yield user.report(Cause.MISSING_VHOST, text, "the broker has those vhosts already", fix=fix)

    def _find_unlisted(self, kind: str, cause: Cause, items: list[_Item]) -> Problems:
        listed = {item.name for item in self._list_all(f"{kind}s")}
        index = NameIndex(listed)
        for item in items:
            name = item.fields.get(kind)
            if isinstance(name, str) and name not in listed:
                intended = index.find_intended(name) or index.find_intended(name.lstrip("/"))
                text = f"the list {kind}s lacks {name or 'an empty name'}{format_suggestion(intended)}, so {NO_BOOT}"
                doubt = "" if intended else f"you import it into a broker that has this {kind}"
                yield item.report(cause, text, doubt)

    def find_missing_features(self) -> Problems:
        """Yields what parameters, bindings and topic permissions need from the broker or from other entries."""
        for item in self._list_all("parameters"):
            yield from self._check_component(item)
        for item in self._list_all("bindings"):
            yield from self._check_reserved_ends(item)
        for item in self._list_all("topic_permissions") if self._series >= SINCE_4_3 else ():
            yield from self._check_topic_exchange(item)

    def _check_component(self, item: _Item) -> Problems:
        component = item.fields.get("component")
        if not isinstance(component, str):
            return
        if component not in COMPONENTS:
            intended = find_intended(component, COMPONENTS)
            doubt = "" if intended or component in ("", "policy") else "a plugin adds it"
            text = f"there is no component {component}{format_suggestion(intended)}. {REFUSED}"
            yield item.report(Cause.INVALID_FIELD, text, doubt)
        elif plugin := COMPONENTS[component]:
            text = f"the component {component} needs the plugin rabbitmq_{plugin}"
            yield item.report(Cause.MISSING_PLUGIN, text, "the broker has that plugin", root=plugin)
        elif component == "vhost-limits" and isinstance(limits := item.fields.get("value"), dict):
            limit = limits.get("max-queues")
            count = len({queue.name for queue in VhostContents(self.file, item.get_text("vhost")).queues})
            if type(limit) is int and 0 <= limit < count:
                text = f"max-queues is {limit}, so RabbitMQ does not create all {count} queues of the vhost"
                yield item.report(Cause.INVALID_FIELD, text)

    def _check_reserved_ends(self, item: _Item) -> Problems:
        destination = item.get_text("destination")
        for name in sorted(_ON_REQUEST.keys() & {item.get_text("source"), destination}):
            yield _report_optional_exchange(item, name)
        if item.get_text("destination_type") != "queue":
            return
        if destination.startswith(RESERVED):
            yield self._report_reserved_queue(item)
        elif _is_implicit(item) and not self._declares("queues", item, destination):
            yield item.report(
                Cause.MISSING_QUEUE, f"the queue {destination} is not declared. {REFUSED}", root=destination
            )

    def _report_reserved_queue(self, binding: _Item) -> Problem:
        text = f"the import skips queues whose names start with '{RESERVED}', and "
        if find_behaviour(self._series).skips_reserved_bindings:
            text += "their bindings"
            doubt = "a client declares and binds that queue"
        else:
            text += f"cannot bind them. {REFUSED}"
            doubt = "nobody imports this file" if self.file.may_be_export else ""
        return binding.report(Cause.MISSING_QUEUE, text, doubt, root=f"{RESERVED}*", fix="Remove the binding")

    def _check_topic_exchange(self, item: _Item) -> Problems:
        name = item.get_text("exchange")
        if name in _ON_REQUEST:
            yield _report_optional_exchange(item, name)
        elif name not in BUILT_IN and not self._declares("exchanges", item, name):
            text = f"since RabbitMQ 4.3, its exchange {name} must be declared. {REFUSED}"
            doubt = "it is an internal exchange, which exports omit, and nobody imports this file"
            may_be_omitted = self.file.has_export_version and self.file.may_omit_internal_exchanges
            yield item.report(Cause.MISSING_EXCHANGE, text, doubt if may_be_omitted else "", root=name)

    def _declares(self, section: str, user: _Item, name: str) -> bool:
        """Looks in the vhost of the entry that uses the name."""
        return any((section, vhost, name) in self._declared for vhost in (user.get_text("vhost"), ""))

    @cached_property
    def _declared(self) -> set[tuple[str, str, str]]:
        items = (item for item in self._list_all("exchanges", "queues") if not item.name.startswith(RESERVED))
        return {(item.section, item.get_text("vhost"), item.name) for item in items}

    def _list_all(self, *sections: str) -> Iterator[_Item]:
        return (item for section in sections for item in _list_items(self.file.root, section))


def _list_items(root: Entry, section: str) -> Iterator[_Item]:
    entries = root.fields.get(section)
    for index, fields in enumerate(entries if isinstance(entries, list) else ()):
        if isinstance(fields, dict):
            yield _Item(f"{section}[{index}]", fields, root.positions, section)


def _find_repeated(root: Entry) -> Problems:
    for section, keys in _IDENTITIES.items():
        seen: dict[tuple[str, ...], _Item] = {}
        for item in _list_items(root, section):
            first = seen.setdefault(tuple(map(item.get_text, keys)), item)
            if first is not item and section == "users":
                text = "RabbitMQ imports users in parallel, so a new broker with several cores can fail to boot"
                yield item.report(Cause.DUPLICATE, f"line {first.position.line} also declares it. {text}")
            elif first.fields != item.fields:
                text = f"line {first.position.line} declares it differently, and the broker keeps only one"
                yield item.report(Cause.DUPLICATE, text)


def _is_implicit(binding: _Item) -> bool:
    """The routing model leaves out the binding that every queue has to the default exchange."""
    return not binding.get_text("source") and binding.get_text("routing_key") == binding.get_text("destination")


def _report_optional_exchange(item: _Item, name: str) -> Problem:
    text = f"the exchange {name} exists only with {_ON_REQUEST[name]}, and only in one vhost. Without it, {REFUSED}"
    fix = "Enable the exchange, or remove the entry"
    return item.report(Cause.MISSING_EXCHANGE, text, "the broker has that exchange in this vhost", root=name, fix=fix)
