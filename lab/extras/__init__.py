"""Installs the packages that only ``eco2 lab chaos`` and ``eco2 sbom`` need, so that they constrain no project."""

import re
import sys
from importlib import metadata
from pathlib import Path

from eco2._base.cache import Cache, content_hash
from eco2._base.errors import CliError
from eco2._base.paths import get_cache_root
from eco2._base.processes import CommandError, run
from eco2._project.requirements import installer_command

_LOCK = Path(__file__).with_name("requirements.lock")
_AS_LOCKED = ("--require-hashes", "--no-deps", "--only-binary=:all:")
_INSTALL_SECONDS = 900


def load_extras() -> None:
    """Make the packages importable in this process. The Python environment stays unchanged. Raises ``CliError``."""
    pins = re.findall(r"(?m)^(\S+)==(\S+)", _LOCK.read_text())
    if not all(version in (found.version for found in metadata.distributions(name=name)) for name, version in pins):
        key = content_hash(_LOCK, sys.version)
        sys.path.insert(0, str(Cache(get_cache_root()).ensure("extras", key, _install_packages)))


def _install_packages(directory: Path) -> None:
    sys.stderr.write(f"installing this command's packages into {get_cache_root()}, one time ...\n")
    command = [*installer_command(Path(sys.executable)), f"--target={directory}", *_AS_LOCKED]
    try:
        run([*command, "--requirement", _LOCK], timeout_seconds=_INSTALL_SECONDS)
    except CommandError as error:
        raise CliError(f"{error}\n{_LOCK} could not be installed. Fix the cause and run the command again") from None
