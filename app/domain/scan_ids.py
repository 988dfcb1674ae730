"""Shortens scan IDs for logs and traces, because a whole ID lets anyone read the scan's result."""

import re

_AFTER_FIRST_GROUP = re.compile("-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}")


def shorten_scan_ids(text: str) -> str:
    """Cuts each UUID in the text to its first eight characters, which are enough to find a scan's log lines."""
    return _AFTER_FIRST_GROUP.sub("", text)
