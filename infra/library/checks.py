"""Checks of single arguments. Each message has the value, the limit, and the harm or the way out."""

import re
import ssl
from collections.abc import Callable, Sequence
from typing import Any

import pulumi

DIGEST = re.compile(r"[^@\s]+@sha256:[0-9a-f]{64}")
_PASSWORD = re.compile(r"[A-Za-z0-9._~+/=-]{16,}")
"""What needs no quoting in a configuration file, and is too long to be guessed from a digest."""
_DNS_LABEL = re.compile(r"[a-z]([a-z0-9-]*[a-z0-9])?")

Check = Callable[[str, Any], object]
"""Takes the name of a setting and its value, and raises ``SettingsError`` for one that cannot work."""


class SettingsError(pulumi.RunError):
    """A value that cannot work: the value, the limit and what to do. It ends the program without a stack trace."""


def at_least(least: int) -> Check:
    def check(name: str, value: int) -> None:
        if value < least:
            raise SettingsError(f"{name} must be {least} or more (got {value}).")

    return check


def one_of(*allowed: str) -> Check:
    def check(name: str, value: str) -> None:
        if value not in allowed:
            raise SettingsError(f"{name} must be one of {', '.join(allowed)} (got {value!r}).")

    return check


def check_name(name: str, value: object, longest: int = 63) -> None:
    """One that Kubernetes takes for every kind of object. ``longest`` leaves room for what is added to it."""
    if not isinstance(value, str) or len(value) > longest or _DNS_LABEL.fullmatch(value) is None:
        raise SettingsError(
            f"{name} must be at most {longest} small letters, digits and hyphens that begin with a letter and end with "
            f"no hyphen (got {value!r})."
        )


def _listed(name: str, values: Sequence[str]) -> tuple[str, ...]:
    """A single text is a sequence too, of its letters."""
    if isinstance(values, str):
        raise SettingsError(f"{name} must be a list, such as [{values!r}].")
    return tuple(values)


def check_image(name: str, image: str) -> None:
    """An empty image is one that a manifest names."""
    tag = image.rpartition("/")[2].partition(":")[2]
    if image and "@" not in image and tag in ("", "latest"):
        raise SettingsError(
            f"{name} {image!r} needs a tag other than latest, or a digest: "
            "what a moving tag means differs from node to node and cannot be rolled back."
        )
    if "@" in image and DIGEST.fullmatch(image) is None:
        raise SettingsError(f"{name} {image!r} needs a whole digest after its @: sha256: and 64 characters 0-9 a-f.")


def without_mark(text: str) -> str:
    """The text of a file without the byte-order mark that Windows may have begun it with."""
    return text.removeprefix("\ufeff")


def check_certificates(name: str, pem: str) -> None:
    """Certificates alone: what is checked here is not kept as a secret."""
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=without_mark(pem))
    except (ssl.SSLError, ValueError, TypeError) as error:
        raise SettingsError(f"{name} is no PEM certificate ({error}). Give it the text of ca.crt.") from None
    if "PRIVATE KEY" in pem:
        raise SettingsError(f"{name} has a private key in it, and everybody may read it. Keep the certificates alone.")
