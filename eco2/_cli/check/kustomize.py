"""Builds the RabbitMQ objects of a kustomization.

kustomize itself would lose the objects' lines, download remote bases, and need to be installed.
"""

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from functools import cache
from typing import Any

from eco2._cli.check.manifests import BROKER, OWNERS, Manifest
from eco2._cli.check.parsers import load_yaml
from eco2._cli.check.patches import PatchError, apply_operations, merge
from eco2._cli.check.reader import Reader
from eco2._cli.check.results import TooMuchInput, report_unread
from eco2._cli.check.signs import list_mappings
from eco2._routing.files import InputError, Position
from eco2._routing.json_file import Entry
from eco2._routing.objects import Problem
from policies.resources import as_mapping, as_sequence, get_value_at_path
from policies.topology.specs import DEFAULTS

FILE_NAMES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_DEEPEST = 20
_MOST_STEPS = 1_000_000
"""Kustomizations that include each other several times can multiply a few files."""
_PATCH_FIELDS = ("patchesStrategicMerge", "patches", "patchesJson6902")
_NOT_APPLIED = "a step of the kustomization that was not applied solves it"
_INSTALLS_OPERATOR = re.compile(r"(cluster|topology)-operator|cert-manager")
_SIMPLE_PATTERN = re.compile(r"(?:[\w/|^$-]|\\\.|\.[*+]?)*")
_SIMPLE_SELECTOR = re.compile(r"\s*([\w./-]+)\s*(==?|!=)\s*([\w.-]*)\s*")


@dataclass(frozen=True, eq=False, repr=False)
class Kustomization:
    name: str
    entry: Entry

    def locate(self, path: object) -> str:
        return os.path.normpath(os.path.join(os.path.dirname(self.name), str(path)))

    def list_values(self, *keys: str) -> list[Any]:
        return [item for key in keys for item in as_sequence(self.entry.fields.get(key)) if item]

    @property
    def patch_files(self) -> set[str]:
        paths = (patch.get("path") if isinstance(patch, dict) else patch for patch in self.list_values(*_PATCH_FIELDS))
        return {os.path.abspath(self.locate(path)) for path in paths if path}


def find_kustomization(folder: str) -> str | None:
    return next(filter(os.path.isfile, (os.path.normpath(os.path.join(folder, name)) for name in FILE_NAMES)), None)


class Loader:
    """Loads each kustomization once, and bounds the work of all builds."""

    def __init__(self, reader: Reader) -> None:
        self.reader = reader
        self.faults: list[Problem] = []
        self.load = cache(self._load)
        self._steps = 0

    def _load(self, name: str) -> Kustomization | None:
        """Returns None for an unreadable file, and for Flux's object of the same name."""
        try:
            entries = load_yaml(self.reader.decode(name).text, name).entries
        except InputError as error:
            self.faults.append(report_unread(Position(name, 1), "the file", str(error).rstrip(".")))
            return None
        return Kustomization(name, entries[0]) if entries and "spec" not in entries[0].fields else None

    def count(self, steps: int) -> None:
        self._steps += steps
        if self._steps > _MOST_STEPS:
            raise TooMuchInput("the kustomizations are too large. Name fewer folders, or pipe kustomize's output.")


