"""Finds the user's container engine: Docker or Podman."""

import shutil

from lab.errors import LabError

from ..subprocesses import ProgramError, call

_SECONDS = 30


def engine_name() -> str:
    """Returns the engine to name in a command that the user is to run."""
    return "podman" if shutil.which("podman") and not shutil.which("docker") else "docker"


def running_engine() -> str:
    """Returns the first engine that answers. Raises ``LabError``."""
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
        f"Neither Docker nor Podman answers ({'; '.join(silences)}). Start one of them, or build the image elsewhere "
        "and name it with --image SETTING=NAME:TAG."
    )
