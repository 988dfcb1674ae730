"""Resolves a lock file with uv, and upgrades its pins on request."""

import shutil
import sys
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from tempfile import TemporaryDirectory

from eco2._base.console import say
from eco2._base.processes import run
from lab.lockfiles.files import Lock

ALL = "all"

# uv uses the system's certificates, because a corporate proxy may have its own CA.
_COMPILE = (sys.executable, "-m", "uv", "--quiet", "--system-certs", "pip", "compile", "--no-header")


@dataclass(frozen=True)
class Upgrade:
    packages: Sequence[str]
    """The names of the packages, or only ``ALL``. If it is empty, every pin is kept."""
    minimum_age: timedelta
    """Younger releases are skipped, unless they are already pinned."""


def write_lock(lock: Lock, upgrade: Upgrade) -> None:
    """Write the lock file. Raises ``CommandError``, and then leaves the file unchanged."""
    with TemporaryDirectory() as folder:
        # uv keeps the pins that it finds in its output file.
        draft = Path(folder, "requirements.txt")
        if Path(lock.path).exists():
            shutil.copyfile(lock.path, draft)
        if upgrade.packages:
            _upgrade_pins(lock, draft, upgrade)
        # This pass has no age limit, so that it also lists the hashes of wheels that were added to a release later.
        _resolve(lock, draft, ["--generate-hashes"] if lock.has_hashes else [])
        shutil.copyfile(draft, lock.path)


def _upgrade_pins(lock: Lock, draft: Path, upgrade: Upgrade) -> None:
    # An edited requirement or constraint may need a young release. It is pinned first, which exempts it from the limit.
    _resolve(lock, draft, [])
    selection = ["--upgrade" if name == ALL else f"--upgrade-package={name}" for name in upgrade.packages]
    age_limit = _age_limit_options(lock, draft, upgrade.minimum_age) if upgrade.minimum_age else []
    _resolve(lock, draft, [*selection, *age_limit])


def _resolve(lock: Lock, draft: Path, options: Sequence[str]) -> None:
    command = [*_COMPILE, lock.source, f"--python-version={lock.python}", *lock.options, *options]
    run([*command, f"--output-file={draft}"], stdin="\n".join(lock.requirements))


def _age_limit_options(lock: Lock, draft: Path, minimum_age: timedelta) -> list[str]:
    """Return uv's options that skip young releases.

    uv would also skip, and therefore downgrade, a young release that is already pinned. It also skips every file
    without a date. Such packages get their own limits.
    """
    upload_times = _fetch_upload_times(lock, draft)
    if not any(upload_times.values()):
        say(f"{lock.path}: the package index gives no dates, so recent releases are not skipped")
        return []
    cutoff = datetime.now(UTC) - minimum_age
    options = [f"--exclude-newer={cutoff.isoformat()}"]
    for name, times in upload_times.items():
        if not times:
            options.append(f"--exclude-newer-package={name}=false")
        elif min(times) >= cutoff:
            after_last_upload = max(times) + timedelta(seconds=1)
            options.append(f"--exclude-newer-package={name}={after_last_upload.isoformat()}")
    return options


def _fetch_upload_times(lock: Lock, draft: Path) -> dict[str, list[datetime]]:
    """Return when the files of each pinned release were uploaded, as far as the index says."""
    options = ["--no-deps", "--universal", f"--python-version={lock.python}", "--format=pylock.toml"]
    upload_times = {}
    for package in tomllib.loads(run([*_COMPILE, draft, *options])).get("packages", []):
        files = [package.get("sdist", {}), *package.get("wheels", [])]
        upload_times[package["name"]] = [file["upload-time"] for file in files if "upload-time" in file]
    return upload_times