class Build:
    def __init__(self, loader: Loader, source: Kustomization) -> None:
        self.files: set[str] = set()
        """The absolute paths of its resources, patches and other kustomizations."""
        self.gaps: list[Problem] = []
        self._loader = loader
        self._unread: list[Kustomization] = []
        """The kustomization of each resource or generator that was not read."""
        items = self._run(source, [], ())
        has_unread = bool(self.files & loader.reader.failed)
        self.items = [replace(item, source=source.name, is_beside_unread=has_unread) for item in items]

    def _skip(self, source: Kustomization, title: str, reason: str) -> None:
        self.gaps.append(report_unread(source.entry.position, title, reason))
        self._unread.append(source)

    def _run(self, source: Kustomization, items: list[Manifest], parents: tuple[str, ...]) -> list[Manifest]:
        """Follows kustomize's order of steps. A component starts with the items of its parent."""
        parents = (*parents, os.path.abspath(source.name))
        start = len(self._unread)
        for path in source.list_values("resources", "bases"):
            items += self._include(source, path, [], parents)
        if unread := [os.path.relpath(other.name, source.locate("")) for other in set(self._unread[start:])]:
            # A subfolder may be an unrelated app. Objects without a former version come from the source's own files.
            has_base = any(path.startswith(os.pardir) for path in unread)
            own = {item for item in items if not item.former and (has_base or item.fields.get("kind") in OWNERS)}
            items = [replace(item, may_have_more=True) if item in own else item for item in items]
        self._read_generators(source)
        for path in source.list_values("components"):
            items = self._include(source, path, items, parents)
        for patch in source.list_values("patchesStrategicMerge", "patches"):
            items = self._patch(source, patch, items)
        items = [_set_metadata(source, item) for item in items]
        for patch in source.list_values("patchesJson6902"):
            items = self._patch(source, patch, items)
        if items and (step := _find_other_transformation(source)):
            self.gaps.append(report_unread(source.entry.position, step, "only kustomize applies this step"))
            items = [replace(item, doubt=_NOT_APPLIED) for item in items]
        return [replace(item, may_have_more=True) for item in items] if source in self._unread[start:] else items

    def _include(
        self, source: Kustomization, path: object, items: list[Manifest], parents: tuple[str, ...]
    ) -> list[Manifest]:
        self._loader.count(1 + len(items))
        name = source.locate(path)
        if os.path.isfile(name):
            self.files.add(os.path.abspath(name))
            return items + self._loader.reader.read(name).manifests
        file = find_kustomization(name)
        inner = self._loader.load(file) if file else None
        if inner and os.path.abspath(inner.name) not in parents and len(parents) < _DEEPEST:
            self.files.add(os.path.abspath(inner.name))
            return self._run(inner, items, parents)
        # The address of a remote resource may contain a token.
        if not re.search(r"[:@?]|^[\w-]+\.\w+/", str(path)):
            self._skip(source, f"resource {path}", "it is missing or unreadable, or includes itself")
        elif not _INSTALLS_OPERATOR.search(str(path)):
            self._skip(source, "a remote resource", "the command downloads nothing")
        return items

    def _read_generators(self, source: Kustomization) -> None:
        """The files of a generated ConfigMap or Secret may be definitions."""
        for generator in list_mappings(source.list_values("configMapGenerator", "secretGenerator")):
            for path in as_sequence(generator.get("files")):
                if os.path.isfile(name := source.locate(str(path).rpartition("=")[2])) and ".json" in str(path):
                    self._loader.reader.read(name)
        for step in filter(source.list_values, ("helmCharts", "generators")):
            self._skip(source, step, "only kustomize runs this step")

    def _patch(self, source: Kustomization, patch: Any, items: list[Manifest]) -> list[Manifest]:
        if not isinstance(patch, dict):
            patch = {"patch" if "\n" in str(patch) or "{" in str(patch) else "path": patch}
        position = source.entry.positions.get(id(patch), source.entry.position)
        name = source.locate(patch["path"]) if patch.get("path") else None
        if name:
            self.files.add(os.path.abspath(name))
        target = _get_mapping(patch, "target")
        self._loader.count(len(items))
        try:
            if (target or self.gaps) and not any(_is_target(item, target) for item in items):
                return items
            if name and not os.path.isfile(name):
                raise PatchError("its file is missing")
            text = self._loader.reader.decode(name).text if name else str(patch.get("patch"))
            documents = load_yaml(text, name or "")
            for body in filter(None, documents.values):
                start = documents.positions.get(id(body), Position(name, 1)) if name else position
                items = list(_apply_patch(items, body, target, start))
        except (InputError, PatchError) as error:
            items = [replace(item, doubt=_NOT_APPLIED) for item in items]
            self.gaps.append(report_unread(position, "a patch", f"it was not applied: {str(error).rstrip('.')}"))
        return items


def _get_mapping(fields: dict[str, Any], path: str) -> dict[str, Any]:
    return dict(as_mapping(get_value_at_path(fields, path)))


