"""Runs podman-compose so that it passes the containers' variables to Podman in the environment.

podman-compose would pass them as arguments, and every user of the machine could read the passwords in the process list.
This file runs as a script in podman-compose's own Python environment, so it imports nothing from this project.
"""

import asyncio
import importlib
import os
from collections.abc import Container, Sequence
from itertools import pairwise
from typing import Any


def split_variables(command: Sequence[str], names: Container[str]) -> tuple[list[str], dict[str, str]]:
    """Turns each ``--env NAME=VALUE`` of ``names`` into ``--env NAME``. Returns the command and the values."""
    arguments = [command[0]]
    variables = {}
    for option, argument in pairwise(command):
        name, equals, value = argument.partition("=")
        if option in ("-e", "--env") and equals and name in names:
            variables[name] = value
            arguments.append(name)
        else:
            arguments.append(argument)
    return arguments, variables


def main() -> None:
    module = importlib.import_module("podman_compose")
    create_subprocess = asyncio.create_subprocess_exec

    async def create_with_environment(*command: str, **options: Any) -> asyncio.subprocess.Process:
        # Only declared names are moved, because the container's own command may have an option -e too.
        environments = (container.get("environment") for container in module.podman_compose.containers)
        names = {name for environment in environments for name in module.norm_as_dict(environment)}
        arguments, variables = split_variables(command, names)
        return await create_subprocess(*arguments, env={**os.environ, **variables}, **options)

    asyncio.create_subprocess_exec = create_with_environment  # type: ignore[assignment]
    module.main()


if __name__ == "__main__":
    main()
