"""Lists the files of a folder that may hold a topology."""

import os
import re
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from eco2._cli.check.results import Failure, Results
from eco2._routing.files import InputError

MOST_ENTRIES = 500_000
_SAMPLE_BYTES = 2**20
_CANDIDATE = re.compile(r"(?i)\.(jsonc?|ya?ml)(\.\w+)?$|\.tpl$|^kustomization$|definitions?$")
_DEPENDENCIES = ("node_modules", "site-packages", ".terraform", ".tox")
_CACHE = re.compile(r"\.(git|hg|svn|\w+_cache|\..*)|__pycache__")
"""Kubernetes keeps the targets of a volume's links in folders that start with two dots."""


def list_files(folder: str, excluded: Sequence[str], results: Results) -> Iterator[str]:
    """Follows no link to a folder, because it may lead back, or out of the repository."""
    count = 0
    tree = os.walk(folder, onerror=lambda error: results.errors.append(Failure(error.filename, f"{error.strerror}.")))
    for parent, folders, files in tree:
        count += len(folders) + len(files)
        if count > MOST_ENTRIES:
            raise InputError(f"{folder} has more than {MOST_ENTRIES:,} files. Name its subfolders, or use --exclude.")
        names = [*filter(_CANDIDATE.search, files), *(name for name in folders if not _CACHE.fullmatch(name))]
        folders.clear()
        for name in sorted(names):
            path = os.path.normpath(os.path.join(parent, name))
            if reason := _find_reason_to_skip(path, excluded):
                results.skipped[path] = reason
            elif os.path.isdir(path):
                folders.append(name)
            else:
                yield path


def _find_reason_to_skip(path: str, excluded: Sequence[str]) -> str:
    if is_excluded(path, excluded):
        return "excluded"
    if os.path.basename(path) in _DEPENDENCIES or os.path.isfile(os.path.join(path, "pyvenv.cfg")):
        return "skipped the installed packages in"
    if os.path.isfile(path) or (os.path.isdir(path) and not os.path.islink(path)):
        return ""
    return "did not follow the link" if os.path.islink(path) else "skipped the special file"


def is_excluded(path: str, patterns: Sequence[str]) -> bool:
    """A pattern matches any run of whole names in the path."""
    text = f"/{Path(path).as_posix()}/"
    return any(fnmatchcase(text, f"*/{Path(pattern).as_posix()}/*") for pattern in patterns)


def list_load_folder(folder: str) -> list[str]:
    """Returns all entries of a folder such as ``definitions.d`` in the broker's order, and nothing for other folders.

    The broker's own ``conf.d`` has .conf files, so it cannot load that folder as definitions.
    """
    try:
        names = sorted(os.listdir(folder or os.curdir)) if os.path.abspath(folder).endswith(".d") else []
    except OSError:
        return []
    has_settings = any(name.endswith(".conf") for name in names)
    return [] if has_settings else [os.path.normpath(os.path.join(folder, name)) for name in names]


def read_sample(name: str) -> str | None:
    """Returns the start of a file of any size and encoding."""
    try:
        with open(name, "rb") as stream:
            return stream.read(_SAMPLE_BYTES).decode("latin-1")
    except OSError:
        return None
