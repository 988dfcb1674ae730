"""Marks the objects that serve a whole cluster: CRDs, and the operators of RabbitMQ and PostgreSQL.

Every stack that needs such an object declares it, and no stack deletes it. Kubernetes would delete all objects of a
deleted CRD, and a stack cannot know whether another one still needs an operator.
"""

from collections.abc import Mapping
from typing import Any

import pulumi

SHARED = "eco2.dev/shared"
"""The annotation of a shared object. Its value is the operator's release, if the object is part of one."""
RABBITMQ_NAMESPACE, POSTGRES_NAMESPACE = NAMESPACES = ("rabbitmq-system", "cnpg-system")
"""The namespaces that the operators' manifests use."""
_FIELD_MANAGER = "pulumi.com/patchFieldManager"


def build_shared_annotations(release: str = "true") -> dict[str, str]:
    """With one field manager for all stacks, any of them can change or remove a field that another one has set."""
    return {SHARED: release, _FIELD_MANAGER: "eco2-shared", "pulumi.com/patchForce": "true"}


def annotate_as_shared(manifest: Mapping[str, Any], release: str = "true") -> dict[str, Any]:
    metadata = manifest["metadata"]
    merged = {**(metadata.get("annotations") or {}), **build_shared_annotations(release)}
    if manifest["kind"] == "CustomResourceDefinition":
        # The provider updates a CRD with PUT, which transfers no fields. Dropping the old manager would empty the CRD.
        del merged[_FIELD_MANAGER]
    return {**manifest, "metadata": {**metadata, "annotations": merged}}


def retain_on_delete(opts: pulumi.ResourceOptions) -> pulumi.ResourceOptions:
    """A retained object needs no protection, which would only keep a stack from giving it up."""
    return pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(retain_on_delete=True, protect=False))
