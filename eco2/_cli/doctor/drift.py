"""Compares the topology operator's objects with a broker's exported definitions.

An object stays ready when someone changes the broker by hand, until the operator next declares it.

Passwords and exchanges with ``existing=True`` are not compared.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import NamedTuple

from eco2._cli.doctor.snapshot import join_names
from eco2._cli.findings import Finding, failed_finding, warning_finding
from eco2._engine.kubectl import Object, namespace_of, namespaced_name
from eco2._routing.exports import build_vhost_model
from eco2._routing.objects import Declared, Policy, Queue, compile_pattern
from eco2._routing.patterns import search
from eco2._routing.unrouted import PREFIX as UNROUTED
from eco2._routing.unrouted import list_conflicts
from eco2._routing.vhost import VhostModel

_SECTIONS = {
    "vhosts": "vhost",
    "users": "user",
    "permissions": "permissions of",
    "exchanges": "exchange",
    "queues": "queue",
    "policies": "policy",
    "bindings": "binding",
}
"""The compared sections of an export, and what a finding calls their entries."""
_TYPE = "x-queue-type"
_DROPPING_KEYS = {"message-ttl", "expires", "max-length", "max-length-bytes", "max-age", "delivery-limit"}
"""The keys with which a policy can make a queue drop messages."""
_RESTORE = "To restore the declared topology now, restart the topology operator."


class _Problem(Enum):
    EMPTY = auto()
    MISSING = auto()
    CHANGED = auto()
    REPLACED = auto()
    EXTRA_ARGUMENTS = auto()
    OUTRANKED = auto()
    LIMITED = auto()
    UNDECLARED = auto()
    UNROUTED = auto()


class _Key(NamedTuple):
    section: str
    vhost: str
    """Empty for users and vhosts."""
    name: str

    def __str__(self) -> str:
        return f"the {_SECTIONS[self.section]} {self.name}"


_Entries = Mapping[_Key, Object]
_DEFAULT_VHOST = _Key("vhosts", "", "/")


@dataclass(frozen=True)
class Difference:
    problem: _Problem
    vhost: str
    subject: str

    @property
    def is_empty_broker(self) -> bool:
        return self.problem is _Problem.EMPTY


def find_differences(applied: Sequence[Object], known: Sequence[Object], export: Object) -> list[Difference]:
    """Compares the objects in ``applied``. ``known`` also has the unready ones, and those of other stacks.

    Raises ``InputError`` for an export that the routing model cannot read.
    """
    users = {namespaced_name(obj): obj.get("status", {}).get("username") for obj in known if obj["kind"] == "User"}
    declared, expected = (_index_objects(objects, users) for objects in (applied, known))
    actual = {_identify(section, entry): entry for section in _SECTIONS for entry in export.get(section, ())}
    for parameter in export.get("parameters", ()):
        if parameter["component"] == "vhost-limits" and (key := _Key("vhosts", "", parameter["vhost"])) in actual:
            actual[key] = {**actual[key], **parameter["value"]}
    if _is_empty(declared, expected, actual):
        return [Difference(_Problem.EMPTY, "", "")]
    vhosts = {key.vhost for key in declared if key.vhost}
    lost = {vhost for vhost in vhosts if _Key("vhosts", "", vhost) not in actual}
    declared = {key: entry for key, entry in declared.items() if key.vhost not in lost}
    found = [Difference(_Problem.MISSING, "", f"the vhost {vhost}") for vhost in lost]
    found += _compare_entries(declared, expected, actual)
    found += _find_undeclared_bindings(declared, expected, actual)
    for vhost in sorted(vhosts - lost):
        model = build_vhost_model(export, vhost)
        found += _find_undeclared_policies(model, declared, expected)
        conflicts = (text for exchange, text in list_conflicts(model) if _to_key(exchange) in declared)
        found += (Difference(_Problem.UNROUTED, vhost, text) for text in conflicts)
    return found


def describe_differences(broker: str, differences: Sequence[Difference], restart_command: str) -> Iterator[Finding]:
    """Yields one finding for each kind of problem in each vhost."""
    groups = defaultdict(list)
    for difference in differences:
        groups[difference.vhost, difference.problem].append(difference.subject)
    for (vhost, problem), subjects in groups.items():
        place = f"The vhost {vhost}" if vhost else f"The broker {broker}"
        names = join_names(subjects, limit=8)
        match problem:
            case _Problem.EMPTY:
                text = (
                    f"{place} is empty: it has no queues, and none of the declared users. It has probably lost its "
                    f"volume, with all messages. See docs/runbooks.md#restore-an-empty-broker. {_RESTORE}"
                )
                yield failed_finding("topology", text, command=restart_command)
            case _Problem.MISSING:
                yield failed_finding("topology", f"{place} lacks {names}. {_RESTORE}", command=restart_command)
            case _Problem.CHANGED:
                yield failed_finding("topology", f"{place} differs in {names}. {_RESTORE}", command=restart_command)
            case _Problem.REPLACED:
                remedy = "RabbitMQ cannot change these in place: see docs/how-to/queues.md#change-a-queue."
                yield failed_finding("topology", f"{place} differs in {names}. {remedy}")
            case _Problem.EXTRA_ARGUMENTS:
                remedy = "They can drop or reroute messages. See docs/how-to/queues.md#change-a-queue."
                yield warning_finding("topology", f"{place} has undeclared arguments on {names}. {remedy}")
            case _Problem.LIMITED:
                remedy = "It can drop messages. Unless that is intended, narrow its pattern."
                yield warning_finding("topology", f"{place} applies the undeclared {names}. {remedy}")
            case _Problem.OUTRANKED:
                remedy = "Lower its priority or narrow its pattern, because RabbitMQ does not merge policies."
                yield warning_finding("topology", f"{place} applies the undeclared policy {names}. {remedy}")
            case _Problem.UNDECLARED:
                remedy = "Declare what you need, and unbind the rest in the management UI."
                yield warning_finding("topology", f"{place} has {names}, which the stack does not declare. {remedy}")
            case _Problem.UNROUTED:
                yield from (warning_finding("topology", f"{place} can lose messages. {text}") for text in subjects)


def _is_empty(declared: _Entries, expected: _Entries, actual: _Entries) -> bool:
    """Returns whether the broker has lost all that was declared. A new one has only an administrator and a vhost."""
    created = {key for key in expected if key != _DEFAULT_VHOST and not _is_built_in(key)}
    has_contents = any(key.section == "queues" or key in created for key in actual)
    return not has_contents and any(key in created and not _is_temporary(entry) for key, entry in declared.items())


def _index_objects(objects: Sequence[Object], users: Mapping[str, str | None]) -> _Entries:
    entries = (_to_entry(obj, users) for obj in objects)
    return {_identify(section, entry): entry for section, entry in filter(None, entries)}


def _to_entry(obj: Object, users: Mapping[str, str | None]) -> tuple[str, Object] | None:
    """Returns the section and the entry that an export should have, or None if the object's user is unknown."""
    spec = obj["spec"]
    vhost = {"vhost": spec.get("vhost", "/")}
    arguments = {"arguments": spec.get("arguments") or {}}
    match obj["kind"]:
        case "Vhost":
            limits = {f"max-{kind}": limit for kind, limit in spec.get("limits", {}).items()}
            return "vhosts", {"name": spec["name"], **limits}
        case "User":
            user = users[namespaced_name(obj)]
            return ("users", {"name": user}) if user else None
        case "Permission":
            user = spec.get("user") or users.get(f"{namespace_of(obj)}/{spec.get('userReference', {}).get('name')}")
            rights = {right: spec.get("permissions", {}).get(right, "") for right in ("configure", "write", "read")}
            return ("permissions", {**vhost, "user": user, **rights}) if user else None
        case "Policy":
            scope = {"apply-to": spec.get("applyTo", "all"), "priority": spec.get("priority", 0)}
            return "policies", {**vhost, **scope, **{key: spec[key] for key in ("name", "pattern", "definition")}}
        case "Binding":
            ends = {key: spec.get(key, "") for key in ("source", "destination")}
            route = {"destination_type": spec.get("destinationType"), "routing_key": spec.get("routingKey", "")}
            return "bindings", {**vhost, **ends, **route, **arguments}
    identity = {key: spec[key] for key in ("name", "type") if spec.get(key)}
    lifetime = {"durable": spec.get("durable", False), "auto_delete": spec.get("autoDelete", False)}
    return f"{obj['kind'].lower()}s", {**vhost, **identity, **lifetime, **arguments}


