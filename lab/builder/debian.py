"""Builds root file systems from Debian packages with mmdebstrap, using this machine's mirror and apt settings."""

import os
import platform
import re
import shlex
from collections.abc import Collection
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from eco2._base.errors import CliError
from eco2._base.processes import run

SUITE = "trixie"
"""The Debian release of the images. The machine itself may run an older one."""

TESTING_SUITE = "forky"
"""Debian's next release. Its packages change without notice, so only images that tests request may use it."""

CONDA_PREFIX = "/opt/conda"

_UNUSED_FILES = ("/usr/share/doc/*", "/usr/share/man/*", "/usr/share/locale/*", "/usr/share/info/*")
_FORWARDED_SETTINGS = re.compile(r"Acquire::(http|https|Check-|Retries|ForceIPv)")


class SeriesUnavailableError(CliError):
    """Debian does not have the requested release series of a package."""


@dataclass(frozen=True, kw_only=True)
class Account:
    """A system user and group whose ID must be known outside the image."""

    name: str
    number: int
    home: str

    def creation_commands(self) -> str:
        """Return shell commands that add the account to the unconfigured root file system in ``$1``."""
        entry = f"{self.name}:x:{self.number}:{self.number}::{self.home}:/usr/sbin/nologin"
        return f"echo {entry} >>$1/etc/passwd && echo {self.name}:x:{self.number}: >>$1/etc/group"


@dataclass(frozen=True, kw_only=True)
class RootFileSystem:
    """A minimal Debian with some packages."""

    packages: tuple[str, ...]
    account: Account | None = None
    finish: str = "true"
    """Shell command run at the end, with the root file system's path in ``$1``."""

    def list_build_inputs(self) -> str:
        """Return all inputs that determine the content, except for package versions."""
        return repr((SUITE, _UNUSED_FILES, self))

    def build_tar(self, layer: Path, minimal: Path, conda: Path | None = None) -> None:
        """Write the file system as a tar, based on the ``minimal`` one from ``build_minimal``.

        The folder ``conda`` is copied to ``CONDA_PREFIX`` before ``finish`` runs.
        """
        hooks = [
            *([self.account.creation_commands()] if self.account else []),
            # Java's packages fail without it.
            "mkdir --parents $1/usr/share/man/man1",
            f"chroot $1 apt-get install --yes --no-install-recommends {' '.join(self.packages)}",
            *([f"cp --archive {shlex.quote(str(conda))} $1{CONDA_PREFIX}"] if conda else []),
            self.finish,
        ]
        _run_mmdebstrap(
            layer,
            "--variant=custom",
            f"--setup-hook=tar --extract --directory=$1 --exclude='./dev/*' --file={shlex.quote(str(minimal))}",
            *(f"--customize-hook={hook}" for hook in hooks),
        )


MINIMAL_RECIPE = repr((SUITE, _UNUSED_FILES))
"""The inputs that determine the minimal file system, except for package versions."""


def build_minimal(layer: Path, *, suite: str = SUITE) -> None:
    """Write a minimal Debian as a tar. All other file systems start from it, which saves most of the work."""
    _run_mmdebstrap(layer, "--variant=minbase", suite=suite, source=f"deb {_mirror_url()} {suite} main")


def find_testing_version(package: str, series: Collection[str]) -> str:
    """Return the upstream version of ``package`` in Debian testing.

    Raises ``SeriesUnavailableError`` if that version belongs to none of ``series``.
    """
    version = "".join(re.findall(r"Candidate: (?:\d+:)?([\d.]+)", _read_testing_policy(package)))
    if not version.startswith(tuple(f"{name}." for name in series)):
        found = f"version {version}" if version else "no version"
        raise SeriesUnavailableError(f"Debian {TESTING_SUITE} has no {package} {' or '.join(series)}: it has {found}")
    return version


@cache
def _read_testing_policy(package: str) -> str:
    """Return what ``apt-cache policy`` prints. The machine's own package lists stay unchanged."""
    with TemporaryDirectory() as folder:
        Path(folder, "sources.list").write_text(f"deb {_mirror_url()} {TESTING_SUITE} main\n")
        Path(folder, "lists", "partial").mkdir(parents=True)
        settings = {
            "Dir::Etc::SourceList": f"{folder}/sources.list",
            "Dir::Etc::SourceParts": os.devnull,
            "Dir::State::Lists": f"{folder}/lists",
            "Dir::State::Status": os.devnull,
            "Dir::Cache": folder,
        }
        options = [f"--option={key}={value}" for key, value in settings.items()]
        run(["apt-get", *options, "--error-on=any", "update"])
        return run(["apt-cache", *options, "policy", package], environment={"LC_ALL": "C.UTF-8"})


def _run_mmdebstrap(layer: Path, *options: str, suite: str = "", source: str = "") -> None:
    """If ``suite`` and ``source`` are empty, the file system's existing package sources are used."""
    run(
        [
            # A killed build would leave the machine's /dev/shm mounted in a folder that the next build deletes.
            *("unshare", "--mount", "mmdebstrap", "--mode=root", *options),
            *(f"--dpkgopt=path-exclude={pattern}" for pattern in _UNUSED_FILES),
            *(f"--aptopt={line}" for line in _package_manager_settings()),
            *(suite, layer),
            *([source] if source else []),
        ],
        environment={"TMPDIR": str(layer.parent), "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"},
    )


def _mirror_url() -> str:
    """Return the URL of this machine's Debian mirror."""
    release = platform.freedesktop_os_release().get("VERSION_CODENAME", "")
    filters = ["Identifier: Packages", "Component: main", f"Release: {release}"]
    found = run(["apt-get", "indextargets", "--format=$(REPO_URI)", *filters]).split()
    if not found:
        raise CliError(f"found no Debian mirror: add an apt source for {release} main, and run `apt-get update`")
    return found[0]


def _package_manager_settings() -> list[str]:
    """Return the apt settings, such as proxies, that this machine needs to reach its mirror."""
    lines = run(["apt-config", "dump", "--no-empty", "Acquire"]).splitlines()
    return [line for line in lines if _FORWARDED_SETTINGS.match(line)]
