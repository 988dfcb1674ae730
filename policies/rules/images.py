"""Rules for images: approved registries and fixed versions."""

import re
from fnmatch import fnmatchcase

from ..operators import IMAGES, list_parts, list_pod_templates
from ..resources import UNKNOWN, Part, Resource, Stack
from ..rule import EnforcementLevel, Setting, Violations, rule
from ..workloads import CLUSTER, POSTGRES, WITH_PODS, WORKLOADS, Pods
from .aws import REPOSITORY

DIGEST = "Look up its digest (docker buildx imagetools inspect IMAGE) and set it in the stack's file"
WANTED = "a digest, @sha256:…"
CATALOGS = ("ImageCatalog", "ClusterImageCatalog")
ECR = re.compile(r"\d{12}\.dkr\.ecr\.[a-z0-9-]+\.amazonaws\.com/(?P<name>.+)")
WITH_IMAGES = (*WITH_PODS, *CATALOGS)
OPERATOR_DEFAULT = "rabbitmq:<the operator's default>"
"""The cluster operator's default image, which has a version as its tag."""


def list_images(resource: Resource) -> list[Part]:
    containers = (container for _, containers in list_pod_templates(resource) for container in containers)
    overrides = [container.get_part("image") for container in containers if container.get("image") is not None]
    main = _list_main_images(resource) if resource.kind in (*WORKLOADS, *CATALOGS) else []
    return [*main, *overrides, *list_parts(resource, IMAGES)]


def _list_main_images(resource: Resource) -> list[Part]:
    """Brokers share one image with their init containers, and PostgreSQL takes its own from a catalog if it has one."""
    if resource.kind in CATALOGS:
        return [entry.get_part("image") for entry in resource.list_items("spec.images")]
    if resource.kind == POSTGRES:
        return [resource.get_part("spec.imageName")] if resource.get("spec.imageCatalogRef") is None else []
    if resource.kind == CLUSTER and resource.get("spec.image") is None:
        return [Part(resource, "spec.image", OPERATOR_DEFAULT)]
    holders = [resource.get_part("spec")] if resource.kind == CLUSTER else Pods(resource).containers
    return [holder.get_part("image") for holder in holders]


def full_repository_name(image: str) -> str:
    """Returns the full repository name, such as ``docker.io/library/redis`` for ``redis:8.0.2``."""
    name = re.sub(r"(:[^/:]*)?(@.*)?$", "", image)
    first, has_folder, _ = name.partition("/")
    if not has_folder:
        return f"docker.io/library/{name}"
    return name if re.search(r"[.:]|^localhost$", first) else f"docker.io/{name}"


@rule(*WITH_IMAGES, remedy="Name a version in the stack's file")
def forbid_latest_images(resource: Resource) -> Violations:
    """Every image has a digest, or a tag other than `latest`."""
    for image in list_images(resource):
        if not re.search(r":(?!latest$)[^/:@]+$|@sha256:", str(image.value)):
            yield image.make_violation("", "an image with a tag other than latest, or with a digest")


@rule(*WITH_IMAGES, remedy=DIGEST, required=Setting(True, "whether a digest is needed"))
def require_image_digests(resource: Resource, required: bool) -> Violations:
    """Every image is named by its digest, because a tag can be moved to another image."""
    for image in list_images(resource):
        if required and not re.search(r"@sha256:[0-9a-f]{64}$", str(image.value)):
            yield image.make_violation("", WANTED)


@rule(remedy=DIGEST, level=EnforcementLevel.ADVISORY)
def limit_images_by_tag(stack: Stack) -> Violations:
    """Images should be named by their digests, even where a stack does not require it."""
    seen = set()
    for resource in stack.resources_of_kind(*WITH_IMAGES):
        for image in list_images(resource):
            if image.value is not UNKNOWN and "@sha256:" not in str(image.value) and image.value not in seen:
                seen.add(image.value)
                yield image.make_violation("", WANTED)


def is_approved(name: str, patterns: list[str]) -> bool:
    """Matches the host and the path separately, so that another registry cannot imitate a host in its path."""
    host, _, path = name.partition("/")
    for pattern in patterns:
        hosts, _, paths = pattern.partition("/")
        if fnmatchcase(host, hosts) and (fnmatchcase(path, paths) if paths else hosts.endswith("*")):
            return True
    return False


def limit_ecr_accounts(stack: Stack, repositories: list[str], own: list[str]) -> Violations:
    """Requires an ECR repository that is not listed to be one of the stack's, because any account can use any name."""
    approved = [*repositories, *own]
    listed = {match["name"] for match in map(ECR.fullmatch, approved) if match}
    for resource in (*stack.resources_of_kind(*WITH_IMAGES), *stack.find_patches(*WITH_IMAGES)):
        for image in list_images(resource):
            match = isinstance(image.value, str) and ECR.fullmatch(full_repository_name(image.value))
            if not match or is_approved(match[0], approved):
                continue
            # A listed repository of the same name shows the right account, also in a preview without AWS.
            declared = [] if match["name"] in listed else stack.resources_of_kind(REPOSITORY)
            urls = [ecr.outputs.get("repositoryUrl", UNKNOWN) for ecr in declared if ecr.get("name") == match["name"]]
            if match[0] not in urls:
                yield image.make_violation("", "an ECR repository that is listed, or that this stack creates")


@rule(
    *WITH_IMAGES,
    stack_check=limit_ecr_accounts,
    remedy="Use another image, or add its repository to the setting own in policies/<stack>.json",
    repositories=Setting(
        [
            "docker.io/library/rabbitmq",
            "docker.io/library/redis",
            "docker.io/library/nginx",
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
            "registry.example/*",
        ],
        "approved repositories, as patterns; registry.example is the placeholder in previews",
    ),
    own=Setting([], "additional repositories, such as those of your own apps"),
)
def limit_image_registries(resource: Resource, repositories: list[str], own: list[str]) -> Violations:
    """Images come only from approved repositories, or from the stack's own ECR repositories."""
    repositories = [*repositories, *own]
    for image in list_images(resource):
        name = full_repository_name(str(image.value))
        if not is_approved(name, repositories) and not ECR.fullmatch(name):
            yield image.make_violation("", f"one of {', '.join(repositories)}")
