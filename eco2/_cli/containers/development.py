"""Runs the application from the working tree. In each container, compose/dev/reload.py restarts the service."""

import importlib.util
import json
import platform
import sys
import venv
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from eco2._base.cache import Cache, content_hash
from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout, get_cache_root
from eco2._base.processes import run
from eco2._cli.containers import variables
from eco2._cli.containers.application import launch_application, prepare_project
from eco2._cli.containers.compose import Compose
from eco2._cli.containers.watch import exits_soon, run_in_background
from infra.application import topology
from lab.builder.python_environments import LOCKED_INSTALL

APPLIED_AT_START = (
    "app/topology_model",
    "app/builtin_model",
    "app/db/migrations",
    "app/definitions.py",
    "app/Dockerfile",
    "app/gateway",
    "app/requirements.lock",
    "app/topology.py",
    "compose",
    "compose.yaml",
    "lab/model",
)
"""The inputs of the images, the broker, the database schema, the gateway and the model, which no reload updates."""


def run_from_working_tree(checkout: Checkout) -> None:
    """Starts the application, and shows its logs until Ctrl-C. Raises ``CliError``."""
    if not (checkout.root / "pyproject.toml").is_file():
        raise CliError("`eco2 dev` needs the application's source. Clone the repository, and run `make dev` in it")
    compose, ports = prepare_project(checkout)
    start_inputs = StartInputs(checkout)
    services = _list_reloaded_services(compose)
    compose = replace(compose, command=(*compose.command, f"--file={_write_overrides(compose, services)}"))
    launch_application(compose, ports)
    with suppress(KeyboardInterrupt):
        _follow_logs(compose, services, start_inputs)
    say(f"stopped showing the logs. `{checkout.command('stop')}` stops the containers")


class StartInputs:
    """Detects changes to the files that take effect only when the application starts."""

    def __init__(self, checkout: Checkout) -> None:
        self._paths = {name: checkout.root / name for name in APPLIED_AT_START}
        self._paths[variables.NAME] = checkout.folder / variables.NAME
        self._hashes: dict[str, str] = {}
        self.find_changes()

    def find_changes(self) -> list[str]:
        """Returns the files and folders whose content has changed since the last call."""
        previous = dict(self._hashes)
        for name, path in self._paths.items():
            # An editor may be replacing the file. The next call reads it.
            with suppress(FileNotFoundError):
                self._hashes[name] = content_hash(path)
        return [name for name, digest in self._hashes.items() if previous.get(name) != digest]


def _list_reloaded_services(compose: Compose) -> list[str]:
    """Returns the enabled services that run the application's code, except one-off jobs."""
    own = {service.name for service in topology.ALL_SERVICES if service.command and not service.is_job}
    return sorted(own.intersection(compose.read("config", "--services").split()))


def _write_overrides(compose: Compose, services: Sequence[str]) -> Path:
    """Writes a Compose file that mounts the source into the services, and starts their commands through the watcher."""
    watcher = _ensure_watcher(compose.checkout.root / "compose" / "dev" / "requirements.lock")
    # A Podman machine does not forward the host's file events.
    must_poll = compose.engine == "podman" and sys.platform != "linux"
    overrides = {
        "entrypoint": ["python", "/opt/dev/reload.py"],
        "volumes": ["./app:/srv/app:ro,z", "./compose/dev:/opt/dev:ro,z", f"{watcher}:/opt/watcher:ro,z"],
        "environment": {
            "PYTHONPATH": "/opt/watcher",
            "PYTHONBREAKPOINT": "celery.contrib.rdb.set_trace",
            "PYTHONWARNINGS": "ignore:You're running the worker with superuser privileges",
            "WATCHFILES_FORCE_POLLING": "true" if must_poll else "${WATCHFILES_FORCE_POLLING:-false}",
            # There is no other replica to which clients could move.
            "DRAIN_SECONDS": "0.1",
        },
        # With a umask such as 027, only root can read the source with both rootful and rootless engines.
        "user": "0:0",
        "cap_drop": ["ALL"],
        "cap_add": ["DAC_OVERRIDE"],
    }
    file = compose.checkout.scratch / "compose.dev.json"
    file.parent.mkdir(exist_ok=True)
    file.write_text(json.dumps({"services": dict.fromkeys(services, overrides)}, indent=2))
    return file


def _ensure_watcher(lock_file: Path) -> Path:
    """Returns a cached folder with watchfiles for the containers' platform. Raises ``CliError``."""
    cache = Cache(get_cache_root())
    architecture = platform.machine().replace("arm64", "aarch64")
    wheel_options = (f"--platform=manylinux2014_{architecture}", "--python-version=3.13")

    def install_watcher(directory: Path) -> None:
        if not importlib.util.find_spec("ensurepip"):
            raise CliError("installing the file watcher needs Python's venv module. Install the package python3-venv")
        say("installing the file watcher, one time ...")
        with cache.temporary_directory() as installer:
            # On macOS, a copy of uv's or mise's Python does not find its library.
            venv.create(installer, with_pip=True, symlinks=True)
            options = (*LOCKED_INSTALL, *wheel_options, f"--target={directory}", f"--requirement={lock_file}")
            run([installer / "bin" / "python", "-m", "pip", "install", *options])

    return cache.ensure("watcher", content_hash(lock_file, *wheel_options), install_watcher)


def _follow_logs(compose: Compose, services: Sequence[str], start_inputs: StartInputs) -> None:
    """Shows new log lines, and reports changes that a reload does not apply. Raises ``CliError``."""
    names = ["--names"] if compose.engine == "podman" else []
    with run_in_background(compose, ["logs", "--follow", "--tail=0", *names, *services]) as logs:
        say("watching app/ for changes. Press Ctrl-C to stop showing the logs")
        while not exits_soon(logs):
            for name in start_inputs.find_changes():
                say(f"{name} has changed. To apply it, press Ctrl-C and run `{compose.checkout.command('dev')}` again")
    if logs.returncode:
        raise CliError("could not follow the containers' logs; see the error above")
