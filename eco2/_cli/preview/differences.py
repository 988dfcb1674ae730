"""Lists the values that differ between two versions of a resource, without revealing secrets."""

import difflib
import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from itertools import zip_longest
from typing import Any

from eco2._cli.preview import units
from eco2._cli.preview.injected.eco2_offline.protocol import ARCHIVE, ASSET, MANIFESTS
from eco2._cli.preview.redaction import HIDDEN, redact
from eco2._engine.events import Step
from eco2._engine.markers import SECRET, SPECIAL, UNKNOWN

_VALUE_CHARACTERS = 200
_CONTEXT_CHARACTERS = 20
_PATH_CHARACTERS = 90
_REMOVED_CHARACTERS = 60
"""The start of a removed value is enough to recognise it."""
_SECRET_FIELDS = {
    "core/Secret": ("data", "stringData"),
    # These manifests may contain Secrets.
    f"{MANIFESTS}yaml/v2:ConfigGroup": ("objs", "yaml"),
}
_HIDDEN = {SPECIAL: SECRET}


@dataclass(frozen=True)
class Difference:
    path: str
    old: Any
    """None if the value is absent."""
    new: Any

    @property
    def is_label(self) -> bool:
        return self.path.startswith(("metadata.labels", "labels", "tags"))

    @property
    def is_command(self) -> bool:
        return "command" in self.parts or "args" in self.parts

    @property
    def parts(self) -> list[str]:
        """The names and indexes in the path."""
        return self.path.replace("[", ".").replace("]", "").split(".")

    @property
    def field(self) -> str:
        """The first part of the path."""
        return self.parts[0]

    def is_within(self, *paths: str) -> bool:
        """Returns whether the value is at or below one of the paths."""
        return any(f"{self.path}.".startswith((f"{path}.", f"{path}[")) for path in paths)

    def format_lines(self, secrets: Collection[str] = (), *, in_full: bool = False) -> list[str]:
        """Hides the ``secrets`` first, because a truncated value could keep a part of one."""
        old = _redact_value(self.old, secrets)
        new = _redact_value(self.new, secrets)
        if old == new:
            old = new = _HIDDEN
        return Difference(_shorten_path(self.path), old, new)._format(_keep_text if in_full else _truncate_text)

    def _format(self, shorten: Callable[[str, int], str]) -> list[str]:
        if self.old is None:
            return [f"{self.path}: added {shorten(format_value(self.new, self.path), _VALUE_CHARACTERS)}"]
        if self.new is None:
            return [f"{self.path}: removed {shorten(format_value(self.old, self.path), _REMOVED_CHARACTERS)}"]
        if _is_secret(self.old) or _is_secret(self.new):
            return [f"{self.path}: the secret value changes"]
        if is_asset(self.old) and is_asset(self.new):
            return [f"{self.path}: the content changes"]
        if all(isinstance(text, str) and "\n" in text for text in (self.old, self.new)):
            _, _, *lines = difflib.unified_diff(self.old.split("\n"), self.new.split("\n"), n=0, lineterm="")
            edits = (f"  {line[0]} {shorten(line[1:], _VALUE_CHARACTERS)}" for line in lines if line[0] != "@")
            return [f"{self.path}:", *edits]
        if self.is_within("metadata.annotations") and (items := _describe_changed_items(self.old, self.new)):
            return [f"{self.path}: {items}"]
        old = format_value(self.old, self.path)
        new = format_value(self.new, self.path)
        if max(len(old), len(new)) > _VALUE_CHARACTERS:
            old, new = _omit_common_start(old, new)
            old, new = (text[::-1] for text in _omit_common_start(old[::-1], new[::-1]))
        return [f"{self.path}: {shorten(old, _VALUE_CHARACTERS)} -> {shorten(new, _VALUE_CHARACTERS)}"]


