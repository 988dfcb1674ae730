"""Tests that the names in the last release's manual still exist, unless the changelog has an upgrade step for them."""

import re
from importlib.util import find_spec
from pathlib import Path
from pkgutil import resolve_name

import pytest

from tests.common.clients import ROOT
from tests.common.releases import LAST_RELEASE, read_upgrade_steps

pytestmark = pytest.mark.older_release

IMPORT = re.compile(r"(?m)^[ +]*from ((?:app|eco2|infra|policies)[\w.]*) import ([\w, ]+)$")
MODULE_COMMAND = re.compile(r"python3? -m ((?:app|eco2|infra|policies)[\w.]*\w)")
READERS_OWN = ("app.demo", "app.publish", "app.steps.brightness", "app.tasks:add", "app.tasks:charge")
READERS_OWN += ("app.tasks:report", "app.tasks:total")
"""These belong to an example, or the manual tells the reader to write them."""
LOWER_LEVEL = re.compile(r"(?m)^\| `(\w+)` \| `([\w.]+)` \|")
REFERENCE_ROW = re.compile(r"\| `(?!make ).*?(?= \| )|- `(?:--|\[|[A-Z])[^`]*(?=`: )|Shared options: .*")
"""Matches the names in a table's row, or in a command's list of arguments."""
REFERENCE_PAGES = ("commands.md", "components/*.md", "metrics.md", "settings.md")
"""Other tests compare these pages with the code."""


def read_manual(root: Path) -> str:
    pages = (root / "README.md", root / "policies" / "README.md", *root.glob("docs/**/*.md"))
    return "\n".join(page.read_text() for page in pages)


def list_imports(root: Path) -> set[str]:
    """Returns ``module:name`` for each import in the manual, and for each lower-level component and its arguments."""
    names = {f"{module}:{name}" for module, names in IMPORT.findall(read_manual(root)) for name in names.split(", ")}
    for name, module in LOWER_LEVEL.findall((root / "docs" / "reference" / "components.md").read_text()):
        names |= {f"eco2.infra.library.{module}:{name}{suffix}" for suffix in ("", "Args")}
    return {name for name in names if not name.startswith(READERS_OWN)}


def list_reference_entries(root: Path) -> set[tuple[str, str]]:
    """Returns each command, option, argument, metric and setting, with the name of its class or command."""
    entries: set[tuple[str, str]] = set()
    for page in (page for pattern in REFERENCE_PAGES for page in root.glob(f"docs/reference/{pattern}")):
        owner = page.stem
        for line in page.read_text().splitlines():
            if heading := re.match(r"#+ `?(eco2 [a-z -]+|(?<=`)[\w.]+)", line):
                owner = heading[1]
                entries.add((page.stem, owner))
                # A subcommand also has the options that are listed with its parent.
                entries |= {(owner, name) for parent, name in entries if parent == owner.rpartition(" ")[0]}
            elif row := REFERENCE_ROW.match(line):
                entries |= {(owner, name) for name in re.findall(r"`([\w.-]+)", row[0])}
    targets = re.findall(r"(?m)^([a-z-]+):.*## ", (root / "Makefile").read_text())
    return entries | {("Makefile", f"make {target}") for target in targets if target != "help"}


def test_documented_imports_resolve() -> None:
    names = list_imports(LAST_RELEASE.root)
    assert {"eco2:CeleryApp", "eco2.infra.library.rabbitmq.users:UserArgs"} <= names
    for name in names:
        resolve_name(name)


def test_documented_modules_exist() -> None:
    modules = set(MODULE_COMMAND.findall(read_manual(LAST_RELEASE.root))).difference(READERS_OWN)
    assert {"app.erasure", "eco2.infra.restore"} <= modules
    assert [module for module in modules if not find_spec(module)] == []


def test_reference_entry_is_removed_only_with_an_upgrade_step() -> None:
    released = list_reference_entries(LAST_RELEASE.root)
    assert {("eco2 deploy", "--stack"), ("Worker", "queues"), ("settings", "appImage")} <= released
    removed = released - list_reference_entries(ROOT)
    # The step for a command or a class also covers its options or arguments.
    names = {name for _, name in removed}
    unannounced = [(owner, name) for owner, name in removed if owner not in names and name not in read_upgrade_steps()]
    assert sorted(unannounced) == []
