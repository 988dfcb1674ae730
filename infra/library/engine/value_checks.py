"""Checks of argument values that several components share. Each raises ``SettingsError`` with one sentence."""

import re
from collections.abc import Mapping, Sequence

from .errors import SettingsError
from .inputs import when_known

_DURATION = re.compile(r"(?:([0-9]{1,6})h)?(?:([0-9]{1,6})m)?(?:([0-9]{1,6})s)?")
_LONGEST_SECONDS = 24 * 3600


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
