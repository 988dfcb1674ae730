"""Reads policies/<stack>.json, the file that ``pulumi preview --policy-pack-config`` takes.

The file maps a rule's name to a level such as ``"advisory"``, or to its settings, which can include
``enforcementLevel``.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

FOLDER = Path(__file__).parent
LEVEL = "enforcementLevel"


def stacks() -> list[str]:
    """The stacks that have a file."""
    return sorted(file.stem for file in FOLDER.glob("*.json"))


def chosen(stack: str) -> Mapping[str, Mapping[str, Any]]:
    """Returns a stack's settings, keyed by rule name. A level is under ``enforcementLevel``."""
    content: dict[str, Any] = json.loads((FOLDER / f"{stack}.json").read_text())
    return {rule: choice if isinstance(choice, dict) else {LEVEL: choice} for rule, choice in content.items()}
