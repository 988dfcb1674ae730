"""Validation of single arguments. Each error states the value, the limit, and the consequence or the fix."""

import re
import ssl
from collections.abc import Callable, Sequence
from typing import Any

import pulumi

from .errors import SettingsError as SettingsError
from .inputs import when_known

DIGEST = re.compile(r"[^@\s]+@sha256:[0-9a-f]{64}")
PASSWORD = re.compile(r"[A-Za-z0-9._~+/=-]{16,}")
"""Matches passwords that need no quoting in a configuration file and are too long to guess from a digest."""
DNS_LABEL = re.compile(r"[a-z]([a-z0-9-]*[a-z0-9])?")
FIXED_VERSION = (
    "a tag other than latest, or a digest: otherwise nodes can run different versions, and you cannot roll back."
)

Check = Callable[[str, Any], object]
"""A function that takes a setting's name and value, and raises ``SettingsError`` if the value is invalid."""


def at_least(least: int) -> Check:
    @when_known
    def check_minimum(name: str, value: int) -> None:
        if value < least:
            raise SettingsError(f"{name} must be {least} or more (got {value}).")

    return check_minimum


def one_of(*allowed: str) -> Check:
    @when_known
    def check_allowed(name: str, value: str) -> None:
        if value not in allowed:
            raise SettingsError(f"{name} must be one of {', '.join(allowed)} (got {value!r}).")

    return check_allowed


@when_known
def check_name(name: str, value: object, longest: int = 63) -> None:
    """Requires a name that is valid for every kind of Kubernetes object. ``longest`` leaves room for suffixes."""
    if not isinstance(value, str) or len(value) > longest or DNS_LABEL.fullmatch(value) is None:
        raise SettingsError(
            f"{name} must be at most {longest} lowercase letters, digits and hyphens, begin with a letter, and not "
            f"end with a hyphen (got {value!r})."
        )


def as_tuple(name: str, values: Sequence[pulumi.Input[str]]) -> tuple[pulumi.Input[str], ...]:
    """Returns the values as a tuple. Rejects a single string, which Python would treat as a list of letters."""
    if isinstance(values, str):
        raise SettingsError(f"{name} must be a list, such as [{values!r}].")
    return tuple(values)


@when_known
def check_image(name: str, image: str) -> None:
    """Requires a fixed tag or a digest. An empty string is valid: it selects the image in the operator's manifest."""
    if is_floating(image):
        raise SettingsError(f"{name} {image!r} needs {FIXED_VERSION}")
    check_digest(name, image)


def is_floating(image: str) -> bool:
    return bool(image) and "@" not in image and image.rpartition("/")[2].partition(":")[2] in ("", "latest")


def check_digest(name: str, image: str) -> None:
    if "@" in image and DIGEST.fullmatch(image) is None:
        raise SettingsError(f"{name} {image!r} needs a whole digest after its @: sha256: and 64 characters 0-9 a-f.")


def without_mark(text: str) -> str:
    """Removes the byte-order mark that Windows editors put at the start of a file."""
    return text.removeprefix("\ufeff")


@when_known
def check_certificates(name: str, pem: str) -> None:
    """Requires PEM certificates without a private key, because the value is not stored as a secret."""
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=without_mark(pem))
    except (ssl.SSLError, ValueError, TypeError) as error:
        raise SettingsError(f"{name} is not a PEM certificate ({error}). Set it to the content of ca.crt.") from None
    if "PRIVATE KEY" in pem:
        raise SettingsError(
            f"{name} contains a private key, but is not stored as a secret. Keep only the certificates."
        )
