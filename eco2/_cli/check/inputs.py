"""Reads the files and folders that the user names, and checks each topology in them."""

import os
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from eco2._cli.check.definitions import Load, check_load
from eco2._cli.check.deployments import join_deployments
from eco2._cli.check.folders import is_excluded, list_files, list_load_folder
from eco2._cli.check.kustomize import FILE_NAMES, Build, Kustomization, Loader, find_kustomization
from eco2._cli.check.loads import list_loads
from eco2._cli.check.manifests import Manifest, check_manifests
from eco2._cli.check.reader import Reader
from eco2._cli.check.results import NO_TOPOLOGY, STANDARD_INPUT, Failure, Place, Results, report_unread
from eco2._routing.causes import Cause
from eco2._routing.files import InputError, Position
from eco2._routing.objects import Declared, Problem, format_names
from eco2._routing.series import Series
from policies.topology.specs import REFERENCE

_UNLISTED = "the file is unused. The kustomization in its folder does not list it"
_BROKER_FOLDER = re.compile(r"^conf\.d|def|rabbit")
"""Other folders, such as init.d, may also have the JSON of other programs."""
_PATCH_DEPTH = 3
"""How many folders above a named file are searched for a kustomization that lists it as a patch."""


def check_inputs(paths: Sequence[str], excluded: Sequence[str], series: Series | None) -> Results:
    """An unreadable file does not stop the check of the others."""
    names = list(dict.fromkeys(STANDARD_INPUT if path == "-" else path for path in paths))
    run = _Run(excluded, series)
    run.read(names)
    run.check()
    if not run.results.vhosts and not run.results.errors:
        expected = "Pass RabbitMQ's definitions as JSON, or the topology operator's objects"
        run.results.errors.append(Failure("", f"{format_names(names)}: {NO_TOPOLOGY}. {expected}."))
    return run.results


