"""Writes rabbitmq.conf from our settings and a user's own lines."""

import re
from collections.abc import Iterator, Mapping

from ..engine.checks import without_mark
from ..engine.errors import SettingsError

_SETTING = re.compile(r"([^\s=]+)\s*=\s*(\S.*)")


def format_config(settings: Mapping[str, object], additional_config: str | None) -> str:
    """Returns one line for each key. The user's value wins. Raises ``SettingsError``."""
    merged = {**settings, **dict(_parse_lines(additional_config or ""))}
    return "".join(f"{key} = {value}\n" for key, value in merged.items())


def _parse_lines(text: object) -> Iterator[tuple[str, str]]:
    """Yields keys and values. An error omits the line's text, which may contain a password."""
    if not isinstance(text, str):
        raise SettingsError(f"additional_config must be a string of rabbitmq.conf lines (got {type(text).__name__}).")
    for number, line in enumerate(map(str.strip, without_mark(text).splitlines()), start=1):
        if not line or line.startswith("#"):
            continue
        if not (match := _SETTING.fullmatch(line)):
            raise SettingsError(
                f"Line {number} of additional_config must have the form `key = value`, or be a comment."
            )
        yield match[1], match[2]
