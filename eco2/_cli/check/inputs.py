"""Reads the files and folders that the user names, and checks each topology in them."""

import os
import re
from bisect import bisect
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property
from pathlib import Path

from eco2._cli.check.contents import Contents
from eco2._cli.check.definitions import Load, check_load
from eco2._cli.check.deployments import Deployment, check_deployment, convert_build, join_deployments
from eco2._cli.check.folders import is_excluded, list_files, list_load_folder
from eco2._cli.check.kustomize import FILE_NAMES, Builder, Kustomization, find_kustomization
from eco2._cli.check.loads import list_loads
from eco2._cli.check.reader import Reader
from eco2._cli.check.results import NO_TOPOLOGY, STANDARD_INPUT, Failure, Place, Results, TooMuchInput, report_unread
from eco2._routing.causes import Cause
from eco2._routing.files import InputError, Position
from eco2._routing.objects import Declared, Problem, format_names
from eco2._routing.series import Series
from policies._topology.specs import REFERENCE

_UNLISTED = "the file is unused. The kustomization in its folder does not list it"
_PATCH_DEPTH = 3
"""How many folders above a named file are searched for a kustomization that lists it as a patch."""


def check_inputs(paths: Sequence[str], excluded: Sequence[str], series: Series | None) -> Results:
    """An unreadable file does not stop the check of the others."""
    names = list(dict.fromkeys(STANDARD_INPUT if path == "-" else path for path in paths))
    run = _Run(excluded, series)
    try:
        run.read(names)
        run.check()
    except TooMuchInput as error:
        raise InputError(str(error)) from None
    results = run.results
    if not results.vhosts and not results.errors:
        expected = "Pass RabbitMQ's definitions as JSON, or the topology operator's objects"
        results.errors.append(Failure("", f"{format_names(names)}: {NO_TOPOLOGY}. {expected}."))
    return results


