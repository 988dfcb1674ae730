"""Finds the user's container engine: Docker or Podman.

`make run` imports this module, so it may use only the standard library.
"""

import shutil
from contextlib import suppress

from eco2._base.errors import CliError
from eco2._base.subprocesses import ProgramError, call_program

_SECONDS = 30
_PROBES = {"docker": ("version", "--format", "{{.Server.Version}}"), "podman": ("info",)}
"""Unlike `docker info --format`, Docker's probe fails without a daemon in every version of the client."""


def engine_name() -> str:
    """Returns the engine to use in commands that are suggested to the user."""
    return "podman" if shutil.which("podman") and not shutil.which("docker") else "docker"


def find_engine_problem(engine: str) -> str:
    """Returns what the user must do before the engine can be used, or "" if it responds."""
    if not shutil.which(engine):
        return f"install {engine.capitalize()} (there is no {engine} command)"
    try:
        call_program(engine, *_PROBES[engine], seconds=_SECONDS)
    except ProgramError as error:
        reason = str(error).removeprefix(f"{engine} says: ")
        if engine == "docker" and "permission denied" in reason.lower():
            return f"join the group `docker` with `sudo usermod -aG docker $USER`, and log in again ({reason})"
        return f"start {engine.capitalize()} ({reason})"
    return ""


def find_running_engine() -> str:
    """Returns the first engine that responds. Raises ``CliError``."""
    problems = []
    for engine in ["podman"] if is_docker_podman_alias() else _PROBES:
        if not (problem := find_engine_problem(engine)):
            return engine
        problems.append(problem)
    raise CliError(
        f"Neither Docker nor Podman is available: {', or '.join(problems)}. Alternatively, build the image elsewhere "
        "and pass it to `eco2 setup` with --image SETTING=NAME:TAG, or to `eco2 deploy` with --image NAME:TAG."
    )


def is_docker_podman_alias() -> bool:
    with suppress(ProgramError):
        return "podman" in call_program("docker", "--version", seconds=_SECONDS).lower()
    return False
