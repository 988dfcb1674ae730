"""Gives each side of a comparison the packages that its own requirements name.

A side uses the project's environment if that has these packages. Otherwise it gets an environment of its own, which
adds to the project's. The project's environment is never changed.
"""

import json
import os
import sys
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from importlib import metadata
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

from packaging.utils import canonicalize_name

from eco2._base.cache import Cache, content_hash
from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import get_cache_root, is_checkout
from eco2._base.processes import CommandError, last_lines, run
from eco2._cli.preview.commits import list_working_files
from eco2._cli.preview.sides import Side, has_changed
from eco2._project import requirements
from eco2._project.requirements_file import Entry, list_entries

_CACHE_KIND = "preview-environments"
_CACHED_ENVIRONMENTS = 3
_PACKAGING_FILES = ("pyproject.toml", "setup.cfg", "setup.py", "requirements.txt")
_LOCK_FILES = ("poetry.lock", "Pipfile.lock", "pdm.lock", "uv.lock")


@dataclass(frozen=True)
class Environments:
    head: Side
    base: Side

    @cached_property
    def fingerprint(self) -> str:
        """Changes whenever a package is installed into the project's environment."""
        records = sorted(record for site in self._sites for record in site.glob("*.dist-info/RECORD"))
        return content_hash(sys.version, *(f"{record} {record.stat().st_mtime_ns}" for record in records))

    def prepare_head(self) -> str:
        """Returns the working tree's interpreter, or "" for the project's own. Raises ``CliError``."""
        if not (missing := self._list_missing(self.head)):
            return ""
        contents = (file for entry in missing if entry.path for file in self._list_sources(entry))
        entries = list_entries(requirements.get_requirements_path(self.head.project))
        key = content_hash(self.fingerprint, *(f"{entry.text} {entry.path}" for entry in entries), *contents)
        cache = Cache(get_cache_root())
        try:
            folder = cache.ensure(_CACHE_KIND, key, lambda folder: self._install(self.head, missing, folder))
        except CliError as error:
            return self._fall_back(missing, error)
        cache.prune_entries(_CACHE_KIND, [key], _CACHED_ENVIRONMENTS)
        return str(folder / "bin" / "python")

    def prepare_base(self, folder: Path) -> str:
        """Returns the base's interpreter, which is in ``folder``, or "" for the project's own. Raises ``CliError``."""
        own, shared = (requirements.get_virtualenv_path(side.project) for side in (self.base, self.head))
        if own and shared and shared.is_dir() and not own.exists():
            own.parent.mkdir(parents=True, exist_ok=True)
            own.symlink_to(shared)
        if not (missing := self._list_missing(self.base)):
            return ""
        try:
            self._install(self.base, missing, folder)
        except CliError as error:
            return self._fall_back(missing, error)
        return str(folder / "bin" / "python")

    def _fall_back(self, missing: list[Entry], error: CliError) -> str:
        """Chooses the project's environment if both sides lack the same packages. The program may not import them."""
        shared = {entry.text for entry in self._list_entries(self.base)}
        shared &= {entry.text for entry in self._list_entries(self.head)}
        if any(entry.path or entry.name in self._distributions or entry.text not in shared for entry in missing):
            raise error
        say(f"warning: {error}\nContinuing with the project's environment.")
        return ""

    def list_doubts(self) -> Iterator[str]:
        """Yields the changes of dependencies for which both sides may have run the same version."""
        if not (entries := self._list_entries(self.head)):
            # Pulumi runs `uv sync` for each side.
            for name in () if requirements.get_toolchain(self.head.project) == "uv" else _LOCK_FILES:
                if has_changed(_find_upwards(self.base, name), _find_upwards(self.head, name)):
                    yield f"{name} has changed, but both sides may have run the same installed packages"
        else:
            reinstalled = {entry.name for side in (self.base, self.head) for entry in self._list_missing(side)}
            before = {entry.name: entry.text for entry in self._list_entries(self.base)}
            for entry in entries:
                old = before.get(entry.name, entry.text)
                if entry.name and entry.name not in reinstalled and old != entry.text and "==" not in old:
                    yield f"the requirement of {entry.name} has changed, but both sides ran the same version"

    def may_differ_in(self, package: str) -> bool:
        """Returns whether a side needs another copy of this package than the project's environment has."""
        missing = (entry for side in (self.base, self.head) for entry in self._list_missing(side))
        return any(package in canonicalize_name(entry.text) for entry in missing)

    @cached_property
    def _sites(self) -> list[Path]:
        if virtualenv := requirements.get_virtualenv_path(self.head.project):
            return requirements.list_site_folders(virtualenv)
        return [Path(folder) for folder in sys.path if folder.endswith(("site-packages", "dist-packages"))]

    def _list_entries(self, side: Side) -> list[Entry]:
        """Returns nothing if Pulumi installs the requirements, as it does for a missing environment and with uv."""
        uses_pip = requirements.get_toolchain(side.project) == "pip"
        return list_entries(requirements.get_requirements_path(side.project)) if uses_pip and self._sites else []

    def _list_missing(self, side: Side) -> list[Entry]:
        return [entry for entry in self._list_entries(side) if not self._is_installed(entry, side)]

    def _is_installed(self, entry: Entry, side: Side) -> bool:
        if entry.path:
            return self._has_local_package(entry, entry.path, side)
        found = self._distributions.get(entry.name)
        if entry.is_constraint and not found:
            return True
        if entry.url:
            return entry.url.removeprefix("git+") in map(_read_url, self._distributions.values())
        return found is not None and entry.specifier.contains(found.version, prereleases=True)

    def _has_local_package(self, entry: Entry, path: Path, side: Side) -> bool:
        old, new = (self._translate(path, side, other) for other in (self.base, self.head))
        if not old.exists():
            # Git ignores the package, or it is outside the repository.
            old = new
            path = new if side is self.base else path
        if path.suffix == ".whl":
            name = canonicalize_name(path.name.partition("-")[0])
            return name in self._distributions and _has_same_files(path, self._distributions[name])
        if not entry.is_editable:
            return False
        # The program's process imports an editable package from its own side, but with the installed dependencies.
        return is_checkout(path) or (
            new.resolve() in self._editable_folders
            and not any(has_changed(old / name, new / name) for name in _PACKAGING_FILES)
        )

    @staticmethod
    def _translate(path: Path, source: Side, target: Side) -> Path:
        return (target.root / os.path.relpath(path, source.root)).resolve()

    @cached_property
    def _distributions(self) -> dict[str, metadata.Distribution]:
        folders = (folder for site in reversed(self._sites) for folder in site.glob("*.dist-info"))
        return {
            canonicalize_name(folder.name.partition("-")[0]): metadata.Distribution.at(folder) for folder in folders
        }

    @cached_property
    def _editable_folders(self) -> set[Path]:
        sources = map(_read_source, self._distributions.values())
        urls = (source["url"] for source in sources if source.get("dir_info", {}).get("editable"))
        return {Path(unquote(urlsplit(url).path)).resolve() for url in urls}

    def _list_sources(self, entry: Entry) -> list[Path]:
        path = entry.path or Path()
        if not path.is_dir():
            return [path] if path.is_file() else []
        if entry.is_editable:
            return [path / name for name in _PACKAGING_FILES if (path / name).is_file()]
        return list_working_files(path) if path.is_relative_to(self.head.root) else [path]

    def _install(self, side: Side, missing: list[Entry], folder: Path) -> None:
        file = requirements.get_requirements_path(side.project)
        label = "the working tree" if side is self.head else "the base"
        say(f"installing the requirements of {label}, one time ...")
        virtualenv = requirements.get_virtualenv_path(self.head.project)
        try:
            run(
                [virtualenv / "bin" / "python" if virtualenv else sys.executable, "-m", "venv", "--without-pip", folder]
            )
            [site] = requirements.list_site_folders(folder)
            # Python reads these files in alphabetical order, so the side's own packages come first.
            lines = (f"import site; site.addsitedir({str(shared)!r})\n" for shared in self._sites)
            (site / "zz-project.pth").write_text("".join(lines), "utf-8")
            requirements.run_installer(folder, file.parent, "--requirement", file.name)
            # pip skips a wheel whose version is already installed, even if its content differs.
            if wheels := [entry.path for entry in missing if entry.path and entry.path.suffix == ".whl"]:
                requirements.run_installer(folder, file.parent, "--force-reinstall", "--no-deps", *wheels)
        except CommandError as error:
            raise CliError(f"the requirements of {label} cannot be installed:\n{last_lines(error.errors)}") from None


