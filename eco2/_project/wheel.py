"""Packs this version of Eco² as a wheel for a project to commit, because no package index has Eco²."""

import base64
import csv
import hashlib
import io
import re
import sys
import zipfile
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from importlib import metadata
from pathlib import Path
from tempfile import TemporaryDirectory

from packaging.requirements import Requirement

from eco2._base.paths import Checkout
from eco2._base.processes import run

NAME = "eco2_async"
_METADATA = ("METADATA", "WHEEL", "entry_points.txt")
"""The other metadata files describe one installation, and may contain paths of this machine."""
_BUILD_SECONDS = 600


@dataclass(frozen=True)
class Wheel:
    files: Mapping[str, bytes]
    """The package's files by path."""
    info: Mapping[str, str]
    """The metadata files by name."""

    @classmethod
    def from_package(cls, checkout: Checkout) -> "Wheel":
        """Read the installed package, or build a checkout. Raises ``CliError``."""
        content = _list_installed_files() if is_installed(checkout) else _build_files(checkout.root)
        files = {name: data for name, data in content.items() if ".dist-info/" not in name}
        info = {Path(name).name: content[name].decode() for name in content.keys() - files.keys()}
        info["METADATA"] = re.sub(r"(?m)^(Version: .*)\+.*", r"\1", info["METADATA"], count=1)
        return cls(files, {name: info[name] for name in _METADATA})

    @cached_property
    def version(self) -> str:
        """The version ends with a checksum of the content, because pip skips a version that is already installed."""
        content = _format_record_file({**self.files, "METADATA": self.info["METADATA"].encode()})
        [public] = re.findall(r"(?m)^Version: (\S+)", self.info["METADATA"])
        return f"{public}+sha{hashlib.sha256(content.encode()).hexdigest()[:12]}"

    @property
    def dependencies(self) -> list[Requirement]:
        """The requirements of a plain install, without those of extras."""
        return list(map(Requirement, re.findall(r"(?m)^Requires-Dist: ([^;\n]+)$", self.info["METADATA"])))

    def get_oldest_version(self, name: str) -> str:
        """Return the lower bound of a requirement, which may belong to an extra."""
        [version] = re.findall(rf"(?m)^Requires-Dist: {name}(?![\w-]).*>=([\d.]+)", self.info["METADATA"])
        return str(version)

    def write(self, folder: Path) -> Path:
        """Write the wheel and return its path. The same content gives the same bytes."""
        stem = f"{NAME}-{self.version}"
        info = {**self.info, "METADATA": re.sub(r"(?m)^Version: .*", f"Version: {self.version}", self.info["METADATA"])}
        content = {**self.files, **{f"{stem}.dist-info/{name}": text.encode() for name, text in info.items()}}
        record = f"{stem}.dist-info/RECORD"
        content[record] = f"{_format_record_file(content)}{record},,\n".encode()
        file = folder / f"{stem}-py3-none-any.whl"
        with zipfile.ZipFile(file, "w") as archive:
            for name, data in sorted(content.items()):
                entry = zipfile.ZipInfo(name)
                entry.external_attr = (0o100755 if data.startswith(b"#!") else 0o100644) << 16
                archive.writestr(entry, data, zipfile.ZIP_DEFLATED)
        return file


def is_installed(checkout: Checkout) -> bool:
    """Whether the command runs from an installed wheel, not from a working copy."""
    return not (checkout.root / "pyproject.toml").is_file()


def _list_installed_files() -> dict[str, bytes]:
    files = (file for file in metadata.files(NAME) or () if file.parts[0] != ".." and file.suffix != ".pyc")
    return {str(file): file.read_binary() for file in files}


def _build_files(root: Path) -> dict[str, bytes]:
    with TemporaryDirectory() as folder:
        command = [sys.executable, "-m", "pip", "wheel", "--no-deps", f"--wheel-dir={folder}", str(root)]
        run(command, timeout_seconds=_BUILD_SECONDS)
        with zipfile.ZipFile(next(Path(folder).glob("*.whl"))) as archive:
            return {name: archive.read(name) for name in archive.namelist()}


def _format_record_file(content: Mapping[str, bytes]) -> str:
    """Return the lines of a wheel's RECORD file."""
    text = io.StringIO()
    for name, data in sorted(content.items()):
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
        csv.writer(text, lineterminator="\n").writerow([name, f"sha256={digest}", len(data)])
    return text.getvalue()
