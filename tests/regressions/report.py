"""Edits each field of the working tree's recorded stacks, and deletes or copies each resource, client and queue."""

import json
import re

from tests.common.clients import ROOT
from tests.common.infra.projects import PROD, PROJECTS, record_current
from tests.regressions.comparison import Input, is_sampled

_VERDICTS = ("No changes", "OK", "Review carefully", "Blocked")
_OWNERS = ("Deployment", "Queue", "Exchange")
"""The resources that belong to one of these have its name in theirs."""


def generate_inputs(roots, is_long):
    seen = set()
    # The examples come first, because a small stack is the quickest place to try an edit.
    for project in reversed(PROJECTS):
        if not (is_long or project == PROD or project.folder != "."):
            continue
        stack = _list_inputs(record_current(project, ROOT))
        for urn in stack:
            kind, name = urn.split("::", 3)[2].rpartition(":")[2], urn.split("::", 3)[3]
            for action, changes in _list_changes(stack, urn, kind):
                factor = f"{kind}, {re.sub(r'[.][0-9]+', '', action)}"
                key = (name, kind, action) if is_long or "with" in action else factor
                is_chosen = is_long or action.startswith(("copy", "delete")) or is_sampled(factor, 3)
                if is_chosen and key not in seen:
                    seen.add(key)
                    yield Input(f"{project}: {kind} {name}, {action}", (stack, changes), factor)


def _list_inputs(recording):
    """Returns the inputs by URN. The mocks' URNs name only the nearest parent, and the engine's name all."""

    def join_types(item):
        parent = recording.by_urn.get(item.parent)
        return f"{join_types(parent)}${item.type}" if parent and parent.parent else item.type

    resources = [item for item in recording.resources if item.inputs and "CustomResourceDefinition" not in item.type]
    return {f"urn:pulumi:stack::project::{join_types(item)}::{item.name}": item.inputs for item in resources}


def _list_changes(stack, urn, kind):
    """Yields actions, each with the new inputs by URN."""
    inputs = stack[urn]
    yield "delete", {urn: {}}
    if name := inputs.get("metadata", {}).get("name"):
        yield "copy", {f"{urn}-copy": inputs | {"metadata": inputs["metadata"] | {"name": f"{name}-copy"}}}
    if kind in _OWNERS:
        word = re.compile(rf"\b{re.escape(inputs['spec'].get('name', name))}\b")
        own = {key: word.sub(r"\g<0>2", json.dumps(it)) for key, it in stack.items() if word.search(key.split("::")[3])}
        yield "copy with its resources", {f"{key}-copy": json.loads(text) for key, text in own.items()}
    for action, edited in _edit_fields(inputs):
        yield action, {urn: edited}


def _edit_fields(value, path=""):
    """Yields copies in which one field is removed or has another value."""
    match value:
        case dict():
            for key in value if path else value.keys() - {"apiVersion", "kind"}:
                yield f"remove {path}.{key}", {other: item for other, item in value.items() if other != key}
                yield from ((action, value | {key: new}) for action, new in _edit_fields(value[key], f"{path}.{key}"))
        case list():
            for index, item in enumerate(value):
                before, after = value[:index], value[index + 1 :]
                yield f"remove {path}.{index}", before + after
                yield from ((action, [*before, new, *after]) for action, new in _edit_fields(item, f"{path}.{index}"))
        case bool():
            yield f"change {path}", not value
        case int():
            yield from ((f"raise {path}", value + 1), (f"zero {path}", 0))
        case str():
            yield f"change {path}", f"{value}0"


def list_losses(old, new):
    if _VERDICTS.index(new["verdict"]) < _VERDICTS.index(old["verdict"]):
        yield f"{old['verdict']} becomes {new['verdict']}"
