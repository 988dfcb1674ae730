"""Finds the requirements of an app that allow no Celery which ``CeleryApp`` can run."""

import tomllib
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet

from eco2._base.errors import CliError
from eco2._base.text import read_text
from eco2._project.requirements_file import list_entries, ranges_overlap
from eco2._routing.versions import format_version
from infra.library.celery.launcher.eco2_hook import OLDEST_CELERY

_NAME = "celery"
_OLDEST = format_version(OLDEST_CELERY)


def list_unsupported(folder: Path) -> Iterator[str]:
    """Yields a sentence for each such requirement. It skips a file that it cannot read, which the build reports."""
    readers = {
        "requirements*.txt": _read_requirements,
        "requirements/*.txt": _read_requirements,
        "pyproject.toml": _read_project,
        "poetry.lock": _read_lock,
        "uv.lock": _read_lock,
    }
    for pattern, read in readers.items():
        for file in sorted(folder.glob(pattern)):
            with suppress(CliError, OSError, ValueError):
                yield from (
                    f"{file} requires {_NAME}{versions}, with which the workers cannot start. "
                    f"Upgrade to Celery {_OLDEST} or later."
                    for versions in read(file)
                    if not ranges_overlap(versions, SpecifierSet(f">={_OLDEST}"))
                )


def _read_requirements(file: Path) -> list[SpecifierSet]:
    return [entry.specifier for entry in list_entries(file) if entry.name == _NAME]


def _read_project(file: Path) -> list[SpecifierSet]:
    requirements = map(Requirement, _read_toml(file).get("project", {}).get("dependencies", ()))
    return [requirement.specifier for requirement in requirements if requirement.name.lower() == _NAME]


def _read_lock(file: Path) -> list[SpecifierSet]:
    packages = _read_toml(file).get("package", ())
    return [SpecifierSet(f"=={package.get('version')}") for package in packages if package.get("name") == _NAME]


def _read_toml(file: Path) -> dict[str, Any]:
    return tomllib.loads(read_text(file))
