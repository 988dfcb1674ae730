"""Whether the stack survives the death of any one node. See infra/config/settings.py, which reads it."""

from dataclasses import dataclass, replace
from typing import Annotated

from .keys import Group, Key
from .services import Replicated

_LEAST_PODS = 2


@dataclass(frozen=True, kw_only=True)
class Availability(Group):
    high: Annotated[bool, Key("highAvailability")] = False

    def _applied_to(self, group: Group) -> Group:
        """The group with the pods that a service needs to lose one."""
        if self.high and isinstance(group, Replicated) and group.replicas < _LEAST_PODS:
            return replace(group, replicas=_LEAST_PODS)
        return group
