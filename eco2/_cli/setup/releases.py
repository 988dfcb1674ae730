"""Chooses the operator releases of a stack that has not pinned them, where the default does not fit."""

from collections.abc import Iterator

from eco2._cli.findings import Finding, warning_finding
from eco2._cli.manifests import required_manifests
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient
from eco2._project.declarations import DEFINITIONS
from eco2._project.stack_file import TOPOLOGY
from infra.library.kubernetes.default_manifests import DEFAULT_MANIFESTS, NEWEST_TOPOLOGY_OPERATOR
from infra.library.kubernetes.ownership import get_annotation
from infra.library.kubernetes.releases import full_image_version
from infra.library.kubernetes.shared import SHARED

_RABBITMQ = "eco2:rabbitmq:RabbitMQ"


def choose_operator_releases(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    for manifest in required_manifests(stack):
        default = DEFAULT_MANIFESTS[manifest.key]
        if manifest.sha256 or manifest.location != default.url:
            continue
        version, reason = _choose_version(stack, cluster, manifest.key)
        if version != default.version:
            yield warning_finding(manifest.key, reason, _build_settings(manifest.key, version))


def _build_settings(key: str, version: str) -> dict[str, str]:
    settings = {key: DEFAULT_MANIFESTS[key].url_of(version)}
    if key == TOPOLOGY:
        # Brokers that do not install the operator read its version from this setting.
        settings["topologyOperatorVersion"] = version
    return settings


def _choose_version(stack: Stack, cluster: ClusterClient, key: str) -> tuple[str, str]:
    """Returns a version and the reason for it."""
    default = DEFAULT_MANIFESTS[key]
    if shared := _find_shared_version(stack, cluster, DEFINITIONS[key]):
        return shared, "Another stack has installed this release of the operator."
    image = stack.get(key.replace("Manifest", "Image"))
    if (version := full_image_version(image)) in default.former_versions:
        return version, f"This release matches the image {image}."
    if key == TOPOLOGY and not image and (stack.is_eco2 or key in stack.declarations.list_manifest_keys(_RABBITMQ)):
        return NEWEST_TOPOLOGY_OPERATOR, "This is the newest tested release of the operator."
    return default.version, ""


def _find_shared_version(stack: Stack, cluster: ClusterClient, definition: str) -> str:
    """Returns the release that an update would refuse to replace, or "". A stack may upgrade an operator it has."""
    if definition in stack.list_object_names("CustomResourceDefinition"):
        return ""
    live = cluster.get("customresourcedefinitions", definition)
    return full_image_version(get_annotation(live["metadata"], SHARED)) if live else ""