class _Run:
    def __init__(self, excluded: Sequence[str], series: Series | None) -> None:
        self.results = Results()
        self._excluded = excluded
        self._series = series
        self._reader = Reader(self.results)
        self._loader = Loader(self._reader)
        self._kustomized: set[str] = set()
        """The folders that have a kustomization, or a file that one lists."""
        self._named: set[str] = set()
        self._used: set[str] = set()
        """The files that contribute to a topology. All sets have absolute paths."""

    def read(self, names: Sequence[str]) -> None:
        folders = list(filter(os.path.isdir, names))
        for name in names:
            if is_excluded(name, self._excluded):
                self.results.skipped[name] = "excluded"
            elif name not in folders:
                self._named.add(os.path.abspath(name))
                # A named patch stands for its kustomization.
                patched = [self._reader.read(source.name) for source in self._find_patched(name)]
                self._reader.read(name, is_named=not patched)
        for folder in folders:
            for name in list_files(folder, self._excluded, self.results):
                self._reader.read(name)
        whole = {file.name for file in self._reader.files.values() for part in file.parts if part.name == file.name}
        for folder in sorted(set(map(os.path.dirname, whole - {STANDARD_INPUT}))):
            self._read_load_folder(folder)

    def _find_patched(self, name: str) -> Iterator[Kustomization]:
        folders = (os.path.join(os.path.dirname(name), *[os.pardir] * up) for up in range(_PATCH_DEPTH))
        sources = map(self._loader.load, filter(None, map(find_kustomization, folders)))
        return (source for source in sources if source and os.path.abspath(name) in source.patch_files)

    def _read_load_folder(self, folder: str) -> None:
        """The broker loads every entry of the folder, whatever its name, and skips only empty files."""
        for name in list_load_folder(folder):
            is_file = os.path.isfile(name)
            if is_excluded(name, self._excluded) or (is_file and not os.path.getsize(name)):
                continue
            if is_file and name.lower().endswith(".json"):
                self._reader.read(name, is_named=bool(_BROKER_FOLDER.search(Path(folder).absolute().name)))
            elif not is_file or not self._reader.read(name).parts:
                text = "it is not JSON, so a broker that loads this folder does not start"
                self._advise(Cause.LOAD_FOLDER, name, text, "it is not copied to the broker")

    def _advise(self, cause: Cause, file: str, text: str, doubt: str) -> None:
        subject = Declared(origin=Place(Position(file, 1), os.path.basename(file)))
        self.results.problems.append(Problem(cause, subject, text, doubt, target=file, scope=file))

    def check(self) -> None:
        builds = dict(self._build_kustomizations())
        files = self._reader.files
        incomplete = {os.path.dirname(path) for path in self._reader.failed}
        external: dict[str, set[str]] = defaultdict(set)
        for manifests in self._join_manifests(builds, incomplete):
            check_manifests(self.results, manifests, self._series)
            names = {name for item in manifests for name in item.names}
            for name in {name for item in manifests for name in (item.position.file, item.source) if name}:
                external[os.path.dirname(os.path.abspath(name))] |= names
        parts = [part for file in files.values() for part in file.parts]
        for load in list_loads(parts, incomplete | self._reader.failed):
            self._check_load(load, external)
        for path, file in files.items():
            if path not in self._used and path not in self._reader.failed:
                reason = "cannot read the format of the queues in" if file.has_other_queues else f"{NO_TOPOLOGY} in"
                self.results.skipped.setdefault(file.name, reason)

    def _build_kustomizations(self) -> Iterator[tuple[str, list[Manifest]]]:
        """A base is checked only as a part of the overlays that use it, because they may complete it."""
        files = self._reader.files
        names = [os.path.normpath(file.name) for path, file in files.items() if os.path.basename(path) in FILE_NAMES]
        builds = {source: Build(self._loader, source) for source in map(self._loader.load, names) if source}
        included = {path for build in builds.values() for path in build.files}
        self._kustomized = {*map(os.path.dirname, included), *(os.path.abspath(source.locate("")) for source in builds)}
        if with_objects := {path for path, file in files.items() if file.manifests}:
            self.results.problems += [fault for fault in self._loader.faults if fault.target in names]
        for source, build in builds.items():
            path = os.path.abspath(source.name)
            if path in included or build.files.isdisjoint(with_objects):
                continue
            self._used |= {path, *build.files}
            if source.entry.fields.get("kind") == "Component" or not build.items:
                reason = "it changes RabbitMQ objects that are not among the files"
                self.results.problems += build.gaps or [report_unread(source.entry.position, "the file", reason)]
                continue
            self.results.problems += build.gaps
            try:
                yield path, list(filter(Manifest.revalidate, build.items))
            except InputError as error:
                self.results.errors.append(Failure(source.name, f"in a patched object, {error}"))

    def _join_manifests(self, builds: dict[str, list[Manifest]], incomplete: set[str]) -> Iterator[list[Manifest]]:
        """Adds the files that no kustomization includes. Beside a kustomization, they may be old patches."""
        listed, unlisted = dict(builds), {}
        for path, file in self._reader.files.items():
            if not file.manifests or path in self._used:
                continue
            self._used.add(path)
            folder = os.path.dirname(path)
            is_partial = not any(item.get_text(f"spec.{REFERENCE}") for item in file.manifests)
            if is_partial and re.search(r"(?i)(?<![a-z])patch", "/".join(Path(file.name).parts[-2:])):
                reason = "it looks like a patch, but no kustomization among the files lists it"
                self.results.problems.append(report_unread(file.manifests[0].position, "the file", reason))
                continue
            if folder in self._kustomized and file.name != STANDARD_INPUT:
                text = "no kustomization lists it, so kustomize does not deploy its objects"
                self._advise(Cause.UNLISTED_FILE, file.name, text, "it is unused, or you apply it separately")
            manifests = [replace(item, is_named=path in self._named) for item in file.manifests]
            if path in self._named or not find_kustomization(folder):
                listed[path] = [replace(item, is_beside_unread=folder in incomplete) for item in manifests]
            else:
                unlisted[path] = [replace(item, doubt=_UNLISTED) for item in manifests]
        for deployments in (listed, unlisted):
            yield from join_deployments(self.results, deployments)

    def _check_load(self, load: Load, external: dict[str, set[str]]) -> None:
        files = list(dict.fromkeys(part.root.position.file for part in load.parts))
        path = os.path.abspath(files[0])
        series = self._series or self._reader.brokers.find_series(path)
        load = replace(load, is_at_boot=self._reader.brokers.loads_at_boot(path))
        try:
            if not check_load(self.results, load, series, external[os.path.dirname(path)]) and len(load.parts) == 1:
                return
        except InputError as error:
            self.results.errors.append(Failure(format_names(files), str(error)))
        self._used.update(map(os.path.abspath, files))
        if len(load.parts) > 1:
            names = format_names([Path(part.name).name for part in load.parts])
            place = (os.path.dirname(files[0]) or os.curdir) if files[0] == load.parts[0].name else files[0]
            self.results.notes.append(f"checked these in {place} as one topology: {names}.")
