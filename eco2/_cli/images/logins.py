"""Reads the credentials that `docker login` and `podman login` store in files or credential helpers."""

import base64
import json
import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from eco2._base.errors import CliError
from eco2._base.subprocesses import ProgramError, call_program

DOCKER_HUB = "docker.io"
_HUB_AS_STORED = "https://index.docker.io/v1/"
_IDENTITY_TOKEN = "<token>"
_HELPER_SECONDS = 60
"""This is long because a keychain may prompt for its password."""


class LoginError(CliError):
    """A stored login cannot be read."""


@dataclass(frozen=True)
class Login:
    user: str
    secret: str = field(repr=False)

    @property
    def is_identity_token(self) -> bool:
        """Whether the secret is an OAuth 2 refresh token, as issued by Azure's registries."""
        return self.user == _IDENTITY_TOKEN


def find_stored_logins(host: str, repository: str) -> Iterator[Login]:
    """Yields the stored logins for this registry: first Docker's, then Podman's. Raises ``LoginError``."""
    for file in _list_auth_files():
        try:
            login = _login_from_file(json.loads(file.read_bytes() or "{}"), host, repository)
        except (FileNotFoundError, NotADirectoryError, PermissionError):
            continue
        except (OSError, ValueError, AttributeError, TypeError):
            raise LoginError(f"{file} is not a valid login file. Fix it, or delete it and log in again.") from None
        if login:
            yield login


def _list_auth_files() -> list[Path]:
    variables = os.environ
    docker = Path(variables.get("DOCKER_CONFIG") or Path.home() / ".docker", "config.json")
    if auth_file := variables.get("REGISTRY_AUTH_FILE"):
        return [docker, Path(auth_file)]
    folders = (variables.get("XDG_RUNTIME_DIR"), variables.get("XDG_CONFIG_HOME") or Path.home() / ".config")
    podman = [Path(folder, "containers", "auth.json") for folder in folders if folder]
    if not variables.get("XDG_RUNTIME_DIR") and hasattr(os, "getuid"):
        podman.insert(0, Path("/run/containers", str(os.getuid()), "auth.json"))
    return [docker, *podman]


def _login_from_file(content: Mapping[str, Any], host: str, repository: str) -> Login | None:
    helpers = {_normalize_scope(key): name for key, name in (content.get("credHelpers") or {}).items()}
    helper = helpers.get(host, content.get("credsStore"))
    if helper and (login := _login_from_helper(helper, host)):
        return login
    entries = {_normalize_scope(key): entry for key, entry in (content.get("auths") or {}).items()}
    # Podman also stores logins for a path within a registry. The most specific one applies.
    matching = [scope for scope in entries if f"{host}/{repository}/".startswith(f"{scope}/")]
    entry = entries[max(matching, key=len)] if matching else {}
    if entry.get("identitytoken"):
        return Login(_IDENTITY_TOKEN, entry["identitytoken"])
    user, _, password = base64.b64decode(entry.get("auth", "")).decode().partition(":")
    return Login(user, password) if password else None


def _normalize_scope(key: str) -> str:
    """Normalises a key to HOST or HOST/PATH. A key that is a URL applies to its whole host."""
    scope = key.partition("://")[2].partition("/")[0] if "://" in key else key.rstrip("/")
    return DOCKER_HUB if scope in ("index.docker.io", "registry-1.docker.io") else scope


def _login_from_helper(name: str, host: str) -> Login | None:
    program = f"docker-credential-{name}"
    try:
        answer = json.loads(
            call_program(program, "get", stdin=_HUB_AS_STORED if host == DOCKER_HUB else host, seconds=_HELPER_SECONDS)
        )
        return Login(answer["Username"], answer["Secret"]) if answer["Secret"] else None
    except ProgramError as error:
        # A helper without a login for the host exits with code 1, and prints its message on stdout.
        if str(error).endswith("exit code 1"):
            return None
        raise LoginError(f"The login for {host} cannot be read: {error}") from None
    except (ValueError, KeyError, TypeError):
        raise LoginError(f"The login for {host} cannot be read: {program} returned no credentials.") from None
