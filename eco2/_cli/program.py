"""Evaluates a stack's settings with the code of Eco²'s own program."""

import asyncio
import contextlib
import io
from functools import cache

import pulumi.runtime

from eco2._cli.stack import Stack, value_to_text
from eco2._project.stack_file import MODEL_KEY, PASSWORDS
from infra.config import settings
from infra.library.engine.errors import SettingsError

_SECRET = "https://secret.invalid/0123456789"
_PASSWORD = "0" * 16
_IMAGE = "unset:0"
_IMAGE_PLACEHOLDERS = {"appImage": _IMAGE, "modelImage": _IMAGE, "imageDigests": "optional"}
"""Placeholders for the image settings, which have their own checks."""
_SECRET_PLACEHOLDERS = {**dict.fromkeys(PASSWORDS, _PASSWORD), MODEL_KEY: ""}
"""Placeholders for missing secrets, which also have their own check."""
_AWS = {
    "awsSubnetIds": "subnet-00000001,subnet-00000002,subnet-00000003",
    "awsClusterSecurityGroupId": "sg-00000001",
    "awsVpcId": "vpc-00000001",
}


def load_settings(stack: Stack) -> settings.Settings:
    """Loads the settings, with placeholders for secrets and for values that other checks cover.

    Raises ``SettingsError``.
    """
    undeclared = {key: value for key, value in _AWS.items() if not stack.get(key)}
    missing = {key: value for key, value in (_SECRET_PLACEHOLDERS | undeclared).items() if not stack.is_chosen(key)}
    later = {key: value for key, value in _IMAGE_PLACEHOLDERS.items() if key == "imageDigests" or not stack.get(key)}
    filled = stack.with_settings(missing | later)
    values = {key: value_to_text(value) for key, value in {**filled.declared, **filled.config}.items()}
    secrets = [key for key in filled.config if filled.is_secret(key)]
    values |= {key: _SECRET if key.endswith("Url") else _PASSWORD for key in secrets}
    # A plaintext password would be validated later, in a task that nothing awaits.
    values |= {f"eco2:{key}": _PASSWORD for key in PASSWORDS}
    return _load_quietly(tuple(values.items()), (*secrets, *(f"eco2:{key}" for key in PASSWORDS)))


@cache
def _load_quietly(values: tuple[tuple[str, str], ...], secrets: tuple[str, ...]) -> settings.Settings:
    # Without an engine, Pulumi prints the program's warnings, which would duplicate those of the checks.
    with contextlib.redirect_stderr(io.StringIO()):
        return asyncio.run(_load_settings(dict(values), list(secrets)))


async def _load_settings(values: dict[str, str], secrets: list[str]) -> settings.Settings:
    """Pulumi keeps its configuration in the task's context, and its secrets need an event loop."""
    pulumi.runtime.set_all_config(values, secrets)
    try:
        return settings.read_all()
    except (pulumi.ConfigTypeError, pulumi.ConfigMissingError, ValueError) as error:
        raise SettingsError(str(error)) from None


def stack_images(stack: Stack) -> dict[str, str]:
    """Returns the images of Eco²'s stack by key.

    The value is "" if the image is unset or comes from a manifest. Raises ``SettingsError``.
    """
    return {key: stack.get(key) for key in load_settings(stack).images_run()}
