"""Finds the definitions and the operators' objects in a file, also inside its strings and a chart's values."""

import base64
import json
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Any

from eco2._cli.check import signs
from eco2._cli.check.definitions import Part, validate
from eco2._cli.check.documents import Documents, Span
from eco2._cli.check.manifests import Manifest, list_manifests
from eco2._cli.check.parsers import is_json, load_json, load_yaml
from eco2._cli.check.placeholders import TEMPLATE, needs_rendering, quote_placeholders
from eco2._cli.check.results import report_unread
from eco2._routing.definitions_file import FIELDS, is_definitions
from eco2._routing.files import Decoded, InputError, Position, decode_bytes
from eco2._routing.json_file import Entry
from eco2._routing.objects import Problem

IS_TEMPLATE = "it is a template, which must be rendered first"
_IS_SCRIPT = "it is a script or another text, and neither JSON nor YAML"
_DEEPEST = 100
_MOST_LAYERS = 3
"""An example is JSON in a chart's values, which are YAML in a Secret."""
_MOST_CHARACTERS = 2**27
"""Aliases can repeat a long string."""
_BASE64 = re.compile(r"[A-Za-z0-9+/\s]{16,}+={0,2}\s*")
_LITERAL = re.compile(r"\A[\w.-]+\.json=")
"""The start of a literal in a kustomization's generator."""
_JSON_TOKEN = re.compile(r'"(?:[^"\\\n]|\\.)*+"?|[{\n]')
_ERROR_LINE = re.compile(r"^line (\d+)(, column \d+)?")
_HELM_SOURCE = re.compile(r"# Source: (\S+)")


@dataclass(eq=False, repr=False)
class Contents:
    name: str
    parts: list[Part] = field(default_factory=list)
    manifests: list[Manifest] = field(default_factory=list)
    unread: list[Problem] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    has_other_queues: bool = False
    """Whether it lists queues in the format of an application or a chart."""
    templates: dict[Position, str] = field(default_factory=dict)
    """In the output of Helm, the template that produced each line."""


def read_contents(name: str, text: str, encoding: str, *, is_named: bool) -> Contents:
    """A file that the user has not named counts as definitions only if it has fields that are typical of them."""
    contents = Contents(name)
    documents = load_json(text, name) if is_json(name, text) else load_yaml(text, name)
    if is_json(name, text) and _is_definitions(root := documents.entries[0], name, is_named=is_named):
        try:
            folder = os.path.dirname(os.path.abspath(name))
            return Contents(name, parts=[Part(name, folder, validate(root), encoding=encoding)])
        except InputError:
            if is_named or signs.mentions_topology(text, os.path.basename(name)):
                raise
    contents.manifests += list_manifests(documents.entries)
    contents.templates = dict(_list_templates(name, text)) if "# Source: " in text else {}
    search = _Search(contents, documents, text.split("\n"), {id(entry.fields) for entry in contents.manifests})
    for value in documents.values:
        search.visit(value, (), 1)
    return contents


def _is_definitions(root: Entry, name: str, *, is_named: bool) -> bool:
    if is_named:
        return is_definitions(root)
    has_queues = any(any(signs.list_mappings(root.fields.get(key))) for key in ("queues", "exchanges"))
    return signs.has_definitions_fields(root.fields) or (has_queues and bool(signs.DEFINITIONS_FILE.search(name)))


def _list_templates(name: str, text: str) -> Iterator[tuple[Position, str]]:
    template = ""
    for number, (previous, line) in enumerate(pairwise(text.split("\n")), start=2):
        if previous == "---":
            template = match[1] if (match := _HELM_SOURCE.fullmatch(line)) else ""
        yield Position(name, number), template