class _Run:
    def __init__(self, excluded: Sequence[str], series: Series | None) -> None:
        self.results = Results()
        self._excluded = excluded
        self._series = series
        self._reader = Reader(self.results)
        self._builder = Builder(self._reader)
        self._patched: list[Kustomization] = []
        """A named patch stands for its kustomization."""
        self._named: set[str] = set()
        self._used: set[str] = set()
        """The files that contribute to a topology. Both sets have absolute paths."""

    def read(self, names: Sequence[str]) -> None:
        folders = list(filter(os.path.isdir, names))
        for name in names:
            if is_excluded(name, self._excluded):
                self.results.skipped[name] = "excluded"
            elif name not in folders:
                self._named.add(os.path.abspath(name))
                patched = list(self._find_patched(name))
                self._patched += patched
                self._reader.read(name, is_named=not patched)
        for folder in folders:
            for name in list_files(folder, self._excluded, self.results):
                self._reader.read(name)
        files = self._reader.files.values()
        for folder in sorted({os.path.dirname(file.name) for file in files if _is_definitions_file(file)}):
            self._read_load_folder(folder)

    def _find_patched(self, name: str) -> Iterator[Kustomization]:
        folders = (os.path.join(os.path.dirname(name), *[os.pardir] * up) for up in range(_PATCH_DEPTH))
        sources = map(self._builder.load, filter(None, map(find_kustomization, folders)))
        return (source for source in sources if source and os.path.abspath(name) in source.patch_files)

    def _read_load_folder(self, folder: str) -> None:
        """The broker loads every entry of the folder, whatever its name, and skips only empty files."""
        for name in list_load_folder(folder):
            is_file = os.path.isfile(name)
            if is_excluded(name, self._excluded) or (is_file and not os.path.getsize(name)):
                continue
            if is_file and name.lower().endswith(".json"):
                self._reader.read(name, is_named=True)
            elif not is_file or not self._reader.read(name).parts:
                subject = Declared(origin=Place(Position(name, 1), os.path.basename(name)))
                text = "it is not JSON, so a broker that loads this folder does not start"
                doubt = "it is not copied to the broker"
                self.results.problems.append(Problem(Cause.LOAD_FOLDER, subject, text, doubt, target=name, scope=name))

    def check(self) -> None:
        builds = self._build_kustomizations()
        files = self._reader.files
        incomplete = {os.path.dirname(path) for path in self._reader.failed}
        deployments = self._join_manifests(builds, incomplete)
        for deployment in deployments:
            check_deployment(self.results, deployment, self._series)
        parts = [part for file in files.values() for part in file.parts]
        for load in list_loads(parts, incomplete | self._reader.failed):
            self._check_load(load, deployments)
        for path, file in files.items():
            if path not in self._used and path not in self._reader.failed:
                reason = "cannot read the format of the queues in" if file.has_other_queues else f"{NO_TOPOLOGY} in"
                self.results.skipped.setdefault(file.name, reason)
        self._name_templates()

    def _build_kustomizations(self) -> list[Deployment]:
        """A base is checked only as a part of the overlays that use it, because they may complete it."""
        sources = dict.fromkeys([*self._patched, *self._load_kustomizations()])
        builds = {source: self._builder.build(source) for source in sources}
        included = {path for build in builds.values() for path in build.files}
        deployments = []
        for source, build in builds.items():
            path = os.path.abspath(source.name)
            has_objects = bool(build.items) or any(self._has_manifests(file) for file in build.files)
            if path in included or not has_objects:
                continue
            self._used |= {path, *build.files}
            if source.is_component or not build.items:
                reason = "it changes RabbitMQ objects that are not among the files"
                self.results.problems += build.gaps or [report_unread(source.entry.position, "the file", reason)]
            else:
                deployments.append(convert_build(self.results, source, build))
        return deployments

    def _has_manifests(self, path: str) -> bool:
        return path in self._reader.files and bool(self._reader.files[path].manifests)

    def _load_kustomizations(self) -> Iterator[Kustomization]:
        files = self._reader.files
        has_manifests = any(file.manifests for file in files.values())
        names = [os.path.normpath(file.name) for path, file in files.items() if os.path.basename(path) in FILE_NAMES]
        for name in names:
            if source := self._builder.load(name):
                yield source
            elif has_manifests and (fault := self._builder.faults.get(name)):
                self.results.problems.append(report_unread(Position(name, 1), "the file", fault))

    def _join_manifests(self, builds: Sequence[Deployment], incomplete: set[str]) -> list[Deployment]:
        """Adds the files that no kustomization includes. Beside a kustomization, they may be old patches."""
        listed, unlisted = list(builds), []
        for path, file in self._reader.files.items():
            if file.manifests and path not in self._used:
                self._used.add(path)
                folder = os.path.dirname(path)
                if _looks_like_patch(file):
                    reason = "it looks like a patch, but no kustomization among the files lists it"
                    self.results.problems.append(report_unread(file.manifests[0].position, "the file", reason))
                elif path in self._named or not find_kustomization(folder):
                    listed.append(Deployment(file.name, file.manifests, may_have_more=folder in incomplete))
                else:
                    unlisted.append(Deployment(file.name, file.manifests, doubt=_UNLISTED))
        return [*join_deployments(self.results, listed), *join_deployments(self.results, unlisted)]

    def _check_load(self, load: Load, deployments: Sequence[Deployment]) -> None:
        paths = {os.path.abspath(part.root.position.file) for part in load.parts}
        folders = set(map(os.path.dirname, paths))
        external = {name for deployment in deployments if deployment.folders & folders for name in deployment.names}
        series = self._series or self._find_image_series(os.path.abspath(load.parts[0].root.position.file))
        try:
            if check_load(self.results, load, series, external) or len(load.parts) > 1:
                self._used |= paths
        except InputError as error:
            self._used |= paths
            files = dict.fromkeys(part.root.position.file for part in load.parts)
            self.results.errors.append(Failure(format_names(list(files)), str(error)))
        if len(load.parts) > 1:
            names = format_names([Path(part.name).name for part in load.parts])
            file = load.parts[0].root.position.file
            place = (os.path.dirname(file) or os.curdir) if file == load.parts[0].name else file
            self.results.notes.append(f"checked these in {place} as one topology: {names}.")

    def _find_image_series(self, path: str) -> Series | None:
        """The image in the same file or folder is a better guide than the version that once exported the file."""
        found = self._reader.files[path].series or self._folder_series[os.path.dirname(path)]
        return min(found) if len(found) == 1 else None

    @cached_property
    def _folder_series(self) -> dict[str, set[Series]]:
        folders: dict[str, set[Series]] = defaultdict(set)
        for path, file in self._reader.files.items():
            folders[os.path.dirname(path)] |= file.series
        return folders

    def _name_templates(self) -> None:
        """A line of Helm's output is hard to find without the template that produced it."""
        templates = {file.name: list(file.templates.items()) for file in self._reader.files.values() if file.templates}
        for problem in self.results.problems:
            file, line = problem.subject.origin.position
            index = bisect(templates.get(file, []), line, key=lambda template: template[0])
            if index and (template := templates[file][index - 1][1]):
                self.results.sources.setdefault(problem, template)


def _looks_like_patch(file: Contents) -> bool:
    is_partial = not any(entry.get("spec", dict, {}).get(REFERENCE) for entry in file.manifests)
    return is_partial and bool(re.search(r"(?i)(?<![a-z])patch", "/".join(Path(file.name).parts[-2:])))


def _is_definitions_file(file: Contents) -> bool:
    return file.name != STANDARD_INPUT and any(part.name == file.name for part in file.parts)
