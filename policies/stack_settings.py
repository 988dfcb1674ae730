"""Reads and validates policies/<stack>.json, the file that ``pulumi preview --policy-pack-config`` takes.

The file maps a rule's name to a level such as ``"advisory"``, or to its settings, which can include
``enforcementLevel``.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from .rule import EXEMPTIONS, Rule

_ROOT = Path(__file__).parents[1]
SHIPPED_FILES = {
    "dev": _ROOT / "examples/stack/policies/dev.json",
    "library": _ROOT / "policies/library.json",
    "library-prod": _ROOT / "policies/library-prod.json",
    "prod": _ROOT / "examples/stack/policies/prod.json",
    "routing": _ROOT / "policies/routing.json",
}
"""The files that come with Eco². All other files in a checkout's policies/ belong to its owner."""
LEVEL = "enforcementLevel"
ALL = "all"
"""The entry with which Pulumi sets the level of every rule."""


def load_settings(name: str) -> Mapping[str, Mapping[str, Any]]:
    """Returns the settings in one of the shipped files."""
    return expand_levels(json.loads(SHIPPED_FILES[name].read_bytes()))


def expand_levels(content: Mapping[str, Any]) -> Mapping[str, Mapping[str, Any]]:
    """Returns a file's settings, keyed by rule name. A level is under ``enforcementLevel``."""
    return {rule: choice if isinstance(choice, dict) else {LEVEL: choice} for rule, choice in content.items()}


def has_only_defaults(rules: Iterable[Rule], settings: Mapping[str, Mapping[str, Any]]) -> bool:
    """Returns whether the stack overrides no setting. The engine fills in the defaults even without a file."""
    return all(
        settings.get(rule.name, {}).get(name, schema["default"]) == schema["default"]
        for rule in rules
        for name, schema in rule.schema.items()
    )


def setting_errors(rules: Iterable[Rule], settings: Mapping[str, Mapping[str, Any]]) -> Iterator[str]:
    """Yields an error for each unknown name, and each exemption without a reason. The engine checks the types."""
    allowed = {ALL: [LEVEL]} | {rule.name: [LEVEL, *rule.schema] for rule in rules}
    for name, given in sorted(settings.items()):
        if name not in allowed:
            closest = get_close_matches(name, allowed, cutoff=0)[0]
            yield f"Unknown rule {name!r}. The closest name is {closest!r}."
            continue
        for unknown in sorted(given.keys() - allowed[name]):
            yield f"Unknown setting {unknown!r} of {name}. Allowed settings: {', '.join(allowed[name])}."
        for title, reason in given.get(EXEMPTIONS, {}).items():
            if not reason.strip():
                yield f"The exemption of {title!r} from {name} needs a reason."