def diff_step(step: Step) -> list[Difference]:
    """Returns the changed inputs and secrets. If there are none, it returns the drift that the step reverts."""
    old, new, live = (_hide_secret_data(step, values) for values in (step.old, step.new, step.live))
    secrets = [
        Difference(path, None if path in step.added else _HIDDEN, None if path in step.removed else _HIDDEN)
        for path in step.paths
        if _is_secret(get_value_at_path(old, path)) and _is_secret(get_value_at_path(new, path))
    ]
    found = [*diff_values(old, new), *secrets]
    return found or [
        drift
        for path in step.paths
        for drift in diff_values(get_value_at_path(live, path), get_value_at_path(new, path), path)
    ]


def list_added_values(step: Step) -> list[Difference]:
    """Returns the inputs of a new resource, with one difference for each field of its ``spec`` and each annotation."""
    inputs = _hide_secret_data(step, step.new)
    values = {key: value for key, value in inputs.items() if key not in ("apiVersion", "kind", "metadata")}
    values["metadata"] = {"annotations": get_value_at_path(inputs, "metadata.annotations") or {}}
    empty: dict[str, object] = {"metadata": {"annotations": {}}, **({"spec": {}} if "spec" in values else {})}
    return list(diff_values(empty, values))


def list_leaves(change: Difference) -> Iterator[Difference]:
    """Splits an added or removed object or list into its plain values."""
    if change.old is None:
        yield from (Difference(path, None, value) for path, value in _split_value(change.new, change.path))
    elif change.new is None:
        yield from (Difference(path, value, None) for path, value in _split_value(change.old, change.path))
    else:
        yield change


def _split_value(value: Any, path: str) -> Iterator[tuple[str, Any]]:
    if value and _is_object(value):
        for key, item in value.items():
            yield from _split_value(item, f"{path}.{key}")
    elif value and isinstance(value, list):
        for index, item in enumerate(value):
            yield from _split_value(item, f"{path}[{index}]")
    else:
        yield path, value


def diff_values(old: Any, new: Any, path: str = "") -> Iterator[Difference]:
    """Yields the smallest parts that differ. Two unknown values count as equal."""
    if old == new or (is_unknown(old) and UNKNOWN in str(new)):
        return
    if is_asset(old) and is_asset(new) and old.get("hash", old) == new.get("hash", new):
        return
    old, new = _parse_documents(old, new)
    if _is_object(old) and _is_object(new):
        for key in sorted(old.keys() | new.keys()):
            if path or not key.startswith("__"):
                yield from diff_values(old.get(key), new.get(key), f"{path}.{key}" if path else key)
    elif isinstance(old, list) and isinstance(new, list):
        yield from _diff_lists(old, new, path)
    else:
        yield Difference(path, old, new)


def _diff_lists(old: list[Any], new: list[Any], path: str) -> Iterator[Difference]:
    """Aligns the items first, so that one insertion does not change all later ones."""
    old_keys, new_keys = (
        [get_item_name(item) or json.dumps(item, sort_keys=True) for item in items] for items in (old, new)
    )
    alignment = difflib.SequenceMatcher(None, old_keys, new_keys).get_opcodes()
    for tag, old_start, old_end, new_start, new_end in alignment:
        before = old[old_start:old_end]
        after = new[new_start:new_end]
        if tag != "equal" and (len(before) != len(after) or any(map(get_item_name, before))):
            yield from (Difference(path, item, None) for item in before)
            yield from (Difference(path, None, item) for item in after)
        else:
            for index, (old_item, new_item) in enumerate(zip(before, after, strict=True), new_start):
                yield from diff_values(old_item, new_item, f"{path}[{get_item_name(new_item) or index}]")


def get_item_name(item: Any) -> str:
    """Returns what identifies an item of a list. Several mounts can have the same name, so their path comes first."""
    if not isinstance(item, Mapping):
        return ""
    name = item.get("mountPath") or item.get("name") or item.get("alert") or item.get("record")
    return name if isinstance(name, str) else ""


def _parse_documents(old: Any, new: Any) -> tuple[Any, Any]:
    """Parses two JSON texts, such as IAM policies, unless only their formatting differs."""
    if not all(isinstance(text, str) and text.startswith("{") for text in (old, new)):
        return old, new
    try:
        parsed = json.loads(old), json.loads(new)
    except ValueError:
        return old, new
    return (old, new) if parsed[0] == parsed[1] else parsed


