"""Reads a stack's releases from Pulumi's history.

A rollback and a killed update do not appear there as updates. eco2 records them as refreshes with these messages.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import takewhile
from typing import Any

from eco2._engine.pulumi import Pulumi
from infra.library.engine.rollback import HISTORY

ROLLBACK_STARTED = "eco2 rollback started"
ROLLBACK_FINISHED = "eco2 rollback"
INTERRUPTED = "eco2 found an interrupted update"


@dataclass(frozen=True)
class Update:
    settings: Mapping[str, str]
    """The settings that are not secret, by full key. Those of a killed update are unknown."""
    has_succeeded: bool
    is_rollback: bool
    end_time: str = ""


def read_entries(pulumi: Pulumi) -> list[dict[str, Any]]:
    """Returns the recent operations as Pulumi prints them, newest first. Raises ``ProgramError``."""
    return list(json.loads(pulumi.run("stack", *HISTORY)))


def read_updates(pulumi: Pulumi) -> list[Update]:
    """Returns the updates since the stack was last destroyed, newest first. Raises ``ProgramError``."""
    entries = read_entries(pulumi)
    updates = []
    for entry in takewhile(lambda entry: (entry["kind"], entry["result"]) != ("destroy", "succeeded"), entries):
        marker = _get_marker(entry)
        is_rollback = marker in (ROLLBACK_STARTED, ROLLBACK_FINISHED)
        if marker == INTERRUPTED:
            updates.append(Update({}, has_succeeded=False, is_rollback=False))
        elif entry["kind"] == "update" or is_rollback:
            settings = {key: setting["value"] for key, setting in entry["config"].items() if "value" in setting}
            has_succeeded = entry["result"] == "succeeded" and marker != ROLLBACK_STARTED
            updates.append(Update(settings, has_succeeded, is_rollback, entry.get("endTime") or ""))
    return updates


def _get_marker(entry: Mapping[str, Any]) -> str:
    """Returns the entry's message if eco2 can have written it, or else ""."""
    message = str(entry["message"])
    environment = entry.get("environment") or {}
    # Without --message, Pulumi records the title of the current commit, which can be any text.
    records_flags = "pulumi.version" in environment
    if records_flags and "pulumi.flag.message" not in environment:
        return ""
    # Version 0.2 rolled back with an update.
    is_former_rollback = entry["kind"] == "update" and message == ROLLBACK_FINISHED
    return message if entry["kind"] == "refresh" or is_former_rollback else ""