def _read_source(distribution: metadata.Distribution) -> dict[str, Any]:
    return dict(json.loads(distribution.read_text("direct_url.json") or "{}"))


def _read_url(distribution: metadata.Distribution) -> str:
    """Returns the URL from which a package was installed, with its Git revision, or ""."""
    source = _read_source(distribution)
    revision = source.get("vcs_info", {}).get("requested_revision", "")
    return f"{source.get('url', '')}@{revision}".removesuffix("@")


def _has_same_files(wheel: Path, installed: metadata.Distribution) -> bool:
    """Compares the checksums in the two RECORD files."""
    try:
        with zipfile.ZipFile(wheel) as archive:
            record = next(name for name in archive.namelist() if name.endswith(".dist-info/RECORD"))
            lines = archive.read(record).decode().splitlines()
    except (OSError, zipfile.BadZipFile, StopIteration):
        return False
    wanted = {line for line in lines if "sha256=" in line and not line.partition("/")[0].endswith(".data")}
    return wanted <= set((installed.read_text("RECORD") or "").splitlines())


def _find_upwards(side: Side, name: str) -> Path:
    folders = (folder for folder in (side.project, *side.project.parents) if folder.is_relative_to(side.root))
    return next((folder / name for folder in folders if (folder / name).is_file()), side.project / name)
