"""Writes docs/reference/settings.md, the table of all settings, from Pulumi.yaml: ``make settings``."""

import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs" / "settings.md"

HEAD = """# Settings

`pulumi config set eco2:apiReplicas 2` writes a setting into the stack's file, `Pulumi.<stack>.yaml`.
`pulumi config set --path eco2:workerResources.memoryLimit 6Gi` sets one field of an object.

This page is written from [`Pulumi.yaml`](../Pulumi.yaml) by `make settings`.
"""
_GROUP = re.compile(r"(?m)^\n  # (.+)\n((?:  .*\n)+)")
"""A comment behind an empty line, and the keys up to the next one."""
_KEY = re.compile(r"(?m)^  (\w+):$")


def page(project: str) -> str:
    declared = yaml.safe_load(project)["config"]
    tables = (
        f"\n## {title[0].upper()}{title[1:]}\n\n| key | type | default | what it does |\n|---|---|---|---|\n"
        + "".join(row(key, declared[key]) for key in _KEY.findall(keys))
        for title, keys in _GROUP.findall(project)
    )
    return HEAD + "".join(tables)


def row(name: str, key: Mapping[str, Any]) -> str:
    type_ = "secret" if key.get("secret") else key["type"]
    return f"| `{name}` | {type_} | {default(key)} | {key['description']} |\n"


def default(key: Mapping[str, Any]) -> str:
    if "default" not in key:
        return "must be set"
    value = key["default"]
    return f"`{value if isinstance(value, str) else json.dumps(value)}`" if value != "" else "empty"


if __name__ == "__main__":
    PAGE.write_text(page((ROOT / "Pulumi.yaml").read_text()))
