"""Reads and edits a user's requirements file, and keeps every byte that an edit does not concern."""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from hashlib import sha256
from pathlib import Path
from urllib.parse import unquote

from packaging.requirements import InvalidRequirement, Requirement
from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name

from eco2._base.text import read_unicode

_LINE = re.compile(r"(?:[^#\r\n]*\\\r?\n)*[^\r\n]*")
"""A line with its continuation lines."""
_ECO2 = re.compile(r"(?i)(?:(?:-e|--editable)[ =]+)?(?:\S*(?:[/\\]|#egg=))?eco2[-_.]async(?:-\d|(?![\w./-]))")
_INCLUDE = re.compile(r"(-r|-c|--requirement|--constraint)[ =]*(.+)")
_EDITABLE = re.compile(r"(?:-e|--editable)[ =]*")
_EXTRAS = re.compile(r"\[[\w, -]*\]$")


@dataclass(frozen=True)
class Entry:
    """A requirement that applies to this machine."""

    text: str
    name: str = ""
    specifier: SpecifierSet = field(default_factory=SpecifierSet)
    url: str = ""
    path: Path | None = None
    """A local folder or archive."""
    is_editable: bool = False
    is_constraint: bool = False


class RequirementsFile:
    """A file that may be missing. Changes take effect with ``save``."""

    def __init__(self, path: Path) -> None:
        self._path = path
        # pip also reads UTF-16, and falls back to the system's encoding.
        self.text, self._encoding = read_unicode(path, errors="surrogateescape")

    def find(self, name: str) -> Iterator[Requirement]:
        """Yield a package's requirements, without following ``-r`` lines."""
        for line in _LINE.findall(self.text):
            with suppress(InvalidRequirement):
                requirement = Requirement(_split_line(line)[0])
                if canonicalize_name(requirement.name) == canonicalize_name(name):
                    yield requirement

    def append(self, line: str) -> None:
        newline = "\r\n" if "\r\n" in self.text else "\n"
        if self.text and not self.text.endswith("\n"):
            self.text += newline
        self.text += line + newline

    def require_wheel(self, wheel: Path) -> None:
        """Make this wheel the source of Eco². An existing line keeps its extras, marker and comment."""
        # If one requirement has a hash, pip demands one for each.
        has_hashes = re.search(r"(?m)^[^#\n]*--hash[ =]", self.text)
        digest = f" --hash=sha256:{sha256(wheel.read_bytes()).hexdigest()}" if has_hashes else ""

        def replace_source(line: re.Match[str]) -> str:
            requirement, comment = _split_line(line[0])
            if not _ECO2.match(requirement):
                return line[0]
            kept = "".join(re.findall(r"\[[\w, -]*\]|\s*;.*", requirement))
            return f"./{wheel.name}{kept}{digest}{comment}"

        self.text = _LINE.sub(replace_source, self.text)
        if not re.search(rf"(?m)^\./{re.escape(wheel.name)}", self.text):
            self.append(f"./{wheel.name}{digest}")

    def save(self) -> None:
        self._path.write_bytes(self.text.encode(self._encoding, "surrogateescape"))


def list_entries(file: Path, parents: tuple[Path, ...] = ()) -> list[Entry]:
    """Return the requirements of a file, which may be missing, and of the files that it includes."""
    entries: list[Entry] = []
    for line in _LINE.findall("" if file in parents else RequirementsFile(file).text):
        text = _split_line(line)[0]
        if include := _INCLUDE.fullmatch(text):
            included = list_entries((file.parent / include[2].strip("'\"")).resolve(), (*parents, file))
            entries += [replace(entry, is_constraint=True) if "-c" in include[1] else entry for entry in included]
        # pip resolves a package's path from the folder in which it runs.
        elif text and (entry := _parse_entry(text, (*parents, file)[0].parent)):
            entries.append(entry)
    return entries


def _parse_entry(text: str, folder: Path) -> Entry | None:
    editable = _EDITABLE.match(text)
    source = text[editable.end() :].strip("'\"") if editable else text
    if source.startswith("-"):
        return None
    entry = Entry(text, is_editable=bool(editable))
    location = source.partition(";")[0].strip()
    with suppress(InvalidRequirement):
        if " @ " in location or not (editable or location.endswith((".whl", ".tar.gz", ".zip"))):
            requirement = Requirement(source)
            if requirement.marker and not requirement.marker.evaluate():
                return None
            entry = replace(entry, name=canonicalize_name(requirement.name), specifier=requirement.specifier)
            if not (location := requirement.url or ""):
                return entry
    location, _, fragment = (location or source).partition("#egg=")
    if "://" in location and not location.startswith("file:"):
        return replace(entry, name=entry.name or canonicalize_name(fragment), url=location)
    path = unquote(location.removeprefix("file:").removeprefix("//")) if location.startswith("file:") else location
    return replace(entry, path=(folder / _EXTRAS.sub("", path)).resolve())


def ranges_overlap(first: SpecifierSet, second: SpecifierSet) -> bool:
    """Whether a version could satisfy both ranges. If so, one of the bounds does, or a version just above one."""
    both = first & second
    bounds = ["0", *(match[0] for specifier in both if (match := re.search(r"\d+(\.\d+)*", specifier.version)))]
    candidates = [f"{bound}{suffix}" for bound in bounds for suffix in ("", ".0.0.0.1")]
    # A pin may be a pre-release, and an excluded series such as !=3.1.* ends at no bound.
    candidates += [
        specifier.version for specifier in both if specifier.operator == "==" and "*" not in specifier.version
    ]
    limits = SpecifierSet(",".join(str(specifier) for specifier in both if specifier.operator != "!="))
    return any(limits.contains(candidate, prereleases=True) for candidate in candidates)


def _split_line(line: str) -> tuple[str, str]:
    """Return a line's requirement without options such as ``--hash``, and its comment."""
    joined = re.sub(r"\\\r?\n", "", line)
    code, *rest = re.split(r"((?:^|\s+)#.*)", joined, maxsplit=1)
    comment = rest[0] if rest else ""
    return re.split(r"\s+--", code.strip())[0], comment
