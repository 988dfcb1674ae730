"""CPU and memory of a container, as Kubernetes quantities."""

from dataclasses import dataclass, fields
from typing import Protocol

import pulumi
from pulumi_kubernetes.core.v1 import ResourceRequirementsArgs

from eco2._routing.quantities import parse_quantity

from ..engine.errors import SettingsError
from ..engine.inputs import accepts_inputs, when_known

DISK = "ephemeral-storage"
DISK_REQUEST = "64Mi"
DISK_LIMIT = "2Gi"
"""The limit on a container's local disk use, including logs but not persistent volumes. It is twice TMP_SIZE in
workload.py. A pod that exceeds it is evicted before the node's disk fills up.
"""


def quantity(name: str, value: str) -> float:
    try:
        return amount(value)
    except ValueError as error:
        raise SettingsError(f"{name}: {error}") from error


check_quantity = when_known(quantity)


def amount(quantity: str) -> float:
    """Converts a quantity to cores or bytes. Raises ``ValueError`` if it is malformed."""
    number = parse_quantity(quantity)
    if number is None:
        raise ValueError(f"{quantity!r} is not a Kubernetes quantity. Use 500m or 2 for CPU, 512Mi or 1Gi for memory.")
    return number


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
