"""Finds a project's policy packs, and builds Pulumi's options for them."""

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from eco2._base.errors import CliError
from eco2._base.paths import get_cache_root
from eco2._base.text import read_unicode

_REGISTRIES = "limit-image-registries"


def find_packs(project: Path, stack: str) -> dict[Path, Path]:
    """Return each pack's folder, with the path of its configuration for this stack, which may be missing."""
    files = sorted(project.glob("policies/**/PulumiPolicy.yaml"))
    return {file.parent: file.with_name(f"{stack.rpartition('/')[2]}.json") for file in files}


def read_configuration(file: Path) -> dict[str, Any]:
    """Return the rules in a pack's configuration, which may be missing or empty. Raises ``CliError``."""
    text, _ = read_unicode(file)
    try:
        rules = json.loads(text) if text.strip() else {}
    except json.JSONDecodeError as error:
        raise CliError(
            f"{file}:{error.lineno}: invalid JSON: {error.msg}. JSON allows no comments or trailing commas"
        ) from None
    if not isinstance(rules, dict):
        raise CliError(f"{file} must be a JSON object with the names of rules as its keys")
    return rules


def write_configuration(file: Path, rules: Mapping[str, Any]) -> None:
    """Write a pack's configuration, with one rule on each line."""
    rows = (f"  {json.dumps(rule)}: {json.dumps(chosen, ensure_ascii=False)}" for rule, chosen in rules.items())
    file.write_text("{\n" + ",\n".join(rows) + "\n}\n", "utf-8")


def format_options(packs: Mapping[Path, Path]) -> list[str]:
    """Return Pulumi's options for the packs. Raises ``CliError`` for an invalid configuration."""
    options = []
    for folder, file in packs.items():
        options += [f"--policy-pack={folder}", f"--policy-pack-config={_ensure_readable_file(file)}"]
    return options


def _ensure_readable_file(file: Path) -> Path:
    """Return the file, or a cached copy if it has a byte order mark, which Pulumi rejects."""
    if not file.is_file():
        # Pulumi needs one file for each pack. An empty file keeps the pack's defaults.
        return Path(os.devnull)
    text = json.dumps(read_configuration(file))
    if json.detect_encoding(file.read_bytes()) == "utf-8":
        return file

    # Setup reads policy files too, and must not need the cache's lock, which Windows lacks.
    from eco2._base.cache import Cache, content_hash

    def write_copy(folder: Path) -> None:
        (folder / file.name).write_text(text, "utf-8")

    return Cache(get_cache_root()).ensure("policy-files", content_hash(file.name, text), write_copy) / file.name


def allow_repository(packs: Mapping[Path, Path], pattern: str, scratch: Path) -> dict[Path, Path]:
    """Return the packs, with a copy of the configuration of Eco²'s pack that also allows these images."""
    if not (folder := next((folder for folder in packs if folder.name == "policies"), None)):
        return dict(packs)
    rules = read_configuration(packs[folder])
    try:
        rule = rules.get(_REGISTRIES, {})
        rule = rule if isinstance(rule, dict) else {"enforcementLevel": rule}
        rules[_REGISTRIES] = rule | {"own": [*rule.get("own", ()), pattern]}
    except TypeError as error:
        raise CliError(f"{packs[folder]} is not a valid policy configuration: {error}") from None
    copy = scratch / packs[folder].name
    copy.write_text(json.dumps(rules), "utf-8")
    return {**packs, folder: copy}
