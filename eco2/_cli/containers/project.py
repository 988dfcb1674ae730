"""Gives each folder its own Compose project, which names its containers and volumes.

The name is stored in ``.env``, where ``docker compose`` also reads it, with a record of the folder that owns it.
"""

import base64
import hashlib
import json
import os
import re
import secrets
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import quote, unquote

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.containers import env_file, variables
from eco2._cli.containers.compose import Compose

NAME = "COMPOSE_PROJECT_NAME"
PRIVATE_NAME = "ECO2_PROJECT"
"""The installed command uses this variable instead, so that the user's own Compose files do not join the project."""
OWNER = "ECO2_PROJECT_OWNER"
"""This variable records the project's name, and the inode and path of the folder that owns it."""

_RECORD = re.compile(r"(?P<project>[^:]+):(?P<inode>\d+):(?P<path>.+)")
_EMPTY_TAR = "\0" * 1024
_SALT_BYTES = 4
_WORDS_LENGTH = 24


def resolve_project_name(compose: Compose) -> None:
    """Sets this folder's project in ``compose`` and ``.env``, unless the environment names one.

    Raises ``CliError``.
    """
    if os.environ.get(NAME):
        return
    folder = compose.checkout.folder.resolve()
    folder_variables = variables.read_variables(folder / variables.NAME)
    key = PRIVATE_NAME if compose.checkout.called_in and not folder_variables.get(NAME) else NAME
    if folder_variables.get(key):
        project = (
            folder_variables[key]
            if _should_keep_name(folder, folder_variables, key)
            else _generate_project_name(folder)
        )
    elif variables.has_passwords(folder_variables) and OWNER not in folder_variables:
        project = _claim_default_name(compose) or _generate_project_name(folder)
    else:
        project = _generate_project_name(folder)
    compose.environment[NAME] = project
    values = {key: project, OWNER: f"{project}:{folder.stat().st_ino}:{quote(bytes(folder))}"}
    if not values.items() <= folder_variables.items():
        env_file.append_variables(folder / variables.NAME, values, without=values)


def _should_keep_name(folder: Path, folder_variables: Mapping[str, str], key: str) -> bool:
    """Returns true for a moved folder and false for a copy. Raises ``CliError`` if it could be either."""
    project = folder_variables[key]
    record = _RECORD.fullmatch(folder_variables.get(OWNER, ""))
    if not record or record["project"] != project:
        # The user chose this name.
        return True
    before = Path(unquote(record["path"], errors="surrogateescape"))
    if before.resolve() == folder or (before.exists() and before.samefile(folder)):
        return True
    if variables.read_variables(before / variables.NAME).get(key) == project:
        _print_notice(f"this folder is a copy of {before}, so it gets its own containers and data")
        return False
    if int(record["inode"]) == folder.stat().st_ino:
        return True
    raise CliError(
        f"the data of the project {project} belonged to {before}. If that folder was moved here, delete the line "
        f"{OWNER} from {variables.NAME} to keep the data. If this is a copy, delete the line {key} to start empty"
    )


def _generate_project_name(folder: Path) -> str:
    """Returns a name with a random suffix. A hash of the path would collide with a later checkout at that path."""
    words = "-".join(_folder_name_words(folder))[:_WORDS_LENGTH].strip("-")
    return "-".join(filter(None, ("eco2", words.removeprefix("eco2").strip("-"), secrets.token_hex(4))))


def _folder_name_words(folder: Path) -> list[str]:
    return re.findall(r"[a-z0-9]+", folder.name.lower())


def _legacy_project_name(checkout: Checkout) -> str:
    """Returns the project name that earlier releases used without recording it. All checkouts shared that name."""
    folder = checkout.called_in
    if folder is None:
        return str(re.findall(r"(?m)^name: (.+)$", (checkout.root / "compose.yaml").read_text())[0])
    return "-".join(("eco2", *_folder_name_words(folder), hashlib.sha256(bytes(folder)).hexdigest()[:6]))


def _claim_default_name(compose: Compose) -> str | None:
    """Returns the default name if its data belongs to this folder, and marks it as claimed with an empty volume."""
    project = _legacy_project_name(compose.checkout)
    volumes = compose.run_engine("volume", "ls", "--quiet").split()
    claim = f"{project}_claimed"
    if f"{project}_postgres" not in volumes:
        return None
    if compose.checkout.called_in:
        return project
    if claim in volumes or not _has_started_last(compose, project):
        _print_notice(
            f"another checkout has used the project {project} last, so this one gets its own containers and data. "
            f"To use the data of {project} here, set {NAME}={project} in {variables.NAME}"
        )
        return None
    compose.run_engine("volume", "create", claim)
    return project


def _has_started_last(compose: Compose, project: str) -> bool:
    """Returns whether this folder started the project last.

    The containers' labels name the folder. Without containers, the password hashes in the broker's definitions do.
    """
    if containers := compose.containers(project):
        label = '--format={{index .Config.Labels "com.docker.compose.project.working_dir"}}'
        folder = Path(compose.run_engine("inspect", "--type=container", label, containers[0]).strip())
        if (folder / variables.NAME).exists():
            return folder.samefile(compose.checkout.folder)
    password = compose.compose_variables.get("RABBITMQ_PASSWORD_SCAN_API", "").encode()
    hashes = (base64.b64decode(user["password_hash"]) for user in _read_broker_users(compose, project))
    return any(
        hashlib.sha256(password_hash[:_SALT_BYTES] + password).digest() == password_hash[_SALT_BYTES:]
        for password_hash in hashes
    )


def _read_broker_users(compose: Compose, project: str) -> list[dict[str, str]]:
    """Reads the broker's users from a volume. That needs a container, which never runs and has an empty image."""
    image = compose.run_engine("import", "-", stdin=_EMPTY_TAR).split()[-1]
    volume = f"--volume={project}_definitions:/definitions:ro"
    container = compose.run_engine("create", "--network=none", volume, image, "none").strip()
    try:
        with tempfile.TemporaryDirectory() as copy:
            compose.run_engine("cp", f"{container}:/definitions/.", copy)
            file = Path(copy, "definitions.json")
            users: list[dict[str, str]] = json.loads(file.read_text())["users"] if file.exists() else []
            return users
    finally:
        compose.run_engine("rm", container)
        compose.run_engine("rmi", image)


def _print_notice(text: str) -> None:
    """Writes to stderr, because stdout may be redirected to a backup file."""
    sys.stderr.write(f"note: {text}\n")
