"""Copies the image's files into the volumes that will be mounted over them. An init container runs this file.

A folder that its volume already has is left alone, so a persistent volume is filled only once.
"""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

_OWNER_AND_GROUP_WRITE = 0o660
_FOLDER_MODE = 0o2775


def fill_volume(volume: Path, folder: Path, served: Sequence[Path]) -> None:
    """Copies ``folder`` to the same path within ``volume``. It appears complete or not at all."""
    target = volume / folder.relative_to("/")
    if target.exists():
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=target.parent) as scratch:
        copy = Path(scratch, "copy")
        _copy_folder(folder, copy, served)
        try:
            copy.rename(target)
        except OSError:
            # Another pod may have been faster.
            if not target.exists():
                raise


def _copy_folder(source: Path, target: Path, served: Sequence[Path]) -> None:
    target.mkdir()
    target.chmod(_FOLDER_MODE)
    for path in _list_entries(source):
        try:
            _copy_entry(path, target / path.name, served)
        except PermissionError:
            _warn_unreadable(path)


def _list_entries(folder: Path) -> list[Path]:
    try:
        return list(folder.iterdir()) if folder.is_dir() else []
    except PermissionError:
        _warn_unreadable(folder)
        return []


def _copy_entry(source: Path, target: Path, served: Sequence[Path]) -> None:
    if source.is_symlink() and not _must_follow(source, served):
        target.symlink_to(source.readlink())
    elif source.is_dir():
        _copy_folder(source, target, served)
    elif source.is_file():
        shutil.copy2(source, target)
        target.chmod(source.stat().st_mode | _OWNER_AND_GROUP_WRITE)


def _must_follow(link: Path, served: Sequence[Path]) -> bool:
    """Returns whether nginx needs the link's target, which its own image lacks. A cycle is never followed."""
    is_served = any(link.is_relative_to(folder) for folder in served)
    return is_served and link.exists() and all(not link.samefile(parent) for parent in link.parents)


def _warn_unreadable(path: Path) -> None:
    sys.stderr.write(f"Skipped {path}, which this user cannot read. Set Pod(uid=...) to the image's user.\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--fill", nargs=2, type=Path, action="append", metavar=("VOLUME", "FOLDER"), required=True)
    parser.add_argument("--served", type=Path, action="append", default=[], metavar="FOLDER")
    arguments = parser.parse_args()
    # Parents come first. Otherwise, creating a nested folder would make its parent look filled.
    for volume, folder in sorted(arguments.fill):
        fill_volume(volume, folder, arguments.served)


if __name__ == "__main__":
    main()
