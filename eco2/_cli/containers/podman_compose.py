"""Runs Compose commands with a pinned podman-compose, and with a Podman that the user has installed."""

import importlib.util
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from eco2._base.cache import Cache
from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import get_cache_root
from eco2._base.processes import command_succeeds, run_in_terminal
from eco2._cli.containers import project
from eco2._cli.containers.compose import Compose
from eco2._cli.containers.variables import read_default_images
from lab.builder.python_environments import ensure_environment

_REQUIREMENTS = Path(__file__).with_name("requirements.lock")
_LAUNCHER = Path(__file__).with_name("podman_launcher.py")
_DOCKER_HOST_NAME = re.compile(r"(?<=[/@])host\.docker\.internal(?![\w.-])")


def podman_compose_command(*files: Path) -> tuple[str, ...]:
    """Returns the command for these Compose files. It installs podman-compose into the cache. Raises ``CliError``."""
    if not importlib.util.find_spec("ensurepip"):
        raise CliError("podman-compose needs Python's venv module. Install the package python3-venv")
    python = ensure_environment(Cache(get_cache_root()), "podman-compose", _REQUIREMENTS)
    options = ("--in-pod=false", f"--env-file={os.devnull}", *(f"--file={file}" for file in files))
    # From Python 3.14 on, podman-compose would print a warning that users cannot act on. Without -P, the launcher
    # would import this file instead of podman-compose.
    return (str(python), "-Wignore::DeprecationWarning", "-P", str(_LAUNCHER), *options)


class BasePodmanCompose(Compose):
    """podman-compose. Subclasses provide the images."""

    @property
    def variables(self) -> dict[str, str]:
        """The environment, including ``.env``, which podman-compose would parse differently from Docker."""
        # Podman has its own name for this machine. Older versions know neither Docker's name nor "host-gateway".
        values = {"WORKER_EXTRA_HOST": "localhost:127.0.0.1", **self.compose_variables}
        if url := values.get("MODEL_BASE_URL"):
            values["MODEL_BASE_URL"] = _DOCKER_HOST_NAME.sub("host.containers.internal", url, count=1)
        return values

    def create_containers(self) -> None:
        say("starting the containers ...")
        # Use --no-deps, because Podman does not restart a container if one of its dependencies has exited, which
        # one-off services do.
        self.read("up", "--no-start", "--no-deps", "--remove-orphans")


class UserPodmanCompose(BasePodmanCompose):
    """The user's own Podman, which may be rootless. It keeps its settings, and uses the same images as Docker."""

    @contextmanager
    def prepare_images(self) -> Iterator[None]:
        self._check_network()
        for variable, default in read_default_images(self.checkout.root / "compose.yaml").items():
            if self.has_kafka or not variable.startswith("KAFKA_"):
                self.environment[variable] = self._pull_image(self.compose_variables.get(variable) or default)
        self._pull_or_build("APP_IMAGE", "app")
        if self.has_builtin_model:
            options = ("--file=app/builtin_model/Dockerfile", "--target=service")
            self._pull_or_build("BUILTIN_MODEL_IMAGE", "builtin-model", *options)
            self.fetch_weights(self.environment["BUILTIN_MODEL_IMAGE"])
        yield

    def _check_network(self) -> None:
        """Raises ``CliError`` unless Podman uses netavark. With CNI, containers may not find each other by name."""
        if not re.search(r'"networkBackend":\s*"netavark"', self.run_engine("info", "--format=json")):
            raise CliError(
                "Podman must be version 4 or newer, with the network backend netavark. Install netavark and "
                'aardvark-dns, and set network_backend = "netavark" in containers.conf'
            )

    def _pull_or_build(self, variable: str, name: str, *options: str) -> None:
        """Pulls the image that the variable names, or else builds one."""
        image = self.compose_variables.get(variable)
        self.environment[variable] = self._pull_image(image) if image else self._build_image(name, *options)

    def _pull_image(self, image: str) -> str:
        if not command_succeeds([self.engine, "image", "exists", image], self.variables):
            self._run_or_raise("pull", image)
        return image

    def _build_image(self, name: str, *options: str) -> str:
        """Returns the image's ID, because podman-compose would keep a container whose tag has moved."""
        tag = f"localhost/{self.compose_variables[project.NAME]}-{name}"
        self._run_or_raise("build", f"--tag={tag}", *options, "app")
        return self.run_engine("image", "inspect", "--format={{.Id}}", tag).strip()

    def _run_or_raise(self, *words: str) -> None:
        if run_in_terminal([self.engine, *words], cwd=self.checkout.root, environment=self.variables):
            raise CliError(f"`podman {words[0]}` failed; see its error above")
