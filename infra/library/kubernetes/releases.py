"""Reads an operator's version, metrics port and webhook port from its manifest."""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from eco2._routing.versions import Version, format_version, image_tag, parse_version

from .manifests import KubernetesObject, Manifest, ManifestError

WEBHOOK_PORT = 9443
WEBHOOK_PORT_NAME = "webhook-server"
WEBHOOK_CONFIGURATIONS = ("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration")

_PLAIN_METRICS_PORT = 8080
"""The operators' default, for a manifest that names no port."""
_SECURE_METRICS_PORT = 8443
"""By convention, this port means HTTPS unless a flag says otherwise."""


@dataclass(frozen=True, kw_only=True)
class Certificate:
    """A certificate that cert-manager issues."""

    secret: str
    hostname: str


@dataclass(frozen=True, kw_only=True)
class MetricsEndpoint:
    """Where an operator serves ``/metrics``."""

    port: int
    is_secure: bool = False
    """The endpoint uses HTTPS, and requires a Kubernetes token with permission to get ``/metrics``."""
    certificate: Certificate | None = None
    """None for a secure endpoint: the operator generates a self-signed certificate at each start."""


@dataclass(frozen=True, kw_only=True)
class OperatorRelease:
    """An operator as the stack installs it."""

    version: Version
    """The major and the minor version, or () if they are unknown."""
    metrics: MetricsEndpoint
    webhook_port: int | None = None
    """None: the manifest has no webhooks."""


def full_image_version(image: str) -> str:
    """Returns the version, such as ``1.20.1``, with which the image's tag begins, or an empty string."""
    return format_version(parse_version(image_tag(image), parts=3))


def read_manifest_version(manifest: Manifest) -> str:
    """Returns the version of the manifest's image, or "". It skips the slow YAML parser. Raises ``ManifestError``."""
    body = manifest.verified()
    image = re.search(r"(?m)^[ -]+image: (\S+:\S+)", body.decode(json.detect_encoding(body), "replace"))
    return full_image_version(image[1]) if image else ""


def parse_release(key: str, objects: Sequence[KubernetesObject], *, with_cert_manager: bool) -> OperatorRelease:
    """Reads a manifest's objects. Raises ``ManifestError``, which names the setting ``key``."""
    pods = [obj["spec"]["template"]["spec"] for obj in objects if obj["kind"] == "Deployment"]
    if len(pods) != 1:
        raise ManifestError(f"{key} has {len(pods)} Deployments. Use the manifest of one operator's release.")
    container = pods[0]["containers"][0]
    port = _find_metrics_port(key, container)
    flag = _parse_flags(container).get("metrics-secure")
    is_secure = port == _SECURE_METRICS_PORT if flag is None else flag.lower() in ("", "1", "t", "true")
    certificate = _find_metrics_certificate(objects, pods[0]) if is_secure and with_cert_manager else None
    has_webhooks = any(obj["kind"] in WEBHOOK_CONFIGURATIONS for obj in objects)
    return OperatorRelease(
        version=parse_version(image_tag(container["image"])),
        metrics=MetricsEndpoint(port=port, is_secure=is_secure, certificate=certificate),
        webhook_port=_list_named_ports(container).get(WEBHOOK_PORT_NAME, WEBHOOK_PORT) if has_webhooks else None,
    )


def _parse_flags(container: dict[str, Any]) -> dict[str, str]:
    """Returns the value of each ``--name=value`` by its name. A flag without a value has an empty one."""
    words = (word.partition("=") for word in (*container.get("command", ()), *container.get("args", ())))
    return {name.lstrip("-"): value for name, _, value in words if name.startswith("-")}


def _list_named_ports(container: dict[str, Any]) -> dict[str, int]:
    return {port["name"]: port["containerPort"] for port in container.get("ports", ()) if "name" in port}


def _find_metrics_port(key: str, container: dict[str, Any]) -> int:
    address = _parse_flags(container).get("metrics-bind-address")
    if address is None:
        return _list_named_ports(container).get("metrics", _PLAIN_METRICS_PORT)
    if match := re.fullmatch(r"(?:0\.0\.0\.0|\[::\])?:([1-9]\d*)", address):
        return int(match[1])
    raise ManifestError(
        f"{key}: Prometheus cannot scrape an operator with --metrics-bind-address={address}. Use a manifest with an "
        f"address such as --metrics-bind-address=:{_SECURE_METRICS_PORT}."
    )


def _find_metrics_certificate(objects: Sequence[KubernetesObject], pod: dict[str, Any]) -> Certificate | None:
    """Finds the Certificate whose Secret is mounted where the operator looks for its metrics certificate."""
    container = pod["containers"][0]
    folder = _parse_flags(container).get("metrics-cert-path")
    mounted = {mount["name"] for mount in container.get("volumeMounts", ()) if mount["mountPath"] == folder}
    secrets = {volume_secret_name(volume) for volume in pod.get("volumes", ()) if volume["name"] in mounted}
    for obj in objects:
        if obj["kind"] == "Certificate" and obj["spec"]["secretName"] in secrets:
            return Certificate(secret=obj["spec"]["secretName"], hostname=obj["spec"]["dnsNames"][0])
    return None


def volume_secret_name(volume: dict[str, Any]) -> str:
    """Returns the name of the Secret that a volume holds, or an empty string."""
    return str(volume.get("secret", {}).get("secretName", ""))