@dataclass(frozen=True, repr=False)
class _Search:
    contents: Contents
    documents: Documents
    lines: list[str]
    known: set[int]
    """The ``id`` of each mapping that has been read as an operator's object."""
    layer: int = 0
    sizes: list[int] = field(default_factory=lambda: [0])
    """The number of characters that all layers have searched."""

    def visit(self, value: Any, path: tuple[str, ...], line: int) -> None:
        """``line`` is that of the closest mapping."""
        if len(path) > _DEEPEST or id(value) in self.known:
            return
        if isinstance(value, dict):
            self._visit_mapping(Entry("", value, self.documents.positions), path)
        elif isinstance(value, list):
            for item in value:
                self.visit(item, (*path, ""), line)
        elif isinstance(value, str) and path:
            self._visit_string(value, path, self.documents.spans.get(id(value), Span(line, line, False)))

    def _visit_mapping(self, entry: Entry, path: tuple[str, ...]) -> None:
        fields = entry.fields
        key = path[-1] if path else os.path.basename(self.contents.name)
        is_manifest = str(fields.get("apiVersion")).startswith("rabbitmq.com/") and "spec" in fields
        # Charts deploy the objects in values such as extraDeploy.
        if is_manifest and any(name.startswith("extra") for name in path):
            self.contents.manifests += list_manifests([entry])
        elif is_manifest:
            self._skip(entry.position.line, "an operator's object", "it is inside another object, and may be a patch")
        elif "definition" in key.lower() and any(map(_lists_objects, map(fields.get, FIELDS))):
            self._add_values(entry, key)
        else:
            self.contents.has_other_queues |= all(map(_lists_objects, map(fields.get, ("queues", "exchanges"))))
            for name, value in fields.items():
                # kubectl keeps a copy of each object in an annotation, and a kustomization's patches are applied later.
                if name != "annotations" and not (name.startswith("patches") and not path):
                    self.visit(value, (*path, name), entry.position.line)

    def _add_values(self, entry: Entry, key: str) -> None:
        """Some charts take each section as a list, and some as the text between the brackets of a JSON list."""
        positions = dict(self.documents.positions)
        fields = {name: value for name, value in entry.fields.items() if name in signs.SECTIONS and value}
        try:
            for name, value in fields.items():
                if isinstance(value, str):
                    items = value if value.lstrip().startswith("[") else f"[{value}]"
                    span = self.documents.spans.get(id(value), Span(entry.position.line, entry.position.line, False))
                    section = self._parse_json(f'{{"items": {items}}}', span)
                    fields[name] = section.fields["items"]
                    positions |= section.positions
            root = validate(Entry("", fields, positions | {id(fields): entry.position}))
        except InputError as error:
            self._skip(entry.position.line, key, f"it is not in the broker's format: {str(error).rstrip('.')}")
        else:
            self.contents.parts.append(Part(key, os.path.abspath(self.contents.name), root, is_values=True))

    def _visit_string(self, text: str, path: tuple[str, ...], span: Span) -> None:
        self.sizes[0] += len(text)
        if self.sizes[0] > _MOST_CHARACTERS:
            raise InputError("the file is too large once its aliases are expanded.")
        key = next(filter(None, reversed(path)), "")
        decoded, encoding = _decode_base64(text)
        if decoded:
            text, span = decoded, Span(span.line, span.line, False)
        text = _LITERAL.sub("", text.lstrip("\ufeff"))
        is_object = text.lstrip().startswith("{") and not text.lstrip().startswith("{{")
        if is_object and self._add_json(text, key, span, encoding):
            return
        if ("\n" in text or is_object) and signs.mentions_topology(text):
            self._search_yaml(text, path, key, span)
        elif signs.DEFINITIONS_FILE.search(key) and text.strip() and not is_object and not text.endswith(".json"):
            self._skip(span.line, key, IS_TEMPLATE if TEMPLATE.search(text) else "it is encrypted, or is not JSON")

    def _add_json(self, text: str, key: str, span: Span, encoding: str) -> bool:
        """Returns whether the text is meant as definitions."""
        is_meant = signs.mentions_topology(text, key) and "apiVersion" not in text
        if not is_meant and not signs.WORTH_PARSING.search(text) and not signs.DEFINITIONS_FILE.search(key):
            return False
        try:
            root = self._parse_json(text, span)
            if is_meant := _is_definitions(root, key, is_named=False):
                folder = os.path.abspath(self.contents.name)
                self.contents.parts.append(Part(key, folder, validate(root), encoding=encoding))
        except InputError as error:
            if is_meant and needs_rendering(key, text):
                self._skip(span.line, key, IS_TEMPLATE)
            elif is_meant:
                message = str(error) if _ERROR_LINE.match(str(error)) else f"line {span.line}: {error}"
                self.contents.errors.append(message)
            elif signs.DEFINITIONS_FILE.search(key):
                self._skip(span.line, key, "it is not valid JSON")
        return is_meant

    def _parse_json(self, text: str, span: Span) -> Entry:
        try:
            json.loads(text)
        except (ValueError, RecursionError):
            text = quote_placeholders(text)
        if not span.is_literal:
            text = _restore_lines(text, self.lines[span.line - 1 : span.last_line])
        try:
            return _move(load_json(text, self.contents.name), span).entries[0]
        except InputError as error:
            message = _ERROR_LINE.sub(lambda match: f"line {_find_line(int(match[1]), span)}", str(error))
            raise InputError(message) from None

    def _search_yaml(self, text: str, path: tuple[str, ...], key: str, span: Span) -> None:
        """Argo CD and Flux keep a chart's values in a string."""
        try:
            if self.layer == _MOST_LAYERS:
                raise InputError
            documents = load_yaml(text, self.contents.name)
        except InputError:
            self._skip(span.line, key, IS_TEMPLATE if TEMPLATE.search(text) else _IS_SCRIPT)
            return
        span = span if span.is_literal else Span(span.line, span.line, False)
        inner = replace(self, documents=_move(documents, span), layer=self.layer + 1)
        for value in documents.values:
            if isinstance(value, str):
                self._skip(span.line, key, _IS_SCRIPT)
            else:
                inner.visit(value, path, span.line)

    def _skip(self, line: int, title: str, reason: str) -> None:
        self.contents.unread.append(report_unread(Position(self.contents.name, line), title, reason))


