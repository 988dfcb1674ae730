"""Tests that the components, commands and other names in the last release's manual still exist."""

import ast
import functools
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import griffe
import pytest

from tests.common.clients import ROOT
from tests.common.releases import LAST_RELEASE, POSTGRES_FORMATS, Release, read_upgrade_steps

pytestmark = pytest.mark.older_release

PROGRAMS = ("stacks/*.py", "examples/*/stacks/*.py", "policies/__main__.py")
"""The files that users have copies of. Everything that they import from our packages must stay compatible too."""
PACKAGES = ("app", "infra", "policies")
ALLOWED = (
    # Versions and sizes may change. infra/test_upgrades.py checks the values that stored data depends on.
    griffe.BreakageKind.ATTRIBUTE_CHANGED_VALUE,
    griffe.BreakageKind.PARAMETER_CHANGED_DEFAULT,
    # griffe also reports this for a base class that has moved. Inherited members are still compared.
    griffe.BreakageKind.CLASS_REMOVED_BASE,
)

OPTIONS = r'add_(?:argument|parser)\((?:\s|#.*)*"([\w-]+)"'
NAME_PATTERNS = {
    "make target": ("Makefile", r"(?m)^([a-z-]+):(?!=)"),
    "variable of compose.yaml": ("compose.yaml", r"\$\{([A-Z_]+)"),
    "metric": ("app/**/*.py", r'\b(?:Counter|Gauge|Histogram)\(\s*"(\w+)"'),
    **{
        f"argument of {command}": (files, OPTIONS)
        for command, files in {
            "app.authz": "app/authz/*.py",
            "app.character.catalogue": "app/character/catalogue/*.py",
            "app.deadletters": "app/deadletters/*.py",
            "app.events": "app/events/*.py",
            "eco2": "infra/**/*.py eco2/**/*.py",
        }.items()
    },
}
"""The files in which each kind of name is defined, and the pattern that finds it."""


class Unpacked(griffe.Extension):
    """Adds the constants of a line such as ``A, B = 1, 2``, which griffe leaves out."""

    def on_module_members(self, *, node: Any, mod: griffe.Module, **_: Any) -> None:
        for line in node.body:
            if isinstance(line, ast.Assign) and isinstance(line.targets[0], ast.Tuple):
                for name in map(ast.unparse, line.targets[0].elts):
                    mod.set_member(name, griffe.Attribute(name))


@functools.cache
def modules(root: Path) -> griffe.ModulesCollection:
    extensions = griffe.load_extensions(Unpacked)
    loader = griffe.GriffeLoader(search_paths=[root], extensions=extensions, allow_inspection=False)
    for package in (*PACKAGES, "eco2"):
        loader.load(package, try_relative_path=False)
    return loader.modules_collection


def used_by_programs(root: Path) -> set[str]:
    """Returns the qualified names that programs import, or read from an imported module."""
    used = set()
    for file in (file for pattern in PROGRAMS for file in root.glob(pattern)):
        nodes = list(ast.walk(ast.parse(file.read_text())))
        imported = {
            alias.asname or alias.name: f"{node.module}.{alias.name}".removeprefix("eco2.")
            for node in nodes
            if isinstance(node, ast.ImportFrom) and str(node.module).removeprefix("eco2.").partition(".")[0] in PACKAGES
            for alias in node.names
        }
        of_modules = {own: name for own, name in imported.items() if modules(root)[name].is_module}
        used |= {name for own, name in imported.items() if own not in of_modules} | {
            f"{of_modules[node.value.id]}.{node.attr}"
            for node in nodes
            if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id in of_modules
        }
    return used


def is_below(name: str, other: str) -> bool:
    return f"{name}.".startswith(f"{other}.")


