"""Converts durations and sizes to readable units. A field's name tells which unit its number has."""

import re

from eco2._routing.durations import format_duration

_SIZE = {"GiB": 2**30, "MiB": 2**20, "KiB": 2**10}
_BROKER_DURATIONS = "message-ttl|expires|consumer-timeout|delayed-retry-m(in|ax)"
_MILLISECONDS = re.compile(
    rf"((definition|arguments)\.(x-)?({_BROKER_DURATIONS})|messageTTL|[a-z]Ms|(?i:[._-]ms|milliseconds))$"
)
_SECONDS = re.compile(r"([a-z]Seconds|(?i:[._-]seconds))$")
_BYTES = re.compile(r"([a-z]Bytes|(?i:[._-]bytes))$")
_NUMBER = re.compile(r"([1-9][0-9]{0,17})(\.0)?")


def convert(path: str, value: object) -> str:
    """Returns a text such as ``1 h 30 min``, or "" if the field has no known unit or needs no conversion."""
    if not (match := _NUMBER.fullmatch(str(value))):
        return ""
    number = int(match[1])
    # An environment variable has the path env[NAME].value.
    name = path.removesuffix("].value")
    if _MILLISECONDS.search(name):
        return format_duration(number)
    if _SECONDS.search(name) and number >= 60:
        return format_duration(number * 1000)
    if _BYTES.search(name):
        return next((f"{round(number / size, 1):g} {unit}" for unit, size in _SIZE.items() if number >= size), "")
    return ""
