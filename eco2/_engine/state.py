"""Reads the resources in a stack's state."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from eco2._engine.markers import SPECIAL
from eco2._engine.pulumi import Pulumi

Resource = Mapping[str, Any]
"""A resource in the format of `pulumi stack export`."""


@dataclass(frozen=True)
class State:
    resources: tuple[Resource, ...] = ()
    pending: tuple[Mapping[str, Any], ...] = ()
    """The operations of an update that is still running, or was killed."""

    @classmethod
    def read(cls, pulumi: Pulumi, *options: str) -> "State":
        """Exports the stack's state. Raises ``ProgramError`` if Pulumi fails."""
        deployment = json.loads(pulumi.run("stack", "export", *options)).get("deployment") or {}
        return cls(tuple(deployment.get("resources") or ()), tuple(deployment.get("pending_operations") or ()))

    @property
    def objects(self) -> list[Resource]:
        """The Kubernetes objects that the stack has created."""
        return [resource for resource in self.resources if _is_object(resource) and metadata_of(resource).get("uid")]

    @property
    def unrecorded_objects(self) -> list[Resource]:
        """The objects that a killed update was creating. They may exist, although the state lacks them."""
        known = {resource["urn"] for resource in self.resources if not _is_replaced(resource)}
        begun = {operation["resource"]["urn"]: operation["resource"] for operation in self.pending}
        return [resource for urn, resource in begun.items() if urn not in known and _is_object(resource)]


def is_secret(value: object) -> bool:
    return isinstance(value, Mapping) and SPECIAL in value


def metadata_of(resource: Resource) -> Mapping[str, Any]:
    metadata = (resource.get("outputs") or resource.get("inputs") or {}).get("metadata")
    return metadata if isinstance(metadata, Mapping) else {}


def kubectl_type(resource: Resource) -> str:
    """Returns the type as kubectl takes it, such as ``deployment.apps``."""
    _, version, kind = resource["type"].split(":")
    return f"{kind.lower()}.{version.partition('/')[0]}".removesuffix(".core")


def container_images(workload: Mapping[str, Any]) -> dict[str, str]:
    """Returns the images by container, without those that are secrets in the state."""
    containers = workload.get("spec", {}).get("template", {}).get("spec", {}).get("containers", ())
    plain = () if is_secret(containers) else containers
    return {container["name"]: container["image"] for container in plain if isinstance(container.get("image"), str)}


def _is_replaced(resource: Resource) -> bool:
    """The state keeps the old resource until a replacement has finished, even if it is already deleted."""
    return bool(resource.get("delete") or resource.get("pendingReplacement"))


def _is_object(resource: Resource) -> bool:
    is_own = not resource["type"].endswith("Patch") and not resource.get("external") and not _is_replaced(resource)
    return resource["type"].startswith("kubernetes:") and is_own and isinstance(metadata_of(resource).get("name"), str)
