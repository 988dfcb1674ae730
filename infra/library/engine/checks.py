"""Validation of single arguments. Each error states the value, the limit, and the consequence or the fix."""

import re
import ssl
from collections.abc import Callable, Iterable, Mapping, Sequence
from ipaddress import ip_network
from typing import Any

import pulumi

from .errors import SettingsError
from .inputs import is_plain, when_known

DIGEST = re.compile(r"[^@\s]+@sha256:[0-9a-f]{64}")
_PASSWORD = re.compile(r"[A-Za-z0-9._~+/=-]{16,}")
"""Matches passwords that need no quoting in a configuration file and are too long to guess from a digest."""
DNS_LABEL = re.compile(r"[a-z]([a-z0-9-]*[a-z0-9])?")
LAST_PORT = 65535
_DURATION = re.compile(r"(?:([0-9]{1,6})h)?(?:([0-9]{1,6})m)?(?:([0-9]{1,6})s)?")
_LONGEST_SECONDS = 24 * 3600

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
            raise SettingsError(f"{name} must be one of {', '.join(filter(None, allowed))} (got {value!r}).")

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
    """Requires a fixed tag or a digest. An empty string is valid: it selects a default image."""
    if image and "@" not in image and image.rpartition("/")[2].partition(":")[2] in ("", "latest"):
        raise SettingsError(
            f"{name} {image!r} needs a tag other than latest, or a digest: otherwise nodes can run different versions, "
            "and you cannot roll back."
        )
    check_digest(name, image)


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


def check_type(name: str, value: object, *kinds: type | None) -> None:
    if not isinstance(value, tuple(allowed or type(None) for allowed in kinds)):
        expected = " or ".join(f"{allowed.__name__}(...)" if allowed else "None" for allowed in kinds)
        raise SettingsError(f"{name} must be {expected}, not a value of the type {type(value).__name__}.")


@when_known
def check_integer(name: str, value: object, minimum: int, maximum: int = 2**31 - 1) -> None:
    if not isinstance(value, int) or isinstance(value, bool) or not minimum <= value <= maximum:
        raise SettingsError(f"{name} must be a whole number from {minimum} to {maximum} (got {value!r}).")


@when_known
def check_strings(name: str, values: object) -> None:
    """Requires a list of strings. Rejects a single string, which Python would treat as a list of letters."""
    if isinstance(values, str) or not isinstance(values, Sequence) or not all(isinstance(v, str) for v in values):
        raise SettingsError(f'{name} must be a list of strings, such as ["one", "two"] (got {values!r}).')


def check_ports(name: str, ports: object) -> None:
    if not _are_all_valid(lambda port: port in range(1, LAST_PORT + 1), ports):
        raise SettingsError(f"{name} must be a list of numbers from 1 to {LAST_PORT} (got {ports!r}).")


def check_cidrs(name: str, cidrs: object) -> None:
    if not _are_all_valid(_is_cidr, cidrs):
        raise SettingsError(f"{name} must be a list of ranges such as 10.0.0.0/8 (got {cidrs!r}).")


def _are_all_valid(is_valid: Callable[[Any], bool], values: object) -> bool:
    """An empty list is invalid, because it would make a NetworkPolicy allow everything."""
    return not is_plain(values) or (isinstance(values, Iterable) and bool(values) and all(map(is_valid, values)))


def _is_cidr(value: Any) -> bool:
    try:
        ip_network(value)
    except (TypeError, ValueError):
        return False
    return True


def check_password(name: str, value: object, advice: str = "") -> None:
    """The error omits the value, and ends with ``advice``."""
    if not isinstance(value, str) or _PASSWORD.fullmatch(value) is None:
        raise SettingsError(f"{name} must be 16 or more of the characters A-Z a-z 0-9 . _ ~ + / = -. {advice}".rstrip())


def parse_duration(name: str, duration: object) -> int:
    """Converts a duration such as ``90s``, ``45m`` or ``1h30m`` to seconds."""
    match = _DURATION.fullmatch(duration) if isinstance(duration, str) else None
    total = sum(int(part or 0) * unit for part, unit in zip(match.groups(), (3600, 60, 1), strict=True)) if match else 0
    if not 0 < total <= _LONGEST_SECONDS:
        raise SettingsError(f'{name} must be a time from "1s" to "24h", such as "45m" or "1h30m" (got {duration!r}).')
    return total


@when_known
def check_labels(name: str, value: object) -> None:
    if not isinstance(value, Mapping) or not all(isinstance(part, str) for pair in value.items() for part in pair):
        raise SettingsError(f'{name} must be a dict of strings, such as {{"app": "web"}} (got {value!r}).')
