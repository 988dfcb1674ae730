"""Finds the lists of a definitions file that RabbitMQ's import skips without a word, because of their names."""

from typing import NamedTuple

from .causes import Cause
from .files import Position
from .json_file import Entry
from .objects import Declared, Problem, Problems
from .refusals import format_suggestion
from .settings import find_intended

_SECTIONS = (
    *("vhosts", "users", "permissions", "topic_permissions", "parameters", "global_parameters"),
    *("exchanges", "queues", "bindings", "policies", "limits"),
)
_OTHER_NAMES = {
    "policy": "policies",
    **dict.fromkeys(("operator_policies", "shovels", "federation_upstreams"), "parameters"),
}


class _Section(NamedTuple):
    title: str
    position: Position


def find_unknown_sections(root: Entry) -> Problems:
    """A name such as ``_bindings`` is only an advisory, because JSON has no other way to comment a list out."""
    for name, value in root.fields.items():
        entries = value if isinstance(value, list) else [value]
        if name in _SECTIONS or not entries or not isinstance(entries[0], dict):
            continue
        closest = find_intended(name, [*_SECTIONS, *_OTHER_NAMES])
        intended = _OTHER_NAMES.get(closest, closest)
        if intended or isinstance(value, list):
            subject = Declared(origin=_Section(f"section {name}", root.positions.get(id(entries[0]), root.position)))
            hint = format_suggestion(intended) if intended == closest else f", whose entries belong in {intended}"
            text = f"RabbitMQ's import ignores the section {name}{hint}"
            is_typo = intended and name[0].isalpha() and name[-1].isalpha()
            doubt = "" if is_typo else "it is a comment, or another tool reads it"
            yield Problem(Cause.IGNORED_SETTING, subject, text, doubt, target=name, scope=root)
