"""Determines the version for which the operator configures Prometheus or Alertmanager.

A stack keeps its pinned image when the default moves, and an old image does not start with a newer version's flags.
"""

from eco2._routing.versions import format_version, image_tag, parse_version

ASSUMED_PROMETHEUS = "3.13.4"
ASSUMED_ALERTMANAGER = "0.28.1"
"""Never raise these two. Existing stacks rely on them if their images have no version in the tag."""


def choose_version(configured: str, image: str, assumed: str) -> str:
    """Returns ``spec.version``. It trusts only a tag that starts like the official ones, such as ``v3.13.7``."""
    tag = image_tag(image)
    tagged = format_version(parse_version(tag, parts=3)) if tag.startswith("v") else ""
    return f"v{configured or tagged or assumed}"
