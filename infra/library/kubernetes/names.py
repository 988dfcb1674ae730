"""Derives valid Kubernetes names from RabbitMQ names, which can contain any character."""

import hashlib
import json
import re
from collections.abc import Collection

_OBJECT_NAME = re.compile(r"(?=.{1,253}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
_READABLE_LENGTH = 52
"""With the digest, a name is short enough for a label."""
_MAX_LISTED = 5


def is_object_name(name: str) -> bool:
    return _OBJECT_NAME.fullmatch(name) is not None


def to_label_value(text: str) -> str:
    """Converts the text to a valid label value, truncating it if necessary."""
    return re.sub(r"[^a-z0-9]+", "-", text.lower())[:_READABLE_LENGTH].strip("-") or "x"


def unique_name(*parts: str) -> str:
    """Returns a stable, valid name for the parts. A digest distinguishes parts such as a_b and a-b."""
    digest = hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:10]
    return f"{to_label_value('-'.join(parts))}-{digest}"


def list_some(names: Collection[str]) -> str:
    """Quotes the first names for a message, and counts the others."""
    shown = ", ".join(map(repr, sorted(names)[:_MAX_LISTED]))
    return f"{shown} and {len(names) - _MAX_LISTED} more" if len(names) > _MAX_LISTED else shown
