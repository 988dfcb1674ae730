"""Reads versions from texts and from the tags of images."""

import re

Version = tuple[int, ...]
"""The leading numbers of a version, such as (4, 2) or (4, 2, 9)."""

_NUMBERS = re.compile(r"v?([0-9]+(?:\.[0-9]+)*)")
_RABBITMQ = re.compile(r"v?[3-9]\.[0-9]{1,2}(\.[0-9]{1,3})?([-_+].*)?")
"""The tag of a user's own image may be a date or a build number instead."""


def parse_version(text: str, parts: int = 2) -> Version:
    """Returns the first ``parts`` numbers of a text such as ``v1.33.2-eks-1``, or () if it begins with fewer."""
    match = _NUMBERS.match(text)
    numbers = match[1].split(".") if match else []
    return tuple(map(int, numbers[:parts])) if len(numbers) >= parts else ()


def format_version(version: Version) -> str:
    return ".".join(map(str, version))


def image_tag(image: str) -> str:
    """Returns the image's tag, or "" if it has none."""
    return image.partition("@")[0].rpartition("/")[2].partition(":")[2]


def parse_rabbitmq_version(text: str) -> Version | None:
    """Returns the series in a text such as ``4.2.9-management``, with its patch release if it has one, or None."""
    if not _RABBITMQ.fullmatch(text):
        return None
    return parse_version(text, parts=3) or parse_version(text)


def rabbitmq_image_version(image: str) -> Version | None:
    """Returns RabbitMQ's version in the image's tag, or None."""
    return parse_rabbitmq_version(image_tag(image))
