"""Installs programs from conda-forge with py-rattler, conda's own client library.

``python -m lab.builder.conda NAME=VERSION`` prints a package's pin. This module and its imports use only the standard
library.
"""

import sys
from dataclasses import dataclass
from pathlib import Path

from eco2._base.cache import Cache, content_hash
from eco2._base.errors import CliError
from eco2._base.paths import get_cache_root
from eco2._base.processes import run
from lab.builder.python_environments import ensure_environment

_CLIENT = Path(__file__).with_name("conda_client")
_REQUIREMENTS = _CLIENT / "requirements.lock"
_DOWNLOAD_SECONDS = 900


@dataclass(frozen=True, kw_only=True)
class Package:
    """One package file of the channel. Its dependencies are not installed."""

    file: str
    """For example, ``linux-64/name-1.2.3-build.conda``."""
    sha256: str

    @property
    def version(self) -> str:
        return self.file.rsplit("-", 2)[1]


def ensure_installed(cache: Cache, *packages: Package) -> Path:
    """Return a cached folder with these packages, whose programs are in ``bin``. Raises ``CliError``."""
    pins = "".join(f"{package.sha256} {package.file}\n" for package in packages)
    key = content_hash(pins)

    def install_packages(directory: Path) -> None:
        with cache.temporary_directory() as downloads:
            _run_client(cache, "install", directory, cache.entry_path("conda", key), downloads, stdin=pins)

    return cache.ensure("conda", key, install_packages)


def _run_client(cache: Cache, *arguments: str | Path, stdin: str | None = None) -> str:
    command = [ensure_environment(cache, "py-rattler", _REQUIREMENTS), "-I", _CLIENT / "client.py", *arguments]
    return run(command, stdin=stdin, timeout_seconds=_DOWNLOAD_SECONDS)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: python -m lab.builder.conda NAME=VERSION")
    try:
        sys.stdout.write(_run_client(Cache(get_cache_root()), "pin", sys.argv[1]))
    except CliError as error:
        sys.exit(f"error: {error}")