def _apply_patch(items: list[Manifest], body: Any, target: dict[str, Any], position: Position) -> Iterator[Manifest]:
    if not isinstance(body, dict | list if target else dict):
        raise PatchError("it is neither an object, nor a list of operations with a target")
    chosen = {item for item in items if (_is_target(item, target) if target else _is_same_object(item, body))}
    if not chosen and not target and str(body.get("apiVersion")).startswith("rabbitmq.com/"):
        raise PatchError("no object has its kind, name and namespace")
    for item in items:
        if item not in chosen:
            yield item
        elif fields := apply_operations(item.fields, body) if isinstance(body, list) else _merge_object(item, body):
            yield replace(item.change(fields), patches=(*item.patches, position))


def _merge_object(item: Manifest, body: dict[str, Any]) -> dict[str, Any] | None:
    """A merge patch does not change what identifies the object."""
    identity = {key: item.fields.get(key) for key in ("apiVersion", "kind")}
    metadata = {key: _get_mapping(item.fields, "metadata").get(key) for key in ("name", "namespace")}
    merged = merge(item.fields, body)
    return None if merged is None else dict(merge(merged, identity | {"metadata": metadata}))


def _is_same_object(item: Manifest, body: dict[str, Any]) -> bool:
    metadata = _get_mapping(body, "metadata")
    return (
        all(body.get(key) == item.fields.get(key) for key in ("apiVersion", "kind"))
        and metadata.get("name") in item.list_values("name")
        and metadata.get("namespace") in (None, *item.list_values("namespace"))
    )


def _is_target(item: Manifest, target: dict[str, Any]) -> bool:
    group, _, version = str(item.fields.get("apiVersion")).partition("/")
    values = {"kind": [str(item.fields.get("kind"))], "group": [group], "version": [version]}
    values |= {key: item.list_values(key) for key in ("name", "namespace")}
    return all(_matches(str(target[key]), values[key]) for key in values if target.get(key)) and all(
        _is_selected(_get_mapping(item.fields, f"metadata.{key}s"), str(target[f"{key}Selector"]))
        for key in ("label", "annotation")
        if target.get(f"{key}Selector")
    )


def _matches(pattern: str, values: list[str]) -> bool:
    """Reads only the regular expressions that a glob can express, because others can take exponential time."""
    group = re.fullmatch(r"([^()|]*)\(([^()]*)\)([^()|]*)", pattern)
    choices = [f"{group[1]}{choice}{group[3]}" for choice in group[2].split("|")] if group else pattern.split("|")
    if not all(map(_SIMPLE_PATTERN.fullmatch, choices)):
        raise PatchError("only kustomize reads the pattern in its target")
    signs = {".*": "*", ".+": "?*", ".": "?", r"\.": "."}
    globs = [re.sub(r"\\\.|\.[*+]?", lambda match: signs[match[0]], choice.strip("^$")) for choice in choices]
    return any(fnmatchcase(value, choice) for value in values for choice in globs)


def _is_selected(labels: dict[str, Any], selector: str) -> bool:
    for term in selector.split(","):
        match = _SIMPLE_SELECTOR.fullmatch(term)
        if not match:
            raise PatchError("only kustomize reads the selector in its target")
        if (labels.get(match[1]) == match[3]) == (match[2] == "!="):
            return False
    return True


def _set_metadata(source: Kustomization, item: Manifest) -> Manifest:
    fields = source.entry.fields
    labels = _get_mapping(fields, "commonLabels")
    for label in list_mappings(fields.get("labels")):
        labels |= _get_mapping(label, "pairs")
    name = item.get_text("metadata.name")
    metadata = {
        "name": name and f"{fields.get('namePrefix') or ''}{name}{fields.get('nameSuffix') or ''}",
        "namespace": fields.get("namespace"),
        "labels": labels,
        "annotations": _get_mapping(fields, "commonAnnotations"),
    }
    return item.change(merge(item.fields, {"metadata": {key: value for key, value in metadata.items() if value}}))


def _find_other_transformation(source: Kustomization) -> str | None:
    """Returns the field of a step that may change a RabbitMQ object."""
    fields = source.entry.fields
    for replacement in list_mappings(fields.get("replacements")):
        kinds = [_get_mapping(target, "select").get("kind") for target in list_mappings(replacement.get("targets"))]
        if not kinds or any(kind in (None, BROKER, *DEFAULTS) for kind in kinds):
            return "replacements"
    return next(filter(fields.get, ("transformers", "configurations")), None)
