"""Collects what manifests, Compose files and charts' values say about the broker that loads a definitions file."""

import os
import re
from collections import defaultdict
from itertools import product
from pathlib import Path

from eco2._cli.check.folders import read_sample
from eco2._cli.check.parsers import load_yaml
from eco2._routing.series import NEWEST, Series
from policies.resources import as_mapping, as_sequence

_VERSION = r"""["']?(\d{1,2})(?:\.(\d{1,2})(?:\.(\d{1,3}))?)?\b"""
_IMAGE = re.compile(rf"""(?m)^[ -]*+image: ["']?(?:[\w.:/-]{{1,200}}/)?rabbitmq:{_VERSION}""")
_REPOSITORY_AND_TAG = re.compile(
    rf"""(?m)^( ++)repository: ["']?(?:[\w.:/-]{{1,200}}/)?rabbitmq["']?\n(?:\1[^\n]*+\n){{0,5}}?\1tag: {_VERSION}"""
)
_LAST_SERIES = {3: (3, 13), NEWEST.series[0]: NEWEST.series}
"""What a tag without a minor version stands for."""
_MOUNT = re.compile(r"(?:(?=\.\.?/)|\$\{?PWD\}?/)([\w./-]{0,500}\w)")
_LOADS_AT_BOOT = re.compile(r"(?m)^[ \t]*+(?:load_definitions|definitions\.local\.path) *=")


class Brokers:
    """All paths are absolute."""

    def __init__(self) -> None:
        self._mounted: dict[str, set[Series]] = defaultdict(set)
        self._beside: dict[str, set[Series]] = defaultdict(set)
        self._boot_folders: set[str] = set()

    def add(self, path: str, text: str) -> None:
        folder = os.path.dirname(path)
        if _LOADS_AT_BOOT.search(text):
            self._boot_folders.add(folder)
        if series := _find_image_series(text):
            self._beside[folder] |= series
            self._mounted[path] |= series
            for document in load_yaml(text, path).entries if _MOUNT.search(text) else ():
                self._add_mounts(folder, document.fields)

    def _add_mounts(self, folder: str, compose: dict[str, object]) -> None:
        """Only the mounts of a service that runs the broker count. A config or a secret names its file elsewhere."""
        services = map(as_mapping, as_mapping(compose.get("services", compose)).values())
        for service, section in product(services, ("volumes", "configs", "secrets")):
            for entry in as_sequence(service.get(section)):
                source = str(as_mapping(entry).get("source", entry))
                file = as_mapping(as_mapping(compose.get(section)).get(source)).get("file", source)
                if match := _MOUNT.match(str(file)):
                    path = os.path.normpath(os.path.join(folder, match[1]))
                    self._mounted[path] |= _find_image_series(f"image: {service.get('image')}")

    def find_series(self, path: str) -> Series | None:
        """An image is a better guide than the version that once exported the file."""
        above = (self._mounted[str(folder)] for folder in Path(path).parents)
        found = self._mounted[path] or self._beside[os.path.dirname(path)] or set().union(*above)
        return min(found) if len({series[:2] for series in found}) == 1 else None

    def loads_at_boot(self, path: str) -> bool:
        settings = Path(path).parent.glob("*.conf") if os.path.isfile(path) else ()
        texts = (read_sample(str(file)) or "" for file in settings if file.is_file())
        return os.path.dirname(path) in self._boot_folders or any(map(_LOADS_AT_BOOT.search, texts))


def _find_image_series(text: str) -> set[Series]:
    matches = (match for pattern in (_IMAGE, _REPOSITORY_AND_TAG) for match in pattern.finditer(text))
    versions = (tuple(int(number) for number in match.groups()[-3:] if number) for match in matches)
    found = (version if len(version) > 1 else _LAST_SERIES.get(version[0]) for version in versions)
    return set(filter(None, found))
