"""Lets volumes grow, and refuses the changes that would replace them.

Pulumi replaces a claim or a StatefulSet when an immutable field changes, and no hook sees the old values of a
replacement. These fields are therefore ignored, and an annotation carries the requested values. That turns each change
into an update, which a hook can check.
"""

import json
from collections.abc import Sequence
from typing import Any

import pulumi
from pulumi.output import contains_unknowns
from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.meta.v1 import ObjectMetaPatchArgs

from ..engine.inputs import derive
from .changes import Change, describe_object, get_value_at_path
from .cluster import Storage
from .conditions import SKIP_AWAIT
from .hooks import Inputs, create_before_update_hook
from .resources import amount

CLAIM = "PersistentVolumeClaim"
STATEFUL_SET = "StatefulSet"
PROMETHEUS = "Prometheus"
CLAIM_SPECS = {
    CLAIM: "spec",
    STATEFUL_SET: "spec.volumeClaimTemplates[0].spec",
    PROMETHEUS: "spec.storage.volumeClaimTemplate.spec",
}
REQUESTED = "eco2.dev/volume"
_PATHS = {"size": "resources.requests.storage", "class": "storageClassName", "access": "accessModes[0]"}
"""The keys of the annotation, and their paths in a claim's spec."""


def volume_claim(storage: Storage, size: pulumi.Input[str]) -> core.PersistentVolumeClaimSpecArgs:
    return core.PersistentVolumeClaimSpecArgs(
        access_modes=["ReadWriteOnce"],
        storage_class_name=storage.storage_class or None,
        resources=core.VolumeResourceRequirementsArgs(requests={"storage": size}),
    )


def request_annotation(
    size: pulumi.Input[str], storage_class: pulumi.Input[str], access: str = "ReadWriteOnce"
) -> dict[str, pulumi.Input[str]]:
    """Returns the annotation that an object with ``options_with_volume_checks`` needs."""
    return {REQUESTED: pulumi.Output.json_dumps({"size": size, "class": storage_class or None, "access": access})}


def options_with_volume_checks(kind: str, opts: pulumi.ResourceOptions, *, protect: bool) -> pulumi.ResourceOptions:
    """Returns the options of a claim, or of an object with a claim template."""
    immutable = ["spec.storageClassName", "spec.accessModes"] if kind == CLAIM else [CLAIM_SPECS[kind]]
    hooks = create_before_update_hook("eco2-volume", _check_volume_change)
    return pulumi.ResourceOptions.merge(
        opts, pulumi.ResourceOptions(ignore_changes=immutable, hooks=hooks, protect=protect or None)
    )


def _check_volume_change(old: Inputs, new: Inputs) -> None:
    change = Change(describe_object(new), _requested_volume(old), _requested_volume(new))
    change.check_volume("size", "class")
    change.require_unchanged("access mode", "access", "a volume keeps its access mode")


def _requested_volume(inputs: Inputs) -> Inputs:
    """Returns the requested values. The states of earlier releases have them only in the spec."""
    annotation = inputs["metadata"].get("annotations", {}).get(REQUESTED)
    if contains_unknowns(annotation):
        return dict.fromkeys(_PATHS, annotation)
    if annotation:
        return dict(json.loads(annotation))
    return {key: get_value_at_path(inputs, f"{CLAIM_SPECS[inputs['kind']]}.{path}") for key, path in _PATHS.items()}


def expand_claims(
    owner: pulumi.Resource,
    template_size: pulumi.Output[Any],
    size: pulumi.Input[str],
    namespace: pulumi.Input[str],
    claims: Sequence[str],
) -> None:
    """Patches the claims that ``owner`` created, if ``size`` exceeds the size that its template has kept."""

    def patch_claims(original: str | None, size: str, namespace: str) -> None:
        if not original or amount(size) <= amount(original):
            return
        resources = core.VolumeResourceRequirementsPatchArgs(requests={"storage": size})
        # The StatefulSet controller owns the size. Waiting would add nothing, because the claim is already bound.
        annotations = {"pulumi.com/patchForce": "true", **SKIP_AWAIT}
        for claim in claims:
            core.PersistentVolumeClaimPatch(
                f"{namespace}-{claim}",
                metadata=ObjectMetaPatchArgs(name=claim, namespace=namespace, annotations=annotations),
                spec=core.PersistentVolumeClaimSpecPatchArgs(resources=resources),
                # Deleting a patch would remove the size from the claim, which Kubernetes rejects.
                opts=pulumi.ResourceOptions(parent=owner, retain_on_delete=True, protect=False),
            )

    derive(patch_claims, template_size, size, namespace)
