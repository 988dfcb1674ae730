"""Which container engine runs the application on this machine."""

import os
import platform
from dataclasses import replace
from pathlib import Path

from lab.commands import CommandError, run, succeeds
from lab.containers.compose import Compose, DockerCompose
from lab.containers.podman import installed_podman
from lab.containers.variables import NAME, folder_variables, model, profiles
from lab.errors import LabError
from lab.layout import Checkout
from lab.preflight import distribution

_ANSWER_SECONDS = 20


def find_engine(checkout: Checkout) -> Compose:
    """Docker where it answers; Podman, installed for it, where root may do that. Raises ``LabError``."""
    file, engine = checkout.folder / NAME, _engine(checkout)
    return replace(engine, profiles=profiles(file), environment={**engine.environment, "MODEL": model(file)})


def _engine(checkout: Checkout) -> Compose:
    silence = _why_docker_is_silent()
    if not silence:
        command = ("docker", "compose", f"--file={checkout.root / 'compose.yaml'}")
        variables = folder_variables(checkout)
        return DockerCompose(engine="docker", command=command, checkout=checkout, environment=variables)
    if _is_debian() and os.geteuid() == 0:
        return installed_podman(checkout)
    raise LabError(f"no container engine answers: install Docker, or start it ({silence})")


def _why_docker_is_silent() -> str:
    """In a few words; empty if it runs compose files."""
    try:
        run(["docker", "info", "--format", "{{.ServerVersion}}"], timeout_seconds=_ANSWER_SECONDS)
    except FileNotFoundError:
        return "there is no docker command"
    except CommandError as error:
        return str(error).splitlines()[-1].strip()
    return "" if succeeds(["docker", "compose", "version"]) else "docker has no compose command"


def _is_debian() -> bool:
    return platform.system() == "Linux" and distribution(Path("/etc/os-release").read_text()) == "debian"
