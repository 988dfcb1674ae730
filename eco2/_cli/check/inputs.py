"""Recognises the format of each file, and passes it to the checks for that format."""

import re
import sys
from collections.abc import Sequence
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path

from eco2._cli.check.manifests import check_manifests, list_manifests
from eco2._cli.check.report import Results, Scope
from eco2._routing.definitions_checks import build_model, find_problems
from eco2._routing.definitions_file import DefinitionsFile, VhostContents, is_definitions
from eco2._routing.files import InputError, read_file, read_stream
from eco2._routing.json_file import Entry, parse_json
from eco2._routing.objects import format_names
from eco2._routing.series import Series
from eco2._routing.unknown_sections import find_unknown_sections

_STANDARD_INPUT = "-"
_JSON_START = re.compile(r'\s*(\[|/[/*]|\{\s*["}/]|\Z)')
"""Empty input counts as JSON, where it is an error: the command before the pipe has probably failed."""
_NO_TOPOLOGY = "no exchange, queue, binding or policy"


def check_inputs(paths: Sequence[str], series: Series | None) -> Results:
    """An unreadable file does not stop the check of the others."""
    results = Results()
    manifests = []
    empty = []
    names = {path: "<stdin>" if path == _STANDARD_INPUT else path for path in paths}
    for path, name in names.items():
        try:
            content = _read(path, name)
            if isinstance(content, DefinitionsFile):
                has_topology = _check_definitions(results, content, series)
            else:
                has_topology = bool(content)
                manifests += content
            if not has_topology:
                empty.append(name)
        except InputError as error:
            results.errors.append(f"{name}: {error}")
    check_manifests(results, manifests, series)
    if not results.vhosts and not results.errors:
        expected = "Pass RabbitMQ's definitions as JSON, or the topology operator's objects"
        results.errors.append(f"{format_names(list(names.values()))}: found {_NO_TOPOLOGY}. {expected}.")
    elif empty:
        results.notes.append(f"found {_NO_TOPOLOGY} in {format_names(empty)}.")
    return results


def _read(path: str, name: str) -> DefinitionsFile | list[Entry]:
    """Returns a definitions file, or the objects of RabbitMQ's operators."""
    text = read_stream(sys.stdin.buffer) if path == _STANDARD_INPUT else read_file(Path(path))
    if _is_json(path, text):
        root = parse_json(text, name)
        return DefinitionsFile(root) if is_definitions(root) else list(list_manifests([root]))
    if not find_spec("yaml"):
        raise InputError("the file is not JSON, and YAML needs PyYAML. Run: python3 -m pip install pyyaml")
    from eco2._cli.check.yaml_file import parse_yaml

    return list(list_manifests(parse_yaml(text, name)))


def _is_json(path: str, text: str) -> bool:
    suffix = Path(path).suffix.lower()
    return suffix == ".json" or (suffix not in (".yaml", ".yml") and bool(_JSON_START.match(text)))


def _check_definitions(results: Results, file: DefinitionsFile, series: Series | None) -> bool:
    """Returns whether the file has a topology."""
    before = len(results.vhosts)
    results.problems += find_unknown_sections(file.root)
    for name in sorted(file.vhost_names) or [file.original_vhost]:
        contents = VhostContents(file, name)
        vhost = build_model(contents, series)
        if vhost.objects:
            results.vhosts.append((name, vhost))
            scope = Scope(file, name)
            results.problems += [replace(problem, scope=scope) for problem in find_problems(contents, vhost)]
    return len(results.vhosts) > before
