"""Parses YAML as Kubernetes does, and remembers the line of each mapping. Errors never quote a value."""

import re
from contextlib import suppress
from typing import Any

import yaml
from yaml.constructor import SafeConstructor

from eco2._cli.check.documents import Documents, Span
from eco2._libyaml import SafeLoader
from eco2._routing.files import InputError, Position
from eco2._routing.json_file import convert_numbers

_DEEPEST = 100
_MOST_VALUES = 1_000_000
_MOST_VALUES_PER_CHARACTER = 50
"""Aliases can multiply a small file."""
_LONG_STRING = 10
_TAG = "tag:yaml.org,2002:"
_EXPONENT = re.compile(r"[-+]?\d+(\.\d*)?[eE][-+]?\d+")
_TEMPLATE = "this looks like a template. Render it first, for example with `helm template`"
_COMMON_FAULTS = {
    "{{": _TEMPLATE,
    "```": "invalid YAML. Remove the Markdown fence",
    "\t": "invalid YAML. Replace tabs with spaces",
    "\N{NO-BREAK SPACE}": "invalid YAML. Replace non-breaking spaces with ordinary ones",
}


def parse_yaml(text: str, file: str) -> Documents:
    converter = _Converter(file, min(_MOST_VALUES, _MOST_VALUES_PER_CHARACTER * len(text)))
    try:
        _check_depth(text)
        values = list(map(converter.convert, yaml.compose_all(text, SafeLoader)))
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise InputError(f"line {line}: {_explain(error, text.splitlines()[max(line - 2, 0) : line])}.") from None
    except yaml.YAMLError:
        raise InputError("the file has a control character, so it is neither JSON nor YAML.") from None
    return Documents(values, converter.positions, converter.spans)


def _explain(error: yaml.MarkedYAMLError, nearby_lines: list[str]) -> str:
    for sign, explanation in _COMMON_FAULTS.items():
        if any(sign in line for line in nearby_lines):
            return explanation
    # The name of an alias or a tag may be an unquoted password.
    problem = re.sub(r"(alias|handle|anchor) .*", r"\1", str(error.problem))
    return f"invalid YAML ({problem})"


def _check_depth(text: str) -> None:
    """With older versions of libyaml, deep nesting overflows the stack and crashes the process."""
    depth = 0
    for event in yaml.parse(text, SafeLoader):
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if depth > _DEEPEST:
            raise InputError(f"the file has more than {_DEEPEST} levels of nesting.")


class _Converter:
    """Builds JSON values. PyYAML's constructor would also build dates, and refuse the tags of other tools."""

    def __init__(self, file: str, most_values: int) -> None:
        self.positions: dict[int, Position] = {}
        self.spans: dict[int, Span] = {}
        self._file = file
        self._remaining = most_values

    def convert(self, node: yaml.Node, depth: int = 0) -> Any:
        self._remaining -= 1
        if self._remaining < 0 or depth > _DEEPEST:
            raise _make_error(node, "the file is too large once its aliases are expanded")
        if isinstance(node, yaml.ScalarNode):
            if len(node.value) >= _LONG_STRING:
                self.spans[id(node.value)] = Span(node.start_mark.line + 1, node.end_mark.line + 1, node.style == "|")
            return _convert_scalar(node)
        if isinstance(node, yaml.SequenceNode):
            return [self.convert(item, depth + 1) for item in node.value]
        fields = self._convert_mapping(node, depth)
        self.positions[id(fields)] = Position(self._file, node.start_mark.line + 1)
        return fields

    def _convert_mapping(self, node: yaml.Node, depth: int) -> dict[str, Any]:
        fields: dict[str, Any] = {}
        inherited: dict[str, Any] = {}
        for key, item in node.value:
            if not isinstance(key, yaml.ScalarNode):
                raise _make_error(key, _TEMPLATE)
            if key.value == "kind" and "kind" in fields:
                raise _make_error(key, "kind appears twice. Separate the objects with ---, or with - in a list")
            value = self.convert(item, depth + 1)
            if key.tag != f"{_TAG}merge":
                fields[key.value] = value
                continue
            for parent in value if isinstance(value, list) else [value]:
                if not isinstance(parent, dict):
                    raise _make_error(key, "<< can merge only mappings")
                inherited = parent | inherited
        return inherited | fields


def _convert_scalar(node: yaml.ScalarNode) -> object:
    """Unlike PyYAML, Kubernetes reads ``1e+06`` as a number, and ``1:30`` as a string."""
    kind = node.tag.removeprefix(_TAG)
    with suppress(ValueError, LookupError):
        if kind == "float" or (not node.style and _EXPONENT.fullmatch(node.value)):
            return convert_numbers(float(node.value))
        if kind in ("int", "bool", "null") and ":" not in node.value:
            return SafeConstructor().construct_object(node)
    return node.value


def _make_error(node: yaml.Node, text: str) -> InputError:
    return InputError(f"line {node.start_mark.line + 1}: {text}.")
