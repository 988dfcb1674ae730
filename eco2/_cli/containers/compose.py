"""Runs Compose commands with Docker or a compatible program."""

import json
import os
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from typing import ClassVar, Self

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._base.processes import run, run_in_terminal
from eco2._cli.containers import weights
from eco2._cli.containers.variables import BUILTIN, KAFKA, NAME, PROFILES, effective_variables, get_model_timeout

ENGINE_SECONDS = 900
"""The timeout of a command that shows no progress. Stopping services one after another can take minutes."""


@dataclass(kw_only=True)
class Compose(ABC):
    """``docker compose``, or a program that accepts the same arguments."""

    shows_progress: ClassVar[bool] = False
    """Whether the output of its ``up`` is meant for people."""

    engine: str
    """The command for single containers."""
    command: tuple[str, ...]
    checkout: Checkout
    environment: dict[str, str] = field(default_factory=dict)
    """Variables that are added to the caller's environment."""
    profiles: tuple[str, ...] = ()
    """The enabled profiles, whose services run in addition to the default ones."""

    @abstractmethod
    def prepare_images(self) -> AbstractContextManager[None]:
        """Builds the images and fetches the weights, so that the block can create containers. Raises ``CliError``."""

    @abstractmethod
    def create_containers(self) -> None:
        """Creates missing containers and replaces outdated ones, without starting them. Raises ``CliError``."""

    @property
    def variables(self) -> dict[str, str]:
        """The environment of all Compose and engine commands."""
        return {**os.environ, **self.environment}

    @property
    def compose_variables(self) -> dict[str, str]:
        """The variables that the compose files get. Raises ``CliError``."""
        return {**effective_variables(self.checkout.folder / NAME), **self.environment}

    @property
    def has_kafka(self) -> bool:
        return KAFKA in self.profiles

    @property
    def has_builtin_model(self) -> bool:
        return self.environment.get("MODEL") == BUILTIN

    def with_profiles(self, *profiles: str) -> Self:
        """Returns a copy with these profiles also enabled."""
        return replace(self, profiles=tuple(sorted({*self.profiles, *profiles})))

    def run_engine(self, *arguments: str, stdin: str | None = None) -> str:
        """Runs a command of the engine itself and returns its output. Raises ``CommandError``."""
        return run([self.engine, *arguments], stdin=stdin, environment=self.variables, timeout_seconds=ENGINE_SECONDS)

    def containers(self, project: str, service: str = "") -> list[str]:
        """Returns the ids of a project's containers, including stopped ones. Raises ``CommandError``."""
        labels = [f"project={project}", *([f"service={service}"] if service else [])]
        filters = (f"--filter=label=com.docker.compose.{label}" for label in labels)
        return self.run_engine("ps", "--all", "--quiet", "--no-trunc", *filters).split()

    def fetch_weights(self, image: str) -> None:
        """Fetches the weights in a container of the built-in model's ``image``."""
        self.environment["WEIGHTS_MOUNT"] = weights.fetch_weights(
            self.engine, image, self.compose_variables, self.checkout.folder
        )

    @property
    def command_with_profiles(self) -> tuple[str, ...]:
        return (*self.command, *(f"--profile={profile}" for profile in self.profiles))

    def read(self, *arguments: str) -> str:
        """Runs a Compose command and returns its output. Raises ``CommandError``."""
        command = [*self.command_with_profiles, *arguments]
        # A command that stops scan-worker waits for its model calls.
        seconds = ENGINE_SECONDS + get_model_timeout(self.compose_variables)
        return run(command, cwd=self.checkout.root, environment=self.variables, timeout_seconds=seconds)

    def run_in_terminal(self, *arguments: str) -> int:
        """Runs a Compose command in this terminal and returns its exit code."""
        command = [*self.command_with_profiles, *arguments]
        # Podman would print most log lines on stderr, past a pipe.
        stderr = subprocess.STDOUT if self.engine == "podman" and arguments[:1] == ("logs",) else None
        return run_in_terminal(command, cwd=self.checkout.root, environment=self.variables, stderr=stderr)


class DockerCompose(Compose):
    """Docker's Compose plugin, which pulls and builds missing images and shows its progress."""

    shows_progress = True

    @contextmanager
    def prepare_images(self) -> Iterator[None]:
        if self.compose_variables.get("APP_IMAGE"):
            self.environment["APP_PULL_POLICY"] = self.compose_variables.get("APP_PULL_POLICY") or "missing"
        else:
            self._run_or_raise("build", "definitions")
        if self.has_builtin_model:
            if not self.compose_variables.get("BUILTIN_MODEL_IMAGE"):
                self._run_or_raise("build", "model")
            self.fetch_weights(self.get_service_image("model"))
        yield

    def get_service_image(self, service: str) -> str:
        """Returns a service's image. ``config --images`` would also list the images of its dependencies."""
        return str(json.loads(self.read("config", "--format=json"))["services"][service]["image"])

    def create_containers(self) -> None:
        self._remove_unwanted()
        self._run_or_raise("up", "--no-start", "--remove-orphans")

    def _remove_unwanted(self) -> None:
        """Removes the containers of disabled profiles, which Docker does not count as orphans."""
        everything = self.with_profiles(*PROFILES)
        wanted, known = (set(compose.read("config", "--services").split()) for compose in (self, everything))
        if unwanted := sorted(known - wanted):
            everything.read("rm", "--stop", "--force", *unwanted)

    def _run_or_raise(self, *arguments: str) -> None:
        if self.run_in_terminal(*arguments):
            raise CliError("Docker could not create the containers; see its error above")
