"""Keeps secrets out of the rendered files, by generating an env file and a script that creates the Secrets.

The program runs with a marker in place of each secret. The script substitutes the real value wherever a marker appears
in a Secret's data. A marker anywhere else is an error.
"""

import json
import re
import shlex
from base64 import b64decode
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from eco2._base.errors import CliError
from eco2._cli.render.plan import PlannedResource, find_unknown_paths

SCRIPT = "create-secrets.sh"
EXAMPLE = "secrets.env.example"
_HEAD = Path(__file__).with_name(SCRIPT)
"""The start of the script. ``VARIABLES`` is replaced by the names that it may read."""
_MARK = "from-secrets-env-"
_GENERATED = f"{_MARK}generated-"
PASSWORD_MARKER_ENV = {"ECO2_PASSWORD_MARKER": _GENERATED}
"""With this environment, the library uses a marker with the Secret's namespace and name instead of a password."""
_GENERATED_PASSWORD_HELP = (
    "A password of your choice, with only letters and digits. `openssl rand -hex 24` generates one"
)


def variable_name(key: str) -> str:
    """Return a setting's environment variable, such as ``REDIS_PASSWORD`` for ``redisPassword``."""
    return re.sub(r"[^A-Z0-9]", "_", _to_kebab_case(key).upper())


def make_secret_marker(key: str) -> str:
    """Return a setting's marker. It has only letters and dashes, so that it passes all password checks."""
    return _MARK + _to_kebab_case(key)


def _to_kebab_case(key: str) -> str:
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])|_", "-", key.rpartition(":")[2]).lower()


def check_no_secret_leaks(resources: Iterable[PlannedResource]) -> None:
    """Raise ``CliError`` if a secret's value appears anywhere but in a Secret's data."""
    leaks = [resource.title for resource in resources if resource.is_object and _MARK in str(_public_fields(resource))]
    if leaks:
        raise CliError(f"a secret's value appears in {', '.join(leaks)}: refer to a Secret instead")


def _public_fields(resource: PlannedResource) -> dict[str, Any]:
    hidden = ("data", "stringData") if resource.is_secret else ()
    return {key: value for key, value in resource.inputs.items() if key not in hidden}


def required_secrets(secrets: Sequence[PlannedResource], settings: Mapping[str, str]) -> dict[str, str]:
    """Return the descriptions of the settings and generated passwords that the Secrets need, by key."""
    texts = [text for secret in secrets for text in _secret_data(secret).values()]
    used = {key: text for key, text in settings.items() if any(_contains(secret, key) for secret in secrets)}
    generated = sorted(text for text in texts if re.fullmatch(f"{_GENERATED}[a-z0-9.-]+", text))
    return used | {text.removeprefix(_MARK).replace("-", "_"): _GENERATED_PASSWORD_HELP for text in generated}


def _contains(secret: PlannedResource, key: str) -> bool:
    return any(make_secret_marker(key) in text for text in _secret_data(secret).values())


def example_env_file(secrets: Sequence[PlannedResource], descriptions: Mapping[str, str]) -> str:
    """Return the env file that the user copies and fills in."""
    lines = [
        f"# Copy this to secrets.env, fill it in, and keep that file out of Git. {SCRIPT} reads it.",
        "# Everything after the = is used literally, except for quotes around the whole value.",
    ]
    for key, description in descriptions.items():
        namespaces = ", ".join(sorted({secret.namespace for secret in secrets if _contains(secret, key)}))
        lines += ["", f"# {description} ({key})", f"# Namespaces: {namespaces}", f"{variable_name(key)}="]
    return "\n".join([*lines, ""])


def ignore_env_file(directory: Path) -> None:
    """Keep the env file out of Git when the directory is committed. An existing .gitignore belongs to the user."""
    if not (file := directory / ".gitignore").exists():
        file.write_text("secrets.env\n")


def build_secrets_script(secrets: Iterable[PlannedResource], keys: Sequence[str], namespaces: Sequence[str]) -> str:
    """Return the script that creates all Secrets. ``namespaces`` are the files of their namespaces."""
    names = {make_secret_marker(key): variable_name(key) for key in keys}
    blocks = [
        _create_secret_commands(secret, names)
        for secret in sorted(secrets, key=lambda secret: (secret.namespace, secret.name))
    ]
    return "\n".join(
        [
            _HEAD.read_text().replace("VARIABLES", " | ".join(names.values()) or "''"),
            *(f': "${{{name}:?is not set in $file}}"' for name in names.values()),
            "",
            *(f"kubectl apply --server-side --force-conflicts --filename={shlex.quote(file)}" for file in namespaces),
            "",
            *blocks,
        ]
    )


def _create_secret_commands(secret: PlannedResource, names: Mapping[str, str]) -> str:
    lines = [
        f"printf '%s' {_to_shell_word(text, names)} > \"$work\"/{shlex.quote(key)}"
        for key, text in _secret_data(secret).items()
    ]
    fields = json.dumps(_public_fields(secret), sort_keys=True)
    return "\n".join([*lines, shlex.join(["create", secret.namespace, secret.name, fields]), ""])


def _secret_data(secret: PlannedResource) -> dict[str, str]:
    """Return the Secret's content as text, by key."""
    inputs: Mapping[str, Any] = secret.inputs
    if inputs.get("type", "Opaque") != "Opaque":
        # Such content is usually a key from a file or from another resource, which the script would reveal.
        raise CliError(f"{secret.title} is of type {inputs['type']}, which {SCRIPT} cannot make")
    if any(find_unknown_paths(inputs)):
        raise CliError(f"{secret.title} has a value that is known only after `pulumi up`: use a secret setting instead")
    encoded = {key: b64decode(value).decode() for key, value in (inputs.get("data") or {}).items()}
    return dict(sorted({**encoded, **(inputs.get("stringData") or {})}.items()))


def _to_shell_word(text: str, names: Mapping[str, str]) -> str:
    """Return the text as one shell word, with a variable in place of each marker."""
    longest_first = sorted(names, key=len, reverse=True)
    parts = re.split(f"({'|'.join(map(re.escape, longest_first))})", text) if names else [text]
    return "".join(f'"${names[part]}"' if part in names else shlex.quote(part) for part in parts if part) or "''"
