"""Writes the output directory, with one file per object, and removes files that are no longer rendered."""

import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

from eco2._base.errors import CliError
from eco2._base.text import read_text
from eco2._libyaml import SafeDumper

LISTING = ".rendered"
"""This file lists the rendered files, so that the next run knows which ones it may change."""

_FIRST = {"apiVersion", "kind", "metadata"}


class _Dumper(SafeDumper):
    """Writes multi-line strings as blocks, and quotes strings that any YAML version could read as numbers."""


def _represent_string(dumper: _Dumper, value: str) -> yaml.ScalarNode:
    style = "|" if "\n" in value else "'" if re.match(r"[-+.~]?\d", value) else None
    return dumper.represent_scalar("tag:yaml.org,2002:str", value, style=style)


_Dumper.add_representer(str, _represent_string)


def as_yaml(content: Mapping[str, Any]) -> str:
    """Return reproducible YAML, with apiVersion, kind and metadata first and all keys sorted."""
    identity = {key: content[key] for key in content.keys() & _FIRST}
    rest = {key: content[key] for key in content.keys() - _FIRST}
    parts = [yaml.dump(part, Dumper=_Dumper, allow_unicode=True, width=120) for part in (identity, rest) if part]
    return "".join(parts)


def file_name(content: Mapping[str, Any], wave: int) -> str:
    """Return a path such as ``wave-03/deployment.scan.scan-api.yaml``."""
    metadata = content["metadata"]
    parts = [content["kind"].lower(), metadata.get("namespace"), metadata["name"]]
    name = ".".join(re.sub(r"[^a-z0-9.-]", "-", part.lower()) for part in parts if part)
    return f"wave-{wave:02}/{name}.yaml"


def sync_directory(directory: Path, files: Mapping[str, str]) -> None:
    """Update a directory to contain ``files``, which maps relative paths to content.

    A non-empty directory must come from an earlier run. Files that were not rendered are left alone. Raises
    ``CliError`` before changing anything.
    """
    before = _read_listing(directory)
    foreign = sorted(name for name in files.keys() - before if (directory / name).exists())
    if foreign:
        raise CliError(f"{directory}: {', '.join(foreign)} would be overwritten, but was not rendered; move it away")
    directory.mkdir(parents=True, exist_ok=True)
    # List old and new files first, so that an interrupted run leaves no untracked file.
    _write_listing(directory, before | files.keys())
    for name, text in files.items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text(text, "utf-8")
    for name in before - files.keys():
        (directory / name).unlink(missing_ok=True)
    for folder in {(directory / name).parent for name in before - files.keys()} - {directory}:
        if folder.is_dir() and not any(folder.iterdir()):
            folder.rmdir()
    _write_listing(directory, files.keys())


def _read_listing(directory: Path) -> set[str]:
    listing = directory / LISTING
    if not directory.exists():
        return set()
    if not directory.is_dir():
        raise CliError(f"{directory} is not a directory")
    if not listing.is_file():
        if any(directory.iterdir()):
            raise CliError(f"{directory} is not empty and was not made by this command: choose another, or empty it")
        return set()
    names = set(read_text(listing).splitlines()) - {""}
    outside = sorted(name for name in names if Path(name).is_absolute() or ".." in Path(name).parts)
    if outside:
        raise CliError(f"{listing} lists files outside its directory: {', '.join(outside)}")
    return names


def _write_listing(directory: Path, names: Iterable[str]) -> None:
    (directory / LISTING).write_text("".join(f"{name}\n" for name in sorted(names)), "utf-8")
