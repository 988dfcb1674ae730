"""Rules for images: approved registries and fixed versions."""

import re

from pulumi_policy import EnforcementLevel

from ..resources import Part, Resource, Stack
from ..rule import Setting, Violations, is_named, rule
from ..workloads import CLUSTER, POSTGRES, WORKLOADS, Pods

DIGEST = "Look up its digest (docker buildx imagetools inspect IMAGE) and set it in the stack's file"
WANTED = "a digest, @sha256:…"
CATALOGS = ("ImageCatalog", "ClusterImageCatalog")
WITH_IMAGES = (*WORKLOADS, *CATALOGS)


def images_of(resource: Resource) -> list[Part]:
    """Brokers share one image with their init containers, and PostgreSQL takes its own from a catalog if it has one."""
    if resource.kind in CATALOGS:
        return [entry.part("image") for entry in resource.each("spec.images")]
    if resource.kind == POSTGRES:
        return [resource.part("spec.imageName")] if resource.get("spec.imageCatalogRef") is None else []
    holders = [resource.part("spec")] if resource.kind == CLUSTER else Pods(resource).containers
    return [holder.part("image") for holder in holders]


def repository(image: str) -> str:
    """Returns the full repository name, such as ``docker.io/library/redis`` for ``redis:8.0.2``."""
    name = re.sub(r"(:[^/:]*)?(@.*)?$", "", image)
    first, has_folder, _ = name.partition("/")
    if not has_folder:
        return f"docker.io/library/{name}"
    return name if re.search(r"[.:]|^localhost$", first) else f"docker.io/{name}"


@rule(*WITH_IMAGES, remedy="Name a version in the stack's file")
def forbid_latest_images(resource: Resource) -> Violations:
    """Every image has a digest, or a tag other than `latest`."""
    for image in images_of(resource):
        if not re.search(r":(?!latest$)[^/:@]+$|@sha256:", str(image.value)):
            yield image.violation("", "an image with a tag other than latest, or with a digest")


@rule(*WITH_IMAGES, remedy=DIGEST, required=Setting(True, "whether a digest is needed"))
def require_image_digests(resource: Resource, required: bool) -> Violations:
    """Every image is named by its digest, so that nobody can replace it under the same name."""
    for image in images_of(resource):
        if required and not re.search(r"@sha256:[0-9a-f]{64}$", str(image.value)):
            yield image.violation("", WANTED)


@rule(remedy=DIGEST, level=EnforcementLevel.ADVISORY)
def limit_images_by_tag(stack: Stack) -> Violations:
    """Images should be named by their digests, even where a stack does not require it."""
    seen = set()
    for resource in stack.of(*WITH_IMAGES):
        for image in images_of(resource):
            if "@sha256:" not in str(image.value) and image.value not in seen:
                seen.add(image.value)
                yield image.violation("", WANTED)


@rule(
    *WITH_IMAGES,
    remedy="Use another image, or add its repository to the setting own in policies/<stack>.json",
    repositories=Setting(
        [
            "docker.io/library/rabbitmq",
            "docker.io/library/redis",
            "docker.io/library/postgres",
            "docker.io/envoyproxy/envoy",
            "docker.io/oliver006/redis_exporter",
            "docker.io/rabbitmqoperator/*",
            "ghcr.io/rabbitmq/*",
            "quay.io/prometheus/prometheus",
            "quay.io/prometheus/alertmanager",
            "ghcr.io/cloudnative-pg/*",
            "quay.io/prometheus-operator/*",
            "quay.io/prometheuscommunity/postgres-exporter",
            "quay.io/debezium/connect",
            "*.dkr.ecr.*.amazonaws.com/eco2-app",
            "registry.example/*",
        ],
        "approved repositories, as patterns; registry.example is the placeholder in previews",
    ),
    own=Setting([], "additional repositories, such as those of your own apps"),
)
def limit_image_registries(resource: Resource, repositories: list[str], own: list[str]) -> Violations:
    """Images come only from approved repositories."""
    repositories = [*repositories, *own]
    for image in images_of(resource):
        if not is_named(repository(str(image.value)), repositories):
            yield image.violation("", f"one of {', '.join(repositories)}")
