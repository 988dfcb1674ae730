"""Reads the variables of the Compose files from ``.env``, and generates the passwords that are stored there."""

import os
import re
import secrets
from collections.abc import Mapping
from pathlib import Path

from eco2._base.console import say_to_stderr
from eco2._base.errors import CliError
from eco2._cli.containers import env_file

NAME = ".env"
BUILTIN = "builtin"
STAND_IN = "stand-in"
AUTHZ = "authz"
KAFKA = "kafka"
PROFILES = (AUTHZ, KAFKA)
"""All profiles in compose.yaml. Each has a service of the same name."""
_PASSWORD = re.compile(r"\$\{(\w*PASSWORD\w*)")
_PORT = re.compile(r"\$\{(\w+_PORT):-(\d+)\}")
_IMAGE = re.compile(r"\$\{(\w+_IMAGE):-([\w./-]+:[\w.-]+)\}")
_REGISTRY = re.compile(r"[^/]*[.:][^/]*/")


def read_variables(file: Path) -> dict[str, str]:
    """Returns the file's variables, or none if the file does not exist. Raises ``CliError``."""
    return env_file.read_env_file(file)


def effective_variables(file: Path) -> dict[str, str]:
    """Returns the file's variables, overridden by the environment. Raises ``CliError``."""
    return {**read_variables(file), **os.environ}


def has_passwords(values: Mapping[str, str]) -> bool:
    """Returns whether these variables come from a folder in which the application has been started."""
    return "REDIS_PASSWORD" in values


def ensure_passwords(file: Path, compose_file: Path) -> dict[str, str]:
    """Generates each password that ``compose_file`` needs and the file lacks, and returns the file's variables.

    Existing values are kept. Raises ``CliError``.
    """
    existing = read_variables(file)
    missing = sorted(name for name in set(_PASSWORD.findall(compose_file.read_text())) if not existing.get(name))
    if missing:
        env_file.append_variables(file, {name: secrets.token_hex(16) for name in missing})
    return read_variables(file)


def get_published_ports(values: Mapping[str, str], compose_file: Path) -> dict[str, int]:
    """Returns the host ports that ``compose_file`` publishes, by variable name. Raises ``CliError``.

    The environment overrides ``values``, which overrides the defaults.
    """
    found = {}
    for name, default in _PORT.findall(compose_file.read_text()):
        value = {**values, **os.environ}.get(name) or default
        if not re.fullmatch(r"[0-9]{1,5}", value) or not 0 < int(value) < 2**16:
            raise CliError(f"{name} must be a port number from 1 to 65535 (got {value!r})")
        found[name] = int(value)
    return found


def read_default_images(compose_file: Path) -> dict[str, str]:
    """Returns the official images that ``compose_file`` uses by default, by variable name."""
    return {name: add_registry(image) for name, image in _IMAGE.findall(compose_file.read_text())}


def add_registry(image: str) -> str:
    """Returns the image's full name. Unlike Docker, Podman has no default registry."""
    return image if _REGISTRY.match(image) else f"docker.io/{image}"


def get_enabled_profiles(file: Path) -> tuple[str, ...]:
    """Returns the profiles that EVENT_BUS, AUTH_ISSUER and COMPOSE_PROFILES enable. Raises ``CliError``."""
    values = effective_variables(file)
    bus = values.get("EVENT_BUS") or "rabbitmq"
    if bus not in ("rabbitmq", KAFKA):
        raise CliError(f"EVENT_BUS must be rabbitmq or kafka (got {bus!r})")
    named = [name.strip() for name in values.get("COMPOSE_PROFILES", "").split(",")]
    needed = {AUTHZ: bool(values.get("AUTH_ISSUER")), KAFKA: bus == KAFKA}
    return tuple(name for name in PROFILES if needed[name] or name in named or "*" in named)


def get_model_timeout(values: Mapping[str, str]) -> float:
    """Returns MODEL_TIMEOUT_SECONDS, or 0 if it is not set. Raises ``CliError``."""
    value = values.get("MODEL_TIMEOUT_SECONDS")
    if value and not (re.fullmatch(r"[0-9]+(\.[0-9]+)?", value) and float(value)):
        raise CliError(f"MODEL_TIMEOUT_SECONDS must be a positive number of seconds, such as 600 (got {value!r})")
    return float(value or 0)


def override_invalid_timeout(file: Path) -> dict[str, str]:
    """Warns about an invalid MODEL_TIMEOUT_SECONDS, and returns the variables that replace it with the default.

    Compose could not even stop the containers with it, because it is a part of scan-worker's grace period.
    """
    values = effective_variables(file)
    try:
        get_model_timeout(values)
    except CliError as error:
        say_to_stderr(f"warning: {error}. Using the default.")
        return {"MODEL_TIMEOUT_SECONDS": ""}
    return {}


def get_selected_model(file: Path) -> str:
    """Returns which model the service ``model`` runs. Raises ``CliError``."""
    values = effective_variables(file)
    if values.get("MODEL_BASE_URL"):
        # The service is unused in this case, and the stand-in needs neither weights nor another image.
        return STAND_IN
    name = values.get("MODEL") or BUILTIN
    if name not in (BUILTIN, STAND_IN):
        raise CliError(f"MODEL must be {BUILTIN} or {STAND_IN} (got {name!r}). For another model, set MODEL_BASE_URL")
    return name
