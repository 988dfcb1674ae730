"""Reads a stack's releases from Pulumi's history.

A rollback and a killed update do not appear there as updates. eco2 records them as refreshes with these messages.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import takewhile

from eco2._engine.pulumi import Pulumi

ROLLBACK_STARTED, ROLLBACK_FINISHED = "eco2 rollback started", "eco2 rollback"
INTERRUPTED = "eco2 found an interrupted update"
_MAX_ENTRIES = 200


@dataclass(frozen=True)
class Update:
    settings: Mapping[str, str]
    """The settings that are not secret, by full key. Those of a killed update are unknown."""
    has_succeeded: bool
    is_rollback: bool
    end_time: str = ""


def read_updates(pulumi: Pulumi) -> list[Update]:
    """Returns the updates since the stack was last destroyed, newest first. Raises ``ProgramError``."""
    entries = json.loads(pulumi.run("stack", "history", "--json", f"--page-size={_MAX_ENTRIES}"))
    updates = []
    for entry in takewhile(lambda entry: (entry["kind"], entry["result"]) != ("destroy", "succeeded"), entries):
        is_rollback = entry["message"] in (ROLLBACK_STARTED, ROLLBACK_FINISHED)
        if entry["message"] == INTERRUPTED:
            updates.append(Update({}, has_succeeded=False, is_rollback=False))
        elif entry["kind"] == "update" or is_rollback:
            settings = {key: setting["value"] for key, setting in entry["config"].items() if "value" in setting}
            has_succeeded = entry["result"] == "succeeded" and entry["message"] != ROLLBACK_STARTED
            updates.append(Update(settings, has_succeeded, is_rollback, entry.get("endTime") or ""))
    return updates
