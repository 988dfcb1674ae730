"""Removes the warnings that Pulumi's Kubernetes provider prints for the steps of a healthy rollout."""

import re

_COLOR = r"(?:\x1b\[[\d;]*m)*"
_POD = r"\[Pod \S+\]: "
_STARTING = r"containers with (?:unready|incomplete) status: \[[^]]*\]"
_ROUTINE_STATES = (
    rf"{_POD}{_STARTING}(?:\[PodInitializing\])?",
    rf'{_POD}(?:{_STARTING})?Container "[^"]+" completed with exit code 0',
    r"\[MinimumReplicasUnavailable\] Deployment does not have minimum availability\.",
)
_ROUTINE_WARNING = re.compile(rf"(?m);? {_COLOR}warning: {_COLOR}(?:{'|'.join(_ROUTINE_STATES)}) ?{_COLOR} *$")


def hide_routine_warnings(output: str) -> str:
    """Keeps every warning that also names an error. After a timeout, Pulumi's error lists the pods' states anyway."""
    return _ROUTINE_WARNING.sub("", output)
