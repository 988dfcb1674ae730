"""Finds Docker Compose, which can read compose files without an engine."""

import platform
import shutil
from functools import cache

import pytest

from eco2._base.cache import Cache
from eco2._base.paths import get_cache_root
from eco2._base.processes import command_succeeds
from lab.builder import conda

_PACKAGE = conda.Package(
    file="linux-64/docker-compose-5.5.1-hfc2019e_0.conda",
    sha256="3e0d851dd1a79de75ae7b07d4821179dac2724d870a76b207a6832670bec1bc0",
)


def pinned() -> str:
    """Returns the path of conda-forge's build, which is downloaded once."""
    if (platform.system(), platform.machine()) != ("Linux", "x86_64"):
        pytest.skip("Docker Compose is pinned for Linux on x86-64 alone")
    return str(conda.ensure_installed(Cache(get_cache_root()), _PACKAGE) / "bin" / "docker-compose")


@cache
def command() -> tuple[str, ...]:
    """Returns this machine's Docker Compose if it is installed, and otherwise the pinned build."""
    docker = shutil.which("docker")
    return (docker, "compose") if docker and command_succeeds([docker, "compose", "version"]) else (pinned(),)