def _identify(section: str, entry: Object) -> _Key:
    if section != "bindings":
        return _Key(section, entry.get("vhost", ""), entry.get("name") or entry.get("user", ""))
    kind = "exchange " if entry["destination_type"] == "exchange" else ""
    key = f" ({entry['routing_key']})" if entry["routing_key"] else ""
    arguments = f" with {json.dumps(entry['arguments'], sort_keys=True)}" if entry["arguments"] else ""
    return _Key(section, entry["vhost"], f"{entry['source']} -> {kind}{entry['destination']}{key}{arguments}")


def _compare_entries(declared: _Entries, expected: _Entries, actual: _Entries) -> Iterator[Difference]:
    absent = {key for key in expected if key not in actual and not _is_built_in(key)}
    for key, entry in declared.items():
        if key in actual:
            if changes := "; ".join(_list_changes(entry, actual[key])):
                problem = _Problem.REPLACED if key.section in ("queues", "exchanges") else _Problem.CHANGED
                yield Difference(problem, key.vhost, f"{key} ({changes})")
            elif extra := "; ".join(_list_extra_arguments(entry, actual[key])):
                yield Difference(_Problem.EXTRA_ARGUMENTS, key.vhost, f"{key} ({extra})")
        # A binding is deleted with either of its ends.
        elif key in absent and not _is_temporary(entry) and absent.isdisjoint(_list_ends(key, entry)):
            yield Difference(_Problem.MISSING, key.vhost, str(key))


