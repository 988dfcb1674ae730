"""The settings that keep the stack working during node failures and updates."""

from dataclasses import dataclass, replace
from typing import Annotated

from ..library.settings.keys import Group, Key
from .services import Replicated

_MIN_PODS = 2


@dataclass(frozen=True, kw_only=True)
class AvailabilitySettings(Group):
    production: Annotated[bool, Key("production")]
    high: Annotated[bool, Key("highAvailability")]
    worker_surge: Annotated[bool, Key("workerSurge")]

    def with_minimum_replicas(self, group: Group) -> Group:
        """Returns the group with at least two replicas if high availability is on."""
        if self.high and isinstance(group, Replicated) and group.replicas < _MIN_PODS:
            return replace(group, replicas=_MIN_PODS)
        return group
