"""The command that runs compose files."""

import os
import subprocess
from abc import ABC, abstractmethod
from dataclasses import dataclass, field

from lab.commands import run
from lab.containers import weights
from lab.containers.variables import BUILTIN, NAME, read
from lab.errors import LabError
from lab.layout import Checkout


@dataclass(kw_only=True)
class Compose(ABC):
    """``docker compose``, or a program that takes the same words."""

    engine: str
    """The command for single containers."""
    command: tuple[str, ...]
    checkout: Checkout
    environment: dict[str, str] = field(default_factory=dict)
    """What it needs beside the caller's own variables."""
    profiles: tuple[str, ...] = ()
    """Which services run beside those that always do."""

    @abstractmethod
    def up(self) -> None:
        """Start all containers, and new ones where something has changed. Raises ``LabError``."""

    @property
    def variables(self) -> dict[str, str]:
        """For every command, also those for single containers."""
        return {**os.environ, **self.environment}

    @property
    def has_builtin_model(self) -> bool:
        return self.environment.get("MODEL") == BUILTIN

    def _fetch_weights(self) -> None:
        """The built-in model's image must be there."""
        given = {**read(self.checkout.folder / NAME), **self.variables}
        image = given.get("BUILTIN_MODEL_IMAGE") or "eco2-builtin-model"
        self.environment["WEIGHTS_MOUNT"] = weights.fetch(self.engine, image, given, self.checkout.folder)

    @property
    def _command(self) -> tuple[str, ...]:
        return (*self.command, *(f"--profile={profile}" for profile in self.profiles))

    def read(self, *words: str) -> str:
        """What a command prints. Raises ``CommandError``."""
        return run([*self._command, *words], cwd=self.checkout.root, environment=self.environment)

    def show(self, *words: str) -> int:
        """Run a command in this terminal; returns its exit code."""
        command = [*self._command, *words]
        return subprocess.run(command, cwd=self.checkout.root, env=self.variables, check=False).returncode


class DockerCompose(Compose):
    """Docker's own. It pulls and builds what is missing, and shows its progress."""

    def up(self) -> None:
        self._do("build")
        if self.has_builtin_model:
            self._fetch_weights()
        self._do("up", "--detach", "--remove-orphans")

    def _do(self, *words: str) -> None:
        if self.show(*words):
            raise LabError("the containers did not start; Docker's reason stands above")
