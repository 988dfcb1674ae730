"""Parses a text as JSON or as YAML, into values with their lines. Only YAML needs a package."""

import re
from importlib.util import find_spec
from pathlib import Path

from eco2._cli.check.documents import Documents
from eco2._routing.files import InputError
from eco2._routing.json_file import parse_json

_JSON_START = re.compile(r'\s*(\[|/[/*]|\{\s*["}/]|\Z)')
"""Empty input counts as JSON, where it is an error: the command before the pipe has probably failed."""


def is_json(name: str, text: str) -> bool:
    suffix = Path(name).suffix.lower()
    return suffix == ".json" or (suffix not in (".yaml", ".yml") and bool(_JSON_START.match(text)))


def load_json(text: str, file: str) -> Documents:
    root = parse_json(text, file)
    return Documents([root.fields], dict(root.positions))


def load_yaml(text: str, file: str) -> Documents:
    if not find_spec("yaml"):
        raise InputError("the file is not JSON, and YAML needs PyYAML. Run: python3 -m pip install pyyaml")
    from eco2._cli.check.yaml_file import parse_yaml

    return parse_yaml(text, file)
