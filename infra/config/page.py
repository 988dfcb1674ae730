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

Most stacks need only the [common settings](#common-settings). `eco2 setup` sets the required ones and those that
depend on your cluster; see [Deploy to production](../how-to/production.md).

To change a setting, add the prefix `eco2:` to its name, then update the stack. Pulumi stores the value in
`Pulumi.<stack>.yaml`. Use `--path` to set one field of an object, and `--secret` to be prompted for a secret:

```console
$ pulumi config set eco2:apiReplicas 2
$ pulumi config set --path eco2:workerResources.memoryLimit 6Gi
$ pulumi config set --secret eco2:modelApiKey
$ pulumi up
```

CPU, memory and volume sizes are Kubernetes quantities: `500m` is half a core, and `1Gi` is 2³⁰ bytes. The tables show
the defaults, some of which `Pulumi.dev.yaml` and `Pulumi.prod.yaml` override.

`make settings` generates this page from [`Pulumi.yaml`](../../Pulumi.yaml).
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
_MANUAL_PAGE = re.compile(r"docs/([\w/-]+\.md)")


def page(project: str) -> str:
    """Returns the Markdown page for the text of a Pulumi.yaml."""
    declared = yaml.safe_load(project)["config"]
    groups = [("common settings", COMMON), *((title, _KEY.findall(keys)) for title, keys in _GROUP.findall(project))]
    return HEAD + "".join(_format_settings_table(title, names, declared) for title, names in groups)


def _format_settings_table(title: str, names: Iterable[str], declared: Mapping[str, Any]) -> str:
    head = f"\n## {title[0].upper()}{title[1:]}\n\n| Setting | Type | Default | Description |\n|---|---|---|---|\n"
    return head + "".join(row(name, declared[name]) for name in names)


def row(name: str, key: Mapping[str, Any]) -> str:
    type_ = "secret" if key.get("secret") else key["type"]
    description = _MANUAL_PAGE.sub(r"[\1](../\1)", key["description"])
    return f"| `{name}` | {type_} | {default(key)} | {description} |\n"


def default(key: Mapping[str, Any]) -> str:
    if "default" not in key:
        return "required"
    value = key["default"]
    return f"`{value if isinstance(value, str) else json.dumps(value)}`" if value != "" else "empty"


if __name__ == "__main__":
    PAGE.write_text(page((ROOT / "Pulumi.yaml").read_text()))
