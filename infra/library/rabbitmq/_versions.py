"""Checks which RabbitMQ versions are supported, and which upgrades are safe. See docs/how-to/upgrade.md.

``python infra/library/rabbitmq/_versions.py OLD NEW`` prints why data from OLD cannot be used with NEW, or nothing.
`make run` calls it that way, so it may import only the standard library.
"""

import re
import sys

Version = tuple[int, ...]
"""The series, such as (4, 2), and the patch release where it is known."""

_STOPS = ((3, 13), (4, 2))
"""Release series that an upgrade cannot skip, because the next one requires their feature flags. See the release notes
of 4.2.0 and 4.3.0.
"""

_RULED_OUT = {(4, 2, 6): "4.2.7", (4, 3, 0): "4.3.1"}
"""Releases that require the configure permission for a passive declare, each with the release that fixes this."""

_VERSION = re.compile(r"v?([3-9])\.([0-9]{1,2})(?:\.([0-9]{1,3}))?(?:[-_+].*)?")


def parsed(text: str) -> Version | None:
    """Returns the version at the start of a tag such as ``4.2.9-management``, or None."""
    found = _VERSION.fullmatch(text)
    return tuple(int(number) for number in found.groups() if number) if found else None


def of_image(image: str) -> Version | None:
    """Returns the version in the image's tag, or None if it has no tag or the tag has no version."""
    return parsed(image.partition("@")[0].rpartition("/")[2].partition(":")[2])


def refusal(old: Version | None, new: Version | None) -> str:
    """Returns why ``new`` must not run on data from ``old``, or an empty string. ``old`` is None without data."""
    if new is None:
        return ""
    if new in _RULED_OUT:
        return (
            f"RabbitMQ {_text(new)} reports a queue's length only to users who may also delete the queue, so dead "
            f"letters could not be listed or retried. Use {_RULED_OUT[new]} or later."
        )
    if old is None:
        return ""
    before, after = old[:2], new[:2]
    if after < before:
        return (
            f"RabbitMQ cannot go back from {_text(before)} to {_text(after)}: the older version does not open the "
            f"newer one's data. Keep an image of {_text(before)}."
        )
    if stop := next((series for series in _STOPS if before < series < after), None):
        return (
            f"RabbitMQ cannot go from {_text(before)} to {_text(after)} in one step. Update to the newest "
            f"{_text(stop)}.x first, and continue when all its feature flags are enabled."
        )
    return ""


def _text(version: Version) -> str:
    return ".".join(map(str, version))


if __name__ == "__main__":
    sys.stdout.write(refusal(parsed(sys.argv[1]), parsed(sys.argv[2])))
