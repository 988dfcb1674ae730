"""Parses the file of Pulumi's option --event-log. The engine has already masked its secrets."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from eco2._base.errors import CliError
from eco2._engine.markers import UNKNOWN

Json = Mapping[str, Any]

_OPERATIONS = ("same", "create", "import", "update", "replace", "delete")
"""The other operations are reads, or parts of a replacement."""
_WRITES = ("create", "update", "create-replacement")
_COLOR = re.compile(r"<\{%.*?%\}>")
"""The messages contain these directives if Pulumi's output has colors."""
_NAMES_ON_BROKER = {
    "rabbitmq.com/Binding": ("source", "destination"),
    "rabbitmq.com/Exchange": ("name",),
    "rabbitmq.com/Policy": ("name",),
    "rabbitmq.com/Queue": ("name",),
    "rabbitmq.com/Vhost": ("name",),
}
"""The fields of ``spec`` that name an object on the broker."""


@dataclass(frozen=True, kw_only=True)
class Step:
    """What the engine would do with one resource."""

    operation: str
    urn: str
    type: str
    provider: str = ""
    old_provider: str = ""
    old_urn: str = ""
    """The URN in the state, which differs after a rename with an alias."""
    old: Json = field(default_factory=dict)
    """The inputs before the step."""
    new: Json = field(default_factory=dict)
    live: Json = field(default_factory=dict)
    """The outputs before the step, which include drift after a refresh."""
    paths: tuple[str, ...] = ()
    """The properties that the provider reports as changed."""
    added: tuple[str, ...] = ()
    """Those of the ``paths`` that are new."""
    removed: tuple[str, ...] = ()
    is_component: bool = False
    old_options: Json = field(default_factory=dict)
    new_options: Json = field(default_factory=dict)
    is_ambiguous: bool = False
    """Whether another resource has the same name on its broker, for example in another vhost."""

    @property
    def is_kubernetes(self) -> bool:
        return self.type.startswith("kubernetes:")

    @property
    def kind(self) -> str:
        """A Kubernetes API group and kind such as ``apps/Deployment``, or else the type."""
        if not self.is_kubernetes:
            return self.type
        _, group, kind = self.type.split(":")
        return f"{group.partition('/')[0]}/{kind.removesuffix('Patch')}"

    @property
    def parent_types(self) -> list[str]:
        """The types of the components that contain the resource, with the outermost first."""
        return self.urn.split("::")[2].split("$")[:-1]

    @property
    def is_from_library(self) -> bool:
        return any(parent.startswith("eco2:") for parent in self.parent_types)

    @property
    def metadata(self) -> Json:
        found = (self.old or self.new).get("metadata")
        return found if self.is_kubernetes and isinstance(found, Mapping) else {}

    @property
    def title(self) -> str:
        """The name that the user knows, such as ``Queue scan.webhook`` or ``Deployment scan/scan-api``."""
        if not (title := self.title_on_broker):
            return self.object_title
        return f"{title} ({self.object_title.partition(' ')[2]})" if self.is_ambiguous else title

    @property
    def title_on_broker(self) -> str:
        """A name such as ``Binding events->invoices``, or "" if the resource has none or it is secret or unknown."""
        spec = (self.old or self.new).get("spec")
        names = [spec.get(key) for key in _NAMES_ON_BROKER.get(self.kind, ())] if isinstance(spec, Mapping) else []
        is_known = names and all(name and isinstance(name, str) and name != UNKNOWN for name in names)
        return f"{self.type.rpartition(':')[2]} {'->'.join(map(str, names))}" if is_known else ""

    @property
    def object_title(self) -> str:
        """The name that Kubernetes and the policies use, such as ``Queue rabbitmq/scan-webhook``."""
        names = [name for name in map(self.metadata.get, ("namespace", "name")) if name and isinstance(name, str)]
        return f"{self.type.rpartition(':')[2]} {'/'.join(names)}" if names else format_urn(self.urn)


@dataclass(frozen=True)
class Message:
    urn: str
    text: str

    @property
    def is_about_protection(self) -> bool:
        """Whether the engine refuses to delete or replace a protected resource."""
        return self.is_about_protected_deletion or "marked for protection" in self.text.lower()

    @property
    def is_about_protected_deletion(self) -> bool:
        """The engine gets this far only after the whole program has run."""
        return "because it is protected" in self.text.lower()


