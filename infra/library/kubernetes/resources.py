"""CPU and memory of a container, as Kubernetes quantities."""

import re
from dataclasses import dataclass, fields
from typing import Protocol

import pulumi
from pulumi_kubernetes.core.v1 import ResourceRequirementsArgs

from ..engine.errors import SettingsError
from ..engine.inputs import accepts_inputs, when_known

DISK = "ephemeral-storage"
DISK_REQUEST = "64Mi"
DISK_LIMIT = "2Gi"
"""The limit on a container's local disk use, including logs but not persistent volumes. It is twice TMP_SIZE in
workload.py. A pod that exceeds it is evicted before the node's disk fills up.
"""

QUANTITY_SUFFIXES = {
    "": 1.0,
    "m": 1e-3,
    "k": 1e3,
    "M": 1e6,
    "G": 1e9,
    "T": 1e12,
    "Ki": 2.0**10,
    "Mi": 2.0**20,
    "Gi": 2.0**30,
    "Ti": 2.0**40,
}
QUANTITY = re.compile(r"(\d+(?:\.\d+)?)([a-zA-Z]*)")


def quantity(name: str, value: str) -> float:
    try:
        return amount(value)
    except ValueError as error:
        raise SettingsError(f"{name}: {error}") from error


check_quantity = when_known(quantity)


def amount(quantity: str) -> float:
    """Converts a quantity to cores or bytes. Raises ``ValueError`` if it is malformed."""
    match = QUANTITY.fullmatch(quantity)
    if match is None or match[2] not in QUANTITY_SUFFIXES:
        raise ValueError(f"{quantity!r} is not a Kubernetes quantity. Use 500m or 2 for CPU, 512Mi or 1Gi for memory.")
    return float(match[1]) * QUANTITY_SUFFIXES[match[2]]


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Resources:
    """CPU and memory of one container, as Kubernetes quantities."""

    cpu_request: pulumi.Input[str]
    """The CPU that the node reserves, such as ``"500m"``."""
    cpu_limit: pulumi.Input[str]
    """The CPU above which the container is throttled."""
    memory_request: pulumi.Input[str]
    """The memory that the node reserves, such as ``"2Gi"``."""
    memory_limit: pulumi.Input[str]
    """The memory above which the container is killed."""


class Sized(Protocol):
    """Any settings that have the fields of ``Resources``."""

    @property
    def cpu_request(self) -> pulumi.Input[str]: ...
    @property
    def cpu_limit(self) -> pulumi.Input[str]: ...
    @property
    def memory_request(self) -> pulumi.Input[str]: ...
    @property
    def memory_limit(self) -> pulumi.Input[str]: ...


def resources_of(group: Sized) -> Resources:
    return Resources(**{field.name: getattr(group, field.name) for field in fields(Resources)})


def requirements(resources: Resources, disk_request: str = DISK_REQUEST) -> ResourceRequirementsArgs:
    return ResourceRequirementsArgs(
        requests={"cpu": resources.cpu_request, "memory": resources.memory_request, DISK: disk_request},
        limits={"cpu": resources.cpu_limit, "memory": resources.memory_limit, DISK: DISK_LIMIT},
    )
