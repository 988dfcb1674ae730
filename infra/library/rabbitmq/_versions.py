"""Which versions of RabbitMQ can run the stack, and which can open the data of another (docs/how-to/upgrade.md).

    python infra/library/rabbitmq/_versions.py OLD NEW

prints why data of the version OLD must not go to NEW, or nothing. `make run` asks so: standard library only.
"""

import re
import sys

Version = tuple[int, ...]
"""The series, such as (4, 2), and the patch release where it is known."""

_STOPS = ((3, 13), (4, 2))
"""Series that no update may leave out: the next one requires their feature flags (release notes of 4.2.0 and 4.3.0)."""

_RULED_OUT = {(4, 2, 6): "4.2.7", (4, 3, 0): "4.3.1"}
"""They answer a passive declare only to a user who may configure the queue. Each has the release that mends it."""

_VERSION = re.compile(r"v?([3-9])\.([0-9]{1,2})(?:\.([0-9]{1,3}))?(?:[-_+].*)?")


def parsed(text: str) -> Version | None:
    """The version that a tag such as ``4.2.9-management`` begins with, if it does."""
    found = _VERSION.fullmatch(text)
    return tuple(int(number) for number in found.groups() if number) if found else None


def of_image(image: str) -> Version | None:
    """None for an image that is named by its digest alone, or whose tag does not begin with a version."""
    return parsed(image.partition("@")[0].rpartition("/")[2].partition(":")[2])


def refusal(old: Version | None, new: Version | None) -> str:
    """Why ``new`` must not run, on data of ``old`` if there are some; empty where nothing speaks against it."""
    if new is None:
        return ""
    if new in _RULED_OUT:
        return (
            f"RabbitMQ {_text(new)} tells a queue's length only to users who may also delete the queue, so no dead "
            f"letter could be listed or replayed. Use {_RULED_OUT[new]} or later."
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
            f"{_text(stop)}.x first, and go on when all its feature flags are enabled."
        )
    return ""


def _text(version: Version) -> str:
    return ".".join(map(str, version))


if __name__ == "__main__":
    sys.stdout.write(refusal(parsed(sys.argv[1]), parsed(sys.argv[2])))
