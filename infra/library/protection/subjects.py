"""The names by which a user refers to something that is protected."""

import re
from collections.abc import Collection
from typing import NamedTuple

from eco2._routing.unrouted import PREFIX as UNROUTED

SETTING = "eco2:unprotect"
GUIDE = "docs/how-to/change-a-stack.md#delete-data-on-purpose"
QUEUE = "queue"
UNPROTECTED = "eco2.dev/unprotected"
"""The annotation or tag that tells the policy pack which entry has lifted a resource's protection."""

_HELPER = re.compile(r"(?:dlq|archive|retry|to)\.(.+)")
"""Matches the queues and exchanges that serve one queue."""


class Subject(NamedTuple):
    """A queue, an exchange, a component or a single resource."""

    kind: str
    name: str
    owner: str = ""
    """The component that declares a queue or an exchange."""

    @property
    def spellings(self) -> list[str]:
        """The entries of the setting that select it, from the shortest to the most exact."""
        with_owner = [f"{self.kind}/{self.owner}/{self.name}"] if self.owner else []
        return [self.name, f"{self.kind}/{self.name}", *with_owner]


def list_broker_subjects(kind: str, name: str, queues: Collection[str], owner: str = "") -> list[Subject]:
    """Returns the subjects that a queue or an exchange belongs to. A helper's first subject is the queue it serves."""
    if name.startswith(UNROUTED):
        return [Subject(QUEUE, name, owner), Subject("exchange", name.removeprefix(UNROUTED), owner)]
    helper = _HELPER.fullmatch(name)
    served = [Subject(QUEUE, queue, owner) for queue in (helper[1], name) if queue in queues] if helper else []
    return served or [Subject(kind.lower(), name, owner)]
