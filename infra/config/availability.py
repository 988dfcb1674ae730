"""The ``highAvailability`` setting, which lets the stack survive the loss of any one node."""

from dataclasses import dataclass, replace
from typing import Annotated

from .keys import Group, Key
from .services import Replicated

_LEAST_PODS = 2


@dataclass(frozen=True, kw_only=True)
class Availability(Group):
    high: Annotated[bool, Key("highAvailability")] = False

    def _applied_to(self, group: Group) -> Group:
        """Returns the group with at least two replicas if high availability is on."""
        if self.high and isinstance(group, Replicated) and group.replicas < _LEAST_PODS:
            return replace(group, replicas=_LEAST_PODS)
        return group
