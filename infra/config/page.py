"""Generates docs/reference/settings.md from Pulumi.yaml. Run it with ``make settings``."""

import json
import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs" / "reference" / "settings.md"

HEAD = """# Settings

`eco2 setup` sets the required settings, and those that depend on your cluster. To change one, add the prefix `eco2:` to
its name, and update the stack. Use `--path` for one field of an object, and `--secret` for a secret:

```console
$ pulumi config set eco2:apiReplicas 2
$ pulumi config set --path eco2:workerResources.memoryLimit 6Gi
$ pulumi config set --secret eco2:modelApiKey
$ pulumi up
```

The most common settings are: {common}.

A setting whose name ends in `Cidrs` takes comma-separated CIDR ranges. Sizes are Kubernetes quantities, such as `1Gi`.
`Pulumi.dev.yaml` and `Pulumi.prod.yaml` override some of the defaults below.

`make settings` generates this page from [`Pulumi.yaml`](../../Pulumi.yaml).
"""
SIZES_HEAD = """
## CPU and memory

Each object such as `apiResources` has the fields `cpuRequest`, `cpuLimit`, `memoryRequest` and `memoryLimit`. If its
default is `{}`, an omitted field falls back to these settings:

| Settings | CPU request | CPU limit | Memory request | Memory limit |
|---|---|---|---|---|
"""
COMMON = (
    "appImage",
    "model",
    "modelImage",
    "modelApiKey",
    "storageClass",
    "workerReplicas",
    "rabbitmqReplicas",
    "highAvailability",
    "backupUrl",
    "apiServiceType",
    "authIssuer",
    "alertSlackUrl",
)
_GROUP = re.compile(r"(?m)^\n  # (.+)\n((?:  .*\n)+)")
"""Matches a comment that follows a blank line, and the settings up to the next blank line."""
_KEY = re.compile(r"(?m)^  (\w+):$")
_MANUAL_PAGE = re.compile(r"docs/([\w/-]+\.md)(#[\w-]+)?")
_SIZES = ("CpuRequest", "CpuLimit", "MemoryRequest", "MemoryLimit")


def page(project: str) -> str:
    """Returns the Markdown page for the text of a Pulumi.yaml."""
    declared = yaml.safe_load(project)["config"]
    groups = [(title, _KEY.findall(keys)) for title, keys in _GROUP.findall(project)]
    tables = "".join(_format_settings_table(title, names, declared) for title, names in groups)
    return HEAD.format(common=_format_names(COMMON)) + tables + _format_sizes_table(declared)


def _format_names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def _format_settings_table(title: str, names: Iterable[str], declared: Mapping[str, Any]) -> str:
    head = f"\n## {title[0].upper()}{title[1:]}\n\n| Setting | Default | Description |\n|---|---|---|\n"
    return head + "".join(row(name, declared[name]) for name in names if not name.endswith(_SIZES))


def _format_sizes_table(declared: Mapping[str, Any]) -> str:
    """Gives each component's four settings for CPU and memory one row."""
    components = [name.removesuffix("CpuRequest") for name in declared if name.endswith("CpuRequest")]
    table = SIZES_HEAD
    for component in components:
        names = [component + size for size in _SIZES]
        defaults = " | ".join(default(declared[name]) for name in names)
        table += f"| {_format_names(names)} | {defaults} |\n"
    return table


def row(name: str, key: Mapping[str, Any]) -> str:
    description = _MANUAL_PAGE.sub(r"[\1](../\1\2)", key["description"])
    return f"| `{name}` | {default(key)} | {description} |\n"


def default(key: Mapping[str, Any]) -> str:
    if "default" not in key:
        return "required secret" if key.get("secret") else "required"
    value = key["default"]
    return f"`{value if isinstance(value, str) else json.dumps(value)}`" if value != "" else "empty"


if __name__ == "__main__":
    PAGE.write_text(page((ROOT / "Pulumi.yaml").read_text()))
