"""Reads RabbitMQ's version from an export or from the tag of an image."""

import re

Version = tuple[int, ...]
"""The series, such as (4, 2), and the patch release where it is known."""

_VERSION = re.compile(r"v?([3-9])\.([0-9]{1,2})(?:\.([0-9]{1,3}))?(?:[-_+].*)?")


def parse_version(text: str) -> Version | None:
    """Returns the version at the start of a tag such as ``4.2.9-management``, or None."""
    match = _VERSION.fullmatch(text)
    return tuple(int(number) for number in match.groups() if number) if match else None


def image_version(image: str) -> Version | None:
    """Returns the version in the image's tag, or None if it has no tag or the tag has no version."""
    return parse_version(image.partition("@")[0].rpartition("/")[2].partition(":")[2])
