"""Finds the user's container engine: Docker or Podman."""

import shutil

from lab.errors import LabError

from ..subprocesses import ProgramError, call

_SECONDS = 30


def engine_name() -> str:
    """Returns the engine to use in commands that are suggested to the user."""
    return "podman" if shutil.which("podman") and not shutil.which("docker") else "docker"


def running_engine() -> str:
    """Returns the first engine that responds. Raises ``LabError``."""
    silences = []
    for engine in ("docker", "podman"):
        try:
            if engine == "docker" and "podman" in call(engine, "--version", seconds=_SECONDS).lower():
                continue
            call(engine, "info", seconds=_SECONDS)
        except ProgramError as error:
            silences.append(str(error).rstrip("."))
        else:
            return engine
    raise LabError(
        f"Neither Docker nor Podman is available ({'; '.join(silences)}). Start one of them, or build the image "
        "elsewhere and pass it with --image SETTING=NAME:TAG."
    )
