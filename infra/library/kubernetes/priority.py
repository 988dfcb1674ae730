"""The PriorityClass of pods whose volumes tie them to a zone.

After a drain, stateless pods can fill the only node of that zone. Without a priority, the store would stay Pending, and
its disruption budget would block the next drain. With one, the scheduler preempts stateless pods to make room.
"""

from dataclasses import replace
from typing import TypeVar

import pulumi
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs
from pulumi_kubernetes.scheduling.v1 import PriorityClass

from ..engine.inputs import derive
from .cluster import Storage
from .labels import input_labels

ECO2 = "eco2-stores"
"""The class of Eco²'s stack. A component of the library appends its namespace."""
_VALUE = 1_000_000
"""Above the usual classes of applications, and far below those of the cluster's own pods."""

_Storage = TypeVar("_Storage", bound=Storage)


def priority_class_to_create(storage: Storage, namespace: pulumi.Input[str]) -> pulumi.Input[str]:
    """Returns the class that the creator of a namespace has to create, or "" if the user has named an existing one."""
    return "" if storage.priority_class else derive("{}-{}".format, ECO2, namespace)


def with_default_priority_class(storage: _Storage, default: pulumi.Input[str] = ECO2) -> _Storage:
    """Returns the settings with ``default`` as their class, unless the user has named one."""
    return replace(storage, priority_class=storage.priority_class or default)


def declare_priority_class(name: pulumi.Input[str], resource_name: str, opts: pulumi.ResourceOptions) -> PriorityClass:
    return PriorityClass(
        resource_name,
        metadata=ObjectMetaArgs(name=name, labels=input_labels(name, "priority")),
        value=_VALUE,
        description="Stores and brokers, which can run only in the zones of their volumes.",
        opts=opts,
    )
