"""Formats untrusted messages for a terminal.

`eco2 dead-letters` and a CeleryApp's launcher share this file. It must run on Python 3.9 with the standard library.
"""

from __future__ import annotations

import json
import re
import sys
from typing import Any


def format_json(document: object, **options: Any) -> str:
    """Keeps the letters of all languages readable. Escapes control characters, and what stdout cannot encode."""
    return re.sub("[^\n -~]", _escape_unless_readable, json.dumps(document, ensure_ascii=False, **options))


def _escape_unless_readable(match: re.Match[str]) -> str:
    character = match[0]
    is_readable = character.isprintable() and character.encode(sys.stdout.encoding or "utf-8", errors="ignore")
    return character if is_readable else json.dumps(character)[1:-1]