@dataclass
class Events:
    steps: dict[str, Step] = field(default_factory=dict)
    """The steps by URN."""
    writes: dict[str, Step] = field(default_factory=dict)
    """The steps that have begun to create or update a resource, by URN."""
    succeeded: dict[str, bool] = field(default_factory=dict)
    """Whether each of the ``writes`` has succeeded, as soon as it has ended."""
    warnings: list[Message] = field(default_factory=list)
    errors: list[Message] = field(default_factory=list)
    stderr: str = ""
    """What the program, the policy packs and the plugins have written to stderr."""
    violations: list[Message] = field(default_factory=list)
    advisories: list[Message] = field(default_factory=list)
    outputs: tuple[Json, Json] = ({}, {})
    """The stack's old and new outputs."""
    has_summary: bool = False
    _unfinished_line: bytes = b""
    _first_urns: dict[str, str] = field(default_factory=dict)
    """The first resource that has each title on a broker."""

    @classmethod
    def read(cls, file: Path) -> "Events":
        """Raises ``CliError`` if the file is not an event log."""
        events = cls()
        try:
            with file.open("rb") as lines:
                for line in lines:
                    events._add_event(json.loads(line))
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise CliError(f"cannot read {file} as the result of `pulumi preview --event-log`: {error}") from None
        return events

    def feed(self, data: bytes) -> None:
        """Adds the next part of a log that Pulumi is still writing."""
        *lines, self._unfinished_line = (self._unfinished_line + data).split(b"\n")
        for line in lines:
            self._add_event(json.loads(line))

    @property
    def running(self) -> list[Step]:
        return [step for urn, step in self.writes.items() if urn not in self.succeeded]

    def _add_step(self, step: Step) -> None:
        self.steps[step.urn] = step
        if (title := step.title_on_broker) and (first := self._first_urns.setdefault(title, step.urn)) != step.urn:
            for urn in (first, step.urn):
                self.steps[urn] = replace(self.steps[urn], is_ambiguous=True)

    def _track_write(self, event: object) -> None:
        match event:
            case {"resourcePreEvent": {"metadata": step}} if step["op"] in _WRITES and step["new"].get("custom"):
                self.writes[step["urn"]] = _parse_step(step)
            case {"resOutputsEvent": {"metadata": step}} if step["op"] in _WRITES:
                self.succeeded[step["urn"]] = True
            case {"resOpFailedEvent": {"metadata": step}}:
                self.succeeded[step["urn"]] = False

    def _add_event(self, event: object) -> None:
        self._track_write(event)
        match event:
            case {"resourcePreEvent": {"metadata": step}} if step["op"] in _OPERATIONS:
                self._add_step(_parse_step(step))
            case {"resOutputsEvent": {"metadata": {"type": "pulumi:pulumi:Stack", "old": dict(old), "new": dict(new)}}}:
                self.outputs = old.get("outputs") or {}, new.get("outputs") or {}
            case {"diagnosticEvent": {"severity": "error", "message": text, **rest}}:
                if (text := _to_plain_text(text)) != "preview failed":
                    self.errors.append(Message(str(rest.get("urn", "")), text))
            case {"diagnosticEvent": {"severity": "info#err", "message": text}}:
                self.stderr += _COLOR.sub("", text).rstrip() + "\n"
            case {"diagnosticEvent": {"severity": "warning", "message": text, **rest}}:
                self.warnings.append(Message(str(rest.get("urn", "")), _to_plain_text(text)))
            case {"policyEvent": policy}:
                found = self.violations if policy["enforcementLevel"] == "mandatory" else self.advisories
                # The first of several lines is the rule's description.
                text = _to_plain_text(policy["message"]).split("\n", 1)[-1]
                found.append(Message(policy.get("resourceUrn", ""), f"{policy['policyName']}: {text}"))
            case {"summaryEvent": _}:
                self.has_summary = True


def format_urn(urn: str) -> str:
    """Returns the type and the name in a URN."""
    *_, types, name = urn.split("::", 3)
    return f"{types.rpartition('$')[2]} {name}"


def is_default_provider(urn: str) -> bool:
    return bool(re.search(r"::pulumi:providers:[\w-]+::default(_\d.*)?$", urn))


def _to_plain_text(message: str) -> str:
    return _COLOR.sub("", message).strip()


def _parse_step(step: Json) -> Step:
    old = step.get("old") or {}
    new = step.get("new") or {}
    kinds = {path: diff["diffKind"] for path, diff in (step.get("detailedDiff") or {}).items()}
    return Step(
        operation=step["op"],
        urn=step["urn"],
        type=step["type"],
        provider=step.get("provider", ""),
        old_provider=old.get("provider", ""),
        old_urn=old.get("urn", ""),
        old=old.get("inputs") or {},
        new=new.get("inputs") or {},
        live=old.get("outputs") or {},
        paths=tuple(kinds or step.get("diffs") or ()),
        added=tuple(path for path, kind in kinds.items() if kind.startswith("add")),
        removed=tuple(path for path, kind in kinds.items() if kind.startswith("delete")),
        is_component=not (new or old).get("custom"),
        old_options=_get_resource_options(old),
        new_options=_get_resource_options(new),
    )


def _get_resource_options(state: Json) -> Json:
    return {name: bool(state.get(name)) for name in ("protect", "retainOnDelete")}