def _list_changes(declared: Object, actual: Object) -> Iterator[str]:
    pairs = {name: (value, actual.get(name)) for name, value in declared.items() if not isinstance(value, dict)}
    for table in ("arguments", "definition"):
        wanted, found = declared.get(table, {}), actual.get(table) or {}
        names = wanted | found if table == "definition" else wanted
        pairs |= {name: (wanted.get(name), found.get(name)) for name in names}
    for name, (wanted, found) in pairs.items():
        if wanted != found:
            yield f"{name} is {_format_value(found)} instead of {_format_value(wanted)}"


def _list_extra_arguments(declared: Object, actual: Object) -> Iterator[str]:
    """Ignores the queue's type, which the operator or the broker adds as an argument."""
    for name, value in (actual.get("arguments") or {}).items():
        if name != _TYPE and name not in declared.get("arguments", {}):
            yield f"{name} is {_format_value(value)}"


def _format_value(value: object) -> str:
    return "unset" if value is None else json.dumps(value, ensure_ascii=False)


def _is_built_in(key: _Key) -> bool:
    return key.section == "exchanges" and key.name.startswith("amq.")


def _is_temporary(entry: Object) -> bool:
    return entry.get("auto_delete") or not entry.get("durable", True) or "x-expires" in entry.get("arguments", {})


def _list_ends(key: _Key, entry: Object) -> list[_Key]:
    """Returns a binding's source and destination, and nothing for other entries."""
    if key.section != "bindings":
        return []
    destination = _Key(f"{entry['destination_type']}s", key.vhost, entry["destination"])
    return [_Key("exchanges", key.vhost, entry["source"]), destination]


def _find_undeclared_bindings(declared: _Entries, expected: _Entries, actual: _Entries) -> Iterator[Difference]:
    """Reports only bindings to the stack's queues and exchanges, because others may subscribe to its exchanges."""
    permissions = [entry for key, entry in expected.items() if key.section == "permissions"]
    undeclared = {key: entry for key, entry in actual.items() if key.section == "bindings" and key not in expected}
    for key, binding in undeclared.items():
        _, destination = _list_ends(key, binding)
        if destination in declared and not any(_may_bind(rights, binding) for rights in permissions):
            yield Difference(_Problem.UNDECLARED, key.vhost, str(key))


def _may_bind(rights: Object, binding: Object) -> bool:
    """Returns whether these permissions let a client create the binding itself."""

    def permits(right: str, name: str) -> bool:
        pattern = compile_pattern(rights[right] or "^$")
        return bool(pattern and search(pattern, name))

    is_in_vhost = bool(rights["vhost"] == binding["vhost"])
    return is_in_vhost and permits("read", binding["source"]) and permits("write", binding["destination"])


def _to_key(item: Declared) -> _Key | None:
    """Returns None for a built-in exchange."""
    section = "policies" if isinstance(item, Policy) else "queues" if isinstance(item, Queue) else "exchanges"
    return _identify(section, item.origin.fields) if item.origin else None


def _find_undeclared_policies(model: VhostModel, declared: _Entries, expected: _Entries) -> Iterator[Difference]:
    """Reports the policies of others that replace a declared one, or that limit a declared queue."""
    for target in model.destinations:
        if not (key := _to_key(target)) or key not in declared:
            continue
        limiting = [model.find_policy(target, is_operator=True)]
        if (winner := model.find_policy(target)) and _to_key(winner) not in expected:
            # The policy for unrouted messages is meant to give way.
            matching = [item for item in model.list_matching_policies(target) if not item.name.startswith(UNROUTED)]
            own = [policy for policy in matching if _to_key(policy) in declared and policy.priority <= winner.priority]
            for policy in own:
                yield Difference(_Problem.OUTRANKED, key.vhost, f"{winner.name} instead of {policy.name}")
            limiting += [] if own else [winner]
        for policy in filter(None, limiting):
            if key.section == "queues" and (limits := _DROPPING_KEYS & policy.definition.keys()):
                kind = "operator policy" if policy.is_operator else "policy"
                yield Difference(_Problem.LIMITED, key.vhost, f"{kind} {policy.name} ({', '.join(sorted(limits))})")
