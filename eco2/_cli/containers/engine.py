"""Chooses the container engine that runs the application on this machine.

``python -m eco2._cli.containers.engine`` checks that an engine is available, and builds the lab's images if needed.
With ``--check``, it only prints why no installed engine can be used, or nothing if one can.
"""

import os
import platform
import shutil
import sys
from dataclasses import replace
from enum import Enum, auto
from pathlib import Path

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._base.processes import command_succeeds, terminate_all
from eco2._cli.containers.compose import Compose, DockerCompose
from eco2._cli.containers.podman import ensure_podman
from eco2._cli.containers.podman_compose import UserPodmanCompose, podman_compose_command
from eco2._cli.containers.variables import NAME, get_enabled_profiles, get_selected_model, override_invalid_timeout
from eco2._cli.images.engines import engine_name, find_engine_problem, is_docker_podman_alias
from lab.builder.building import build_application
from lab.preflight import parse_distribution_id


def find_engine(checkout: Checkout) -> Compose:
    """Returns Docker if it is available, and otherwise Podman, which root on Debian installs. Raises ``CliError``."""
    file = checkout.folder / NAME
    wanted = get_enabled_profiles(file)
    chosen = get_selected_model(file)
    engine = _select_engine(checkout)
    environment = {**engine.environment, "MODEL": chosen, **override_invalid_timeout(file)}
    return replace(engine, profiles=wanted, environment=environment)


class _Engine(Enum):
    DOCKER = auto()
    USER_PODMAN = auto()
    DEBIAN_PODMAN = auto()
    """Podman as this command installs it, with images that are built from Debian's packages."""


def _select_engine(checkout: Checkout) -> Compose:
    file = checkout.root / "compose.yaml"
    match _choose_engine():
        case _Engine.DOCKER:
            command = ("docker", "compose", f"--file={file}", f"--env-file={checkout.folder / NAME}")
            return DockerCompose(engine="docker", command=command, checkout=checkout)
        case _Engine.USER_PODMAN:
            return UserPodmanCompose(engine="podman", command=podman_compose_command(file), checkout=checkout)
        case _Engine.DEBIAN_PODMAN:
            return ensure_podman(checkout)


def _choose_engine() -> _Engine:
    """Installs nothing. Raises ``CliError`` if no engine can be used."""
    if not (problem := _find_docker_problem()):
        return _Engine.DOCKER
    if _is_debian() and os.geteuid() == 0:
        return _Engine.DEBIAN_PODMAN
    # The user's Podman does not replace a Docker that is only stopped, because the data is in Docker's volumes.
    has_only_podman = engine_name() == "podman" or is_docker_podman_alias()
    if has_only_podman and not (problem := find_engine_problem("podman")):
        return _Engine.USER_PODMAN
    raise CliError(f"no container engine is available: {problem}")


def _find_docker_problem() -> str:
    """Returns instructions to fix Docker, or an empty string if it can run Compose files."""
    if problem := find_engine_problem("docker"):
        return problem
    return "" if command_succeeds(["docker", "compose", "version"]) else "install Docker's Compose plugin"


def _is_debian() -> bool:
    return platform.system() == "Linux" and parse_distribution_id(Path("/etc/os-release").read_text()) == "debian"


def uses_lab_images() -> bool:
    """Returns whether containers run the lab's images instead of the official ones. Raises ``CliError``."""
    return _choose_engine() is _Engine.DEBIAN_PODMAN


def installed_engine_problem() -> str:
    """Returns why no installed engine can be used, or an empty string. Installs nothing."""
    try:
        if uses_lab_images() and not shutil.which("podman"):
            return "no container engine is available. `make smoke` and `make run` install Podman with apt"
    except CliError as error:
        return str(error)
    return ""


def main() -> None:
    try:
        if sys.argv[1:] == ["--check"]:
            say(installed_engine_problem())
        elif uses_lab_images():
            build_application(Checkout.locate_current())
    except CliError as error:
        sys.exit(f"error: {error}")
    finally:
        terminate_all()


if __name__ == "__main__":
    main()