def breakages(root: Path) -> list[str]:
    """Returns the changes in ``root`` to what ``eco2`` exports, and to what the last release's programs use."""
    released = modules(LAST_RELEASE.root)
    exported = {member.final_target.path for member in released["infra.exports"].members.values() if member.is_alias}
    promised = exported | used_by_programs(LAST_RELEASE.root)
    return sorted(
        f"{breakage.obj.path}: {breakage.kind.value} {breakage.old_value or breakage.new_value}"
        for package in PACKAGES
        for breakage in griffe.find_breaking_changes(released[package], modules(root)[package])
        if breakage.kind not in ALLOWED
        if any(is_below(breakage.obj.path, name) or is_below(name, breakage.obj.path) for name in promised)
    )


COMMAND_LINES = """
import argparse
from lab.__main__ import parser

def show(parser, words):
    for action in parser._actions:
        for option in action.option_strings:
            print(words, option)
        for choice in action.choices or ():
            if isinstance(action, argparse._SubParsersAction):
                show(action.choices[choice], f"{words} {choice}")
            else:
                print(words, f"{action.dest}={choice}")

show(parser(), "eco2")
"""


def command_lines(root: Path) -> set[str]:
    """Returns the commands and options. Runs a subprocess, so that a release's parser imports its own modules."""
    return set(subprocess.check_output([sys.executable, "-c", COMMAND_LINES], cwd=root, text=True).splitlines())


@functools.cache
def names(root: Path) -> set[str]:
    """Returns the public names that users type or that their dashboards query."""
    return command_lines(root) | {
        f"{kind}: {name}"
        for kind, (files, pattern) in NAME_PATTERNS.items()
        for glob in files.split()
        for file in root.glob(glob)
        for name in re.findall(pattern, file.read_text())
    }


def test_released_names_and_signatures_still_exist() -> None:
    assert breakages(ROOT) == []


def test_command_option_variable_or_metric_is_removed_only_with_an_upgrade_step() -> None:
    removed = names(LAST_RELEASE.root) - names(ROOT)
    assert [name for name in removed if name.split()[-1] not in read_upgrade_steps()] == []


def test_every_released_database_schema_has_a_commit_that_writes_it() -> None:
    def schema(release: Release) -> int:
        return len(list(release.root.glob("app/*/migrations/versions/m[0-9]*.py")))

    found = {number: schema(release) for number, release in POSTGRES_FORMATS.items()}
    assert found == {number: number for number in range(1, schema(LAST_RELEASE) + 1)}


@pytest.mark.parametrize("former", ["app.character.migrate", "infra.manifests", "infra.restore"])
def test_moved_module_runs_as_command(former: str) -> None:
    result = subprocess.run(
        [sys.executable, "-m", former, "--help"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    assert result.stdout.startswith(f"usage: python -m {former} ")
    assert not result.stderr


def test_every_pattern_finds_names() -> None:
    assert NAME_PATTERNS.keys() <= {name.partition(":")[0] for name in names(ROOT)}


def test_breaking_change_is_detected(tmp_path: Path) -> None:
    root = Path(shutil.copytree(LAST_RELEASE.root, tmp_path / "changed"))
    for file, before, after in (
        ("infra/library/kubernetes/resources.py", "    memory_limit: ", "    gpus: int\n    memory_limit: "),
        ("infra/library/engine/checks.py", "def at_least(least", "def at_least(minimum"),
        ("eco2/_cli/commands/chaos.py", '"--rate"', '"--speed"'),
        ("Makefile", "\nchaos:", "\nfaults:"),
    ):
        (root / file).write_text((root / file).read_text().replace(before, after))
    found = {breakage.partition(":")[0] for breakage in breakages(root)}
    assert found == {"infra.library.kubernetes.resources.Resources.__init__"}
    assert names(LAST_RELEASE.root) - names(root) >= {"eco2 chaos --rate", "make target: chaos"}


def test_shallow_clone_error_suggests_unshallow(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CI", raising=False)
    with pytest.raises(pytest.skip.Exception, match="git fetch --unshallow"):
        _ = Release("1" * 40).root
    monkeypatch.setenv("CI", "true")
    with pytest.raises(pytest.fail.Exception, match="git fetch --unshallow"):
        _ = Release("1" * 40).root