def get_value_at_path(value: Any, path: str) -> Any:
    """Returns the value at a Pulumi property path, the secret or unknown value that contains it, or None."""
    for quoted, plain in re.findall(r'\["(.*?)"\]|([^.\[\]]+)', path):
        if _is_object(value):
            value = value.get(quoted or plain)
        elif isinstance(value, list):
            value = value[int(plain)] if plain.isdecimal() and int(plain) < len(value) else None
    return value


def format_value(value: Any, path: str = "") -> str:
    """Formats a value on one line. Its ``path`` tells whether a number is a duration or a size."""
    if _is_secret(value):
        return HIDDEN
    if is_asset(value):
        return "[file]" if value[SPECIAL] == ASSET else "[archive]"
    if isinstance(value, Mapping):
        fields = (f"{key}: " + format_value(item, f"{path}.{key}") for key, item in value.items())
        return "{" + ", ".join(fields) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(format_value, value))}]"
    if converted := units.convert(path, value):
        return f"{json.dumps(value)} ({converted})"
    return "[known after the update]" if is_unknown(value) else json.dumps(value, ensure_ascii=False)


def is_unknown(value: Any) -> bool:
    return value == UNKNOWN if isinstance(value, str) else False


def is_asset(value: Any) -> bool:
    """Recognises Pulumi's assets and archives."""
    return isinstance(value, Mapping) and value.get(SPECIAL) in (ASSET, ARCHIVE)


def _is_secret(value: Any) -> bool:
    """Recognises the secrets of the engine and those of a stack file."""
    return isinstance(value, Mapping) and (value.get(SPECIAL) == SECRET or value.keys() == {"secure"})


def _is_object(value: Any) -> bool:
    return isinstance(value, Mapping) and not _is_secret(value) and not is_asset(value)


def _hide_secret_data(step: Step, values: Mapping[str, Any]) -> Mapping[str, Any]:
    """Masks the values that are confidential even if the program has not marked them."""
    names = _SECRET_FIELDS.get(step.kind, ("kubeconfig",))
    return {key: _HIDDEN if key in names and value is not None else value for key, value in values.items()}


def _redact_value(value: Any, secrets: Collection[str]) -> Any:
    if _is_object(value):
        return {key: _redact_value(item, secrets) for key, item in value.items()}
    if isinstance(value, list):
        return [_redact_value(item, secrets) for item in value]
    return redact(value, secrets) if isinstance(value, str) else HIDDEN if str(value) in secrets else value


def _describe_changed_items(old: Any, new: Any) -> str:
    """Compares two comma-separated lists. Returns "" unless their common items exist and keep their order."""
    if not (isinstance(old, str) and isinstance(new, str)):
        return ""
    before = old.split(",")
    after = new.split(",")
    kept = [item for item in before if item in after]
    if not kept or kept != [item for item in after if item in before]:
        return ""
    edits = []
    for verb, items in (("added", after), ("removed", before)):
        if changed := [format_value(item) for item in items if item not in kept]:
            edits.append(f"{verb} {_truncate_text(', '.join(changed))}")
    return "; ".join(edits)


def _shorten_path(path: str) -> str:
    half = _PATH_CHARACTERS // 2
    return path if len(path) <= _PATH_CHARACTERS else f"{path[:half]}...{path[-half:]}"


def _omit_common_start(old: str, new: str) -> tuple[str, str]:
    common = next((index for index, (left, right) in enumerate(zip_longest(old, new)) if left != right), 0)
    start = common - _CONTEXT_CHARACTERS
    return (f"...{old[start:]}", f"...{new[start:]}") if start > 0 else (old, new)


def _keep_text(text: str, length: int) -> str:
    return text


def _truncate_text(text: str, length: int = _VALUE_CHARACTERS) -> str:
    return text if len(text) <= length else f"{text[:length]}..."
