"""Handles what a template or a deployment script replaces, such as ``{{ .Values.name }}`` or ``${NAME}``."""

import glob
import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import cached_property

from eco2._cli.check.parsers import is_json, load_json, load_yaml
from eco2._routing.causes import Cause
from eco2._routing.files import InputError
from eco2._routing.json_file import Entry
from eco2._routing.objects import Binding, Problem, Problems
from eco2._routing.vhost import VhostModel

PLACEHOLDER = re.compile(
    r"\{\{[^{}\n]{1,500}\}\}|[$#]\{[^{}\n]{1,500}\}#?|\$\([\w.]{1,99}\)|<%=[^%\n]{1,500}%>"
    r"|\$[A-Z][A-Z0-9_]{2,99}|__[A-Z][A-Z0-9_]{0,99}__|@@[\w.-]{1,99}@@"
)
TEMPLATE = re.compile(r"\{[{%]|[$#]\{|<%|@@|: +(?:\$|__)[A-Z(]")
_STRING_OR_PLACEHOLDER = re.compile(rf'"(?:[^"\\\n]|\\.)*+"?|{PLACEHOLDER.pattern}')
_STATEMENT = re.compile(rf"""(?m)(?<!["'])\{{[{{#]|%\{{|(?:^|[\]{{}},])[ \t]*+(?:{PLACEHOLDER.pattern})""")
"""These parts of a template may stand for more than one value."""
_DOUBT = "the placeholder gets a suitable value before the broker reads it"


def needs_rendering(name: str, text: str) -> bool:
    """Returns False if an unreadable text would have a syntax error whatever the values of its placeholders."""
    filled = PLACEHOLDER.sub("1", text)
    if name.endswith((".json", ".yaml", ".yml")) and not _STATEMENT.search(text) and not TEMPLATE.search(filled):
        try:
            (load_json if is_json(name, filled) else load_yaml)(filled, name)
        except InputError:
            return False
    return bool(TEMPLATE.search(text))


def quote_placeholders(text: str) -> str:
    """Makes JSON of a template whose placeholders stand only for values."""
    text = PLACEHOLDER.sub(lambda match: re.sub(r'["\\]', "'", match[0]), text)
    return _STRING_OR_PLACEHOLDER.sub(lambda match: match[0] if match[0][0] == '"' else f'"{match[0]}"', text)


def doubt_placeholders(problems: Iterable[Problem], vhosts: Sequence[VhostModel]) -> Problems:
    """A mistake is not certain if it depends on a placeholder's value."""
    names = _Texts(target.name for vhost in vhosts for target in vhost.destinations)
    bound = (binding.key for vhost in vhosts for binding in vhost.list_objects(Binding))
    sent = (str(each.get("dead-letter-routing-key", "")) for vhost in vhosts for each in vhost.settings.values())
    keys = _Texts([*bound, *sent])
    for problem in problems:
        if problem.cause in (Cause.MISSING_EXCHANGE, Cause.MISSING_QUEUE):
            depends = names.may_equal_another(problem.root)
        elif problem.cause is Cause.NO_ROUTE:
            depends = keys.may_have_equals
        else:
            depends = problem.cause.name.startswith("INVALID") and _has_placeholder(problem)
        yield replace(problem, doubt=_DOUBT) if depends and not problem.doubt else problem


class _Texts:
    def __init__(self, texts: Iterable[str]) -> None:
        self._texts = set(texts) - {""}
        self._patterns = {text: _to_pattern(text) for text in self._texts if PLACEHOLDER.search(text)}

    @cached_property
    def may_have_equals(self) -> bool:
        return any(map(self.may_equal_another, self._patterns))

    def may_equal_another(self, text: str) -> bool:
        if any(fnmatchcase(text, pattern) for other, pattern in self._patterns.items() if other != text):
            return True
        own = _to_pattern(text) if PLACEHOLDER.search(text) else None
        return own is not None and any(fnmatchcase(other, own) for other in self._texts if other != text)


def _has_placeholder(problem: Problem) -> bool:
    origin = problem.subject.origin
    fields = origin.fields if isinstance(origin, Entry) else {}
    values = [value for key, value in fields.items() if key not in ("name", "vhost")]
    return bool(PLACEHOLDER.search(f"{problem.text} {values}"))


def _to_pattern(name: str) -> str:
    return "*".join(map(glob.escape, PLACEHOLDER.split(name)))
