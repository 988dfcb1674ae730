"""Writes the Python lock files. Run it as `make lock`, in the checkout's root."""

import argparse
import sys
from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path

from packaging.utils import canonicalize_name

from eco2._base.console import say
from eco2._base.errors import CliError
from lab.lockfiles.files import Lock, list_locks, read_pins, write_stack_requirements
from lab.lockfiles.resolving import ALL, Upgrade, write_lock


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m lab.lockfiles", description=__doc__)
    parser.add_argument("--upgrade", default="", help=f"`{ALL}`, or the names of packages, separated by commas")
    parser.add_argument("--days", type=_parse_days, required=True, help="skip releases of this many recent days")
    arguments = parser.parse_args()
    names = [canonicalize_name(name) for name in arguments.upgrade.replace(",", " ").split()]
    try:
        update_locks(list_locks(), Upgrade(names, arguments.days))
    except CliError as error:
        sys.exit(f"error: {error}")
    write_stack_requirements()


def _parse_days(text: str) -> timedelta:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number of days")
    return timedelta(days=int(text))


def update_locks(locks: Sequence[Lock], upgrade: Upgrade) -> None:
    """Write the lock files, and print each changed pin. Raises ``CliError``."""
    pins_before = [read_pins(Path(lock.path)) for lock in locks]
    known = {name for pins in pins_before for name, _ in pins}
    if unknown := sorted(set(upgrade.packages) - known - {ALL}):
        raise CliError(f"no lock file has the package {', '.join(unknown)}. Name a locked package, or `{ALL}`")
    for lock, before in zip(locks, pins_before, strict=True):
        write_lock(lock, upgrade)
        changes = _describe_changes(before, read_pins(Path(lock.path)))
        say("\n  ".join([f"{lock.path}:", *changes]) if changes else f"{lock.path}: no pin changed")


def _describe_changes(before: set[tuple[str, str]], after: set[tuple[str, str]]) -> list[str]:
    names = sorted({name for name, _ in before ^ after})
    return [f"{name} {_format_versions(before, name)} -> {_format_versions(after, name)}" for name in names]


def _format_versions(pins: set[tuple[str, str]], package: str) -> str:
    return " and ".join(sorted(version for name, version in pins if name == package)) or "(none)"


if __name__ == "__main__":
    main()
