"""Tests that the names and signatures of every release still exist."""

import ast
import functools
import importlib.util
import re
import runpy
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import griffe
import pytest

from tests.common.clients import ROOT
from tests.common.releases import POSTGRES_FORMATS, RELEASES, Release

pytestmark = pytest.mark.older_release

PROMISED = ("infra", "app.topology", "app._topology")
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
            "infra": "infra/**/*.py eco2/**/*.py",
            "tests.chaos": "tests/chaos/__main__.py eco2/_cli/commands/chaos.py",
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
    for package in (*PACKAGES, "eco2") if (root / "eco2").is_dir() else PACKAGES:
        loader.load(package, try_relative_path=False)
    found = loader.modules_collection
    for former, parts in sorted(moved_modules(root).items()):
        if former.startswith(PACKAGES):
            module = griffe.Module(former.rpartition(".")[2])
            found.set_member(former, module)
            for name, member in (member for part in parts for member in found[part].members.items()):
                module.set_member(name, alias := griffe.Alias(name, member.path))
                alias.public = member.is_public  # As in a real module, imported names are not public.
    return found


def moved_modules(root: Path) -> dict[str, list[str]]:
    """Maps each former module to the modules that now hold its names."""
    tables = {file.parent.name: runpy.run_path(str(file))["MOVED"] for file in root.glob("*/_former_names.py")}
    if "app" in tables.get("app", {}):  # Earlier releases keep the tables of all packages in one file.
        tables = tables["app"]
    return {
        f"{package}.{former}": [
            part if part.startswith(("eco2.", "infra.")) else f"{package}.{part}" for part in parts.split()
        ]
        for package, rows in tables.items()
        for former, parts in rows.items()
    }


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


def is_below(name: str, others: set[str] | tuple[str, ...]) -> bool:
    return any(f"{name}.".startswith(f"{other}.") for other in others)


def is_of_a_class(breakage: griffe.Breakage) -> bool:
    is_removed = breakage.obj.is_class and breakage.kind is griffe.BreakageKind.OBJECT_REMOVED
    return is_removed or (breakage.obj.parent is not None and breakage.obj.parent.is_class)


def breakages(release: Release, root: Path) -> list[str]:
    """Returns the changes in ``root`` that would break code written against the release."""
    used = used_by_programs(release.root)
    # griffe reports a changed signature under its current name.
    used |= {
        f"{part}.{name.rpartition('.')[2]}"
        for name in used
        for part in moved_modules(root).get(name.rpartition(".")[0], ())
    }
    return sorted(
        f"{breakage.obj.path}: {breakage.kind.value} {breakage.old_value or breakage.new_value}"
        for package in PACKAGES
        for breakage in griffe.find_breaking_changes(modules(release.root)[package], modules(root)[package])
        if breakage.kind not in ALLOWED
        if is_below(breakage.obj.path, used)
        or any(is_below(name, (breakage.obj.path,)) for name in used)
        or (is_below(breakage.obj.path, PROMISED) and (release.keeps_functions or is_of_a_class(breakage)))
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


@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_released_names_and_signatures_still_exist(release: Release) -> None:
    assert breakages(release, ROOT) == []


@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_commands_options_variables_and_metrics_keep_their_names(release: Release) -> None:
    assert names(release.root) - names(ROOT) == set()


@pytest.mark.parametrize("release", RELEASES[1:], ids=str)
def test_released_modules_are_importable(release: Release) -> None:
    files = [release.root / "app" / "topology.py", *(release.root / "infra").rglob("[a-z]*.py")]
    names = {".".join(file.relative_to(release.root).with_suffix("").parts) for file in files}
    assert not {name for name in names if "._" not in name and importlib.util.find_spec(name) is None}


def test_import_hooks_serve_only_released_modules() -> None:
    paths = {file.relative_to(release.root) for release in RELEASES for file in release.root.rglob("*.py")}
    released = {".".join(path.with_suffix("").parts).removesuffix(".__init__") for path in paths}
    assert moved_modules(ROOT).keys() - released == set()


def test_every_released_database_schema_has_a_commit_that_writes_it() -> None:
    def schema(release: Release) -> int:
        return len(list(release.root.glob("app/*/migrations/versions/m[0-9]*.py")))

    found = {number: schema(release) for number, release in POSTGRES_FORMATS.items()}
    assert found == {number: number for number in range(1, schema(RELEASES[-1]) + 1)}


def test_moved_module_reexports_same_objects() -> None:
    for former, parts in moved_modules(ROOT).items():
        if former.endswith("migrations.env"):  # Importing it runs a migration.
            continue
        today = {name: value for part in parts for name, value in vars(importlib.import_module(part)).items()}
        module = importlib.import_module(former)
        assert all(getattr(module, name) is today[name] for name in today if not name.startswith("__")), former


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
    release = RELEASES[1]
    root = Path(shutil.copytree(release.root, tmp_path / "changed"))
    for file, before, after in (
        ("app/topology.py", "def work_queues(", "def queues_of_work("),
        ("app/health.py", "def serve(", "def serve(first, "),
        ("infra/aws_settings.py", "ROTATE, SET =", "TURN, SET ="),
        ("infra/resources.py", "    memory_limit: str\n", "    memory_limit: str\n    gpus: int\n"),
        ("infra/config_keys.py", "def at_least(least", "def at_least(minimum"),
        ("lab/__main__.py", '"--take-over"', '"--force"'),
        ("Makefile", "\nchaos:", "\nfaults:"),
    ):
        (root / file).write_text((root / file).read_text().replace(before, after))
    assert {breakage.partition(":")[0] for breakage in breakages(release, root)} == {
        "app.topology.work_queues",
        "app.health.serve",
        "infra.aws_settings.ROTATE",
        "infra.resources.Resources.__init__",
        "infra.config_keys.at_least",
    }
    assert names(release.root) - names(root) == {"eco2 up --take-over", "make target: chaos"}


def test_breaking_change_in_moved_module_is_detected(tmp_path: Path) -> None:
    for package in (*PACKAGES, "eco2"):
        shutil.copytree(ROOT / package, tmp_path / package, ignore=shutil.ignore_patterns("__pycache__"))
    for file, before, after in (
        ("app/runtime/health.py", "def serve(", "def serve(first, "),
        ("infra/_former_names.py", " placement probes", " placement"),
        ("infra/library/checks.py", "def at_least(least", "def at_least(minimum"),
        ("infra/library/kubernetes/workload.py", "    surge: int\n", "    surge: int\n    pause: int\n"),
        ("infra/library/kubernetes/workload.py", "NEVER_TWO =", "RECREATE ="),
    ):
        (tmp_path / file).write_text((tmp_path / file).read_text().replace(before, after))
    assert {breakage.partition(":")[0] for breakage in breakages(RELEASES[1], tmp_path)} == {
        "app.runtime.health.serve",
        "infra.probes",
        "infra.library.checks.at_least",
        "infra.library.kubernetes.workload.Rollout.__init__",
        "infra.app_service.NEVER_TWO",
    }


def test_shallow_clone_error_suggests_unshallow(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CI", raising=False)
    with pytest.raises(pytest.skip.Exception, match="git fetch --unshallow"):
        _ = Release("1" * 40).root
    monkeypatch.setenv("CI", "true")
    with pytest.raises(pytest.fail.Exception, match="git fetch --unshallow"):
        _ = Release("1" * 40).root