def _lists_objects(value: object) -> bool:
    return any(signs.list_mappings(value)) or (isinstance(value, str) and bool(re.match(r'[\s\[]*\{\s*"', value)))


def _decode_base64(text: str) -> Decoded:
    """Returns nothing unless the result is text."""
    try:
        return decode_bytes(base64.b64decode(text) if _BASE64.fullmatch(text) else b"")
    except ValueError:
        return Decoded("")


def _restore_lines(text: str, source: list[str]) -> str:
    """YAML joins the lines of most strings. This puts each JSON object back on the line that it has in the file."""
    lines = iter([number for number, line in enumerate(source) for _ in range(line.count("{"))])
    current = 0

    def restore(token: re.Match[str]) -> str:
        nonlocal current
        found = [next(lines, current) for _ in range(token[0].count("{"))]
        if token[0] != "{":
            return token[0].replace("\n", " ")
        breaks, current = found[0] - current, found[0]
        return "\n" * breaks + "{"

    return _JSON_TOKEN.sub(restore, text)


def _find_line(line: int, span: Span) -> int:
    """Converts a line of a string to a line of its file."""
    return span.line + line if span.is_literal else min(span.line + line - 1, span.last_line)


def _move(documents: Documents, span: Span) -> Documents:
    positions = {key: Position(file, _find_line(line, span)) for key, (file, line) in documents.positions.items()}
    spans = {
        key: Span(_find_line(inner.line, span), _find_line(inner.last_line, span), inner.is_literal and span.is_literal)
        for key, inner in documents.spans.items()
    }
    return Documents(documents.values, positions, spans)
