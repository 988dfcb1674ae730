"""Rules for stored data: volumes are encrypted, and no update deletes them."""

from ..celery_apps import COMPONENT
from ..operators import VOLUMES, list_parts
from ..resources import UNKNOWN, Resource, Stack, as_mapping, known_or_none
from ..rule import Setting, Violations, rule
from ..workloads import MONITORING, POSTGRES

EBS = "ebs.csi.aws.com"
FORM = "eco2.dev/store"
"""Annotation of a store's namespace."""
SHARED = "eco2.dev/shared"
"""Annotation of an operator's namespace, which no stack deletes."""
UNPROTECTED = "eco2.dev/unprotected"
"""Annotation or tag of a resource that the setting eco2:unprotect names."""
STORAGE_CLASSES = {
    "RabbitmqCluster": "spec.persistence.storageClassName",
    "KafkaNodePool": "spec.storage.class",
    "StatefulSet": "spec.volumeClaimTemplates[].spec.storageClassName",
    POSTGRES: "spec.storage.storageClass",
    **dict.fromkeys(MONITORING, "spec.storage.volumeClaimTemplate.spec.storageClassName"),
    "PersistentVolumeClaim": "spec.storageClassName",
}
"""Where a resource names the class of its volumes."""
DATA = (
    "Namespace",
    "RabbitmqCluster",
    "Vhost",
    "Queue",
    "StatefulSet",
    POSTGRES,
    "Kafka",
    "KafkaNodePool",
    "KafkaTopic",
    "aws:ecr:Repository",
    "aws:elasticache:ReplicationGroup",
    "aws:rds:Instance",
)
"""Kinds whose deletion deletes data with them."""


@rule(
    remedy="Set eco2:storageClass to an encrypted class, or add it to the setting trusted in policies/<stack>.json",
    trusted=Setting([], "encrypted classes that the stack does not declare"),
    trust_default=Setting(False, "whether a volume may have the cluster's default class"),
)
def require_encrypted_volumes(stack: Stack, trusted: list[str], trust_default: bool) -> Violations:
    """Every volume comes from a storage class that encrypts it."""
    declared = [
        storage_class
        for storage_class in stack.resources_of_kind("StorageClass")
        if storage_class.get("provisioner") == EBS
    ]
    for storage_class in declared:
        yield from storage_class.must_be("parameters.encrypted", "true")
        if storage_class.is_eco2:
            yield from storage_class.must_be("parameters.type", "gp3")
    classes = sorted({storage_class.object_name for storage_class in declared} | set(trusted))
    wanted = f"an encrypted class: {', '.join(classes) or 'none is declared'}"
    allowed = [*classes, *([None] if trust_default else [])]
    for kind, path in STORAGE_CLASSES.items():
        for claimant in stack.resources_of_kind(kind):
            # A StatefulSet may do without volumes.
            if kind != "StatefulSet" or claimant.get("spec.volumeClaimTemplates"):
                yield from claimant.must_be(path, *allowed, wanted=wanted)
    for claimant in stack.resources_of_kind(*VOLUMES):
        for volume in list_parts(claimant, VOLUMES):
            yield from volume.must_be("", *allowed, wanted=wanted)


@rule(
    remedy="Remove eco2:protectData, or set the option protect on your own resource. To delete, use eco2:unprotect",
    kinds=Setting(list(DATA), "kinds that must be protected"),
)
def protect_data(stack: Stack, kinds: list[str]) -> Violations:
    """Pulumi refuses to delete a resource if that would delete data.

    A later update is meant to delete whatever ``eco2:unprotect`` names, and a single PostgreSQL whose data are being
    moved. Eco²'s Redis Sentinels need no protection, because they hold no data.
    """
    annotations = {
        space: as_mapping(known_or_none(space.get("metadata.annotations")))
        for space in stack.resources_of_kind("Namespace")
    }
    moving = [space for space, found in annotations.items() if found.get(FORM) == "forward"]
    leaving = {f"StatefulSet {space.object_name}/postgres" for space in moving}
    shared = {space.title for space, found in annotations.items() if SHARED in found}
    maybe_shared = {space.title for space in annotations if space.get("metadata.annotations") is UNKNOWN}
    exempt = leaving | shared | maybe_shared
    for resource in stack.resources_of_kind(*kinds):
        if resource.protected or _is_named_for_deletion(resource) or resource.title in exempt:
            continue
        if not _runs_sentinels(resource):
            yield resource.make_violation("protect", "true", False)


def _runs_sentinels(resource: Resource) -> bool:
    return resource.is_eco2 and resource.kind == "StatefulSet" and resource.labels.get(COMPONENT) == "sentinel"


def _is_named_for_deletion(resource: Resource) -> bool:
    marks = resource.get("metadata.annotations") or resource.get("tags")
    return resource.is_eco2 and UNPROTECTED in as_mapping(known_or_none(marks))


@rule(POSTGRES, remedy="Declare it with the PostgreSQL component")
def require_synchronous_standby(database: Resource) -> Violations:
    """PostgreSQL with standbys commits synchronously, and keeps accepting writes if one standby fails."""
    instances = database.get("spec.instances", 1)
    awaited = database.get("spec.postgresql.synchronous.number", 0)
    if instances > 1 and awaited < 1:
        yield database.make_violation("spec.postgresql.synchronous.number", "1 or more, or a failover loses commits")
    elif isinstance(awaited, int) and awaited and instances < awaited + 2:
        yield database.make_violation(
            "spec.instances", f"{awaited + 2} or more, or the loss of a standby stops all writes"
        )
