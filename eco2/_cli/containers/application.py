"""Starts the application, waits until it is ready, and stops it."""

import os
import shlex
import socket
import time
from collections.abc import Collection, Mapping
from pathlib import Path

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._base.processes import CommandError
from eco2._cli.containers import broker, issuer, model_trial, project, variables
from eco2._cli.containers.compose import Compose
from eco2._cli.containers.engine import find_engine, uses_lab_images
from eco2._cli.containers.watch import FailureWatcher, watch_for_failures

_HEALTH_PORT = 9000
_OTHER_HEALTH_ADDRESSES = {"gateway": "gateway:9001", "scan-api": "scan-api:8000", "builtin-model": "model:9000"}
_READY_SECONDS = 180
_EXEC_SECONDS = 30
"""How long the API's container may take to start."""


def start_application(checkout: Checkout) -> None:
    """Starts the application and prints how to use it. Raises ``CliError``."""
    launch_application(*prepare_project(checkout))


def prepare_project(checkout: Checkout) -> tuple[Compose, dict[str, int]]:
    """Completes the project's ``.env``, and returns its engine and published ports. Raises ``CliError``."""
    compose_file = checkout.root / "compose.yaml"
    file = checkout.folder / variables.NAME
    ports = variables.get_published_ports(variables.read_variables(file), compose_file)
    compose = find_engine(checkout)
    project.resolve_project_name(compose)
    variables.ensure_passwords(file, compose_file)
    if not uses_lab_images():
        broker.choose_official_image(compose)
    if not compose.read("ps", "--quiet").strip():
        _check_free({name: port for name, port in ports.items() if name != "KAFKA_PORT" or compose.has_kafka})
    return compose, ports


def launch_application(compose: Compose, ports: Mapping[str, int]) -> None:
    """Starts a prepared project and prints how to use it. Raises ``CliError``."""
    launch_containers(compose)
    issuer.check_keys(ports["API_PORT"], compose.compose_variables)
    model_trial.try_language_model(compose)
    _print_next_steps(compose.checkout, ports)


def stop_application(checkout: Checkout, *, delete_data: bool) -> None:
    """Stops this folder's application. Raises ``CliError``."""
    if has_run(checkout):
        remove_containers(_open_own_compose_project(checkout), delete_data=delete_data)
        say(f"stopped the containers and {'deleted' if delete_data else 'kept'} their data")
    else:
        say(f"nothing to stop: {_not_started_message(checkout)}")


def run_compose(checkout: Checkout, *arguments: str) -> int:
    """Runs a Compose command in this terminal, for all services that have containers. Raises ``CliError``."""
    if not has_run(checkout):
        raise CliError(_not_started_message(checkout))
    compose = _open_own_compose_project(checkout)
    present = (name for name in variables.PROFILES if compose.containers(compose.compose_variables[project.NAME], name))
    return compose.with_profiles(*present).run_in_terminal(*arguments)


def has_run(checkout: Checkout) -> bool:
    return variables.has_passwords(variables.read_variables(checkout.folder / variables.NAME))


def _not_started_message(checkout: Checkout) -> str:
    return f"`{checkout.command('run')}` has not started the application in this folder"


def _open_own_compose_project(checkout: Checkout) -> Compose:
    compose = find_engine(checkout)
    project.resolve_project_name(compose)
    return compose


def launch_containers(compose: Compose) -> None:
    """Starts all containers and waits until each service is ready. Raises ``CliError``."""
    with compose.prepare_images():
        lacks_feature_flags = broker.check_data(compose)
        compose.create_containers()
    with watch_for_failures(compose) as watch:
        watch.run("up", "--detach", quiet=not compose.shows_progress)
        _wait_until_ready(compose, watch)
    if lacks_feature_flags:
        broker.enable_feature_flags(compose)


def remove_containers(compose: Compose, *, delete_data: bool) -> None:
    """Removes all containers, and optionally their data. Raises ``CliError``."""
    # Include the profiles that are now disabled. A graceful shutdown is not needed if the data is deleted.
    everything = compose.with_profiles(*variables.PROFILES)
    everything.read("down", "--remove-orphans", *(["--volumes", "--timeout=1"] if delete_data else []))


def _check_free(ports: Mapping[str, int]) -> None:
    """Fails early if a port is in use. Docker would report that late, and Podman in a very long message."""
    for name, port in ports.items():
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError as error:
                raise CliError(f"port {port}: {error.strerror}. Choose another port with {name}={port + 1}") from error


def _wait_until_ready(compose: Compose, watch: FailureWatcher) -> None:
    program = Path(__file__).with_name("readiness.py").read_text()
    deadline = time.monotonic() + _EXEC_SECONDS
    while True:
        try:
            compose.read("exec", "-T", "scan-api", "true")
            break
        except CommandError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)
    pages = list_health_pages(compose.profiles, has_builtin_model=compose.has_builtin_model)
    watch.run_readiness_check("exec", "-T", "scan-api", "python", "-c", program, str(_READY_SECONDS), *pages)


def list_health_pages(profiles: Collection[str], *, has_builtin_model: bool) -> list[str]:
    """Returns the readiness URLs of the services that Compose starts. Those that serve metrics have one."""
    from infra.application import topology  # At the top, it would slow the start of every command.

    services = [service for service in topology.ALL_SERVICES if service.measured]
    is_started = {
        "builtin-model": has_builtin_model,
        "authz": variables.AUTHZ in profiles,
        **{service.name: variables.KAFKA in profiles for service in services if topology.Server.KAFKA in service.uses},
    }
    names = [service.name for service in services if is_started.get(service.name, True)]
    addresses = [_OTHER_HEALTH_ADDRESSES.get(name, f"{name}:{_HEALTH_PORT}") for name in names]
    return [f"http://{address}/readyz" for address in addresses]


def _print_next_steps(checkout: Checkout, ports: Mapping[str, int]) -> None:
    """Prints the addresses, and as the last line a command that scans a sample photo."""
    login = f"user: administrator, password: see {variables.NAME}"
    say(f"RabbitMQ management UI http://localhost:{ports['MANAGEMENT_PORT']} ({login})")
    say(f"API http://localhost:{ports['API_PORT']}")
    photo = checkout.root / "examples" / "photos" / "pan.jpg"
    arguments = [str(photo)] if checkout.called_in else [f"PHOTO={photo.relative_to(checkout.root)}"]
    # A port from the environment may have been set for this command only.
    port = f"API_PORT={ports['API_PORT']} " if os.environ.get("API_PORT") else ""
    say(f"{port}{checkout.command('scan')} {shlex.join(arguments)}")
