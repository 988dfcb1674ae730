"""Defines the settings in which the lab differs from a cloud."""

import hashlib
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from eco2._base.errors import CliError
from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT
from eco2._engine.settings import IMAGE_KEYS, MANIFEST_KEYS, POSTGRES_MANIFEST, REQUESTED_IMAGE_KEYS, config_values
from eco2._project.stack_file import (
    BACKUP_SECRETS,
)
from lab.builder.tools import CLOUDNATIVE_PG_BEFORE
from lab.kubernetes import s3
from lab.kubernetes.nodes import API_SERVICE_ADDRESS, NODE_RANGE, NODES
from lab.kubernetes.pki import CONTEXT

OTHER_RELEASES = {"topologyOperatorImage": TOPOLOGY_OPERATOR_NEXT, "postgresOperatorImage": CLOUDNATIVE_PG_BEFORE}
"""The operator releases that ``--set`` can select by name, by setting."""

PLAIN_VALUES = {
    "kubernetes:context": CONTEXT,
    "modelBaseUrl": "http://model.model.svc.cluster.local:8000/v1",
    # The lab has no public servers to download from. The stand-in classifies an image_url by its name.
    "imageUrlDownloader": "model",
    "storageClass": "gp3",
    # Include the Service's address, because policies may be checked before it is translated (lab/netpol).
    "kubernetesApiCidrs": f"{NODES['dev'][0].address}/32,{API_SERVICE_ADDRESS}/32",
    # The host reaches Services at their cluster IPs, so the API needs no load balancer.
    "apiServiceType": "ClusterIP",
    # Admit the host, so that it needs no port-forward. No pod has an address in this range.
    "clientCidrs": str(NODE_RANGE),
    # The lab has no public hostnames or certificates.
    "apiUrl": "",
    "apiCertificateArn": "",
    "gatewayTlsSecret": "",
    # The lab has no registry. Each node already has the images.
    "imagePullPolicy": "IfNotPresent",
    # The tags of the lab's images have no version.
    "prometheusVersion": "3.13.7",
    # The lab has its own nodes and volumes, and no AWS account.
    "awsClusterName": "",
}

ALERTMANAGER_VERSION = "0.34.2"


def build_lab_settings(image: Callable[[str], str], manifest: Callable[[str], Path]) -> dict[str, str]:
    """Return the settings for the lab's images and manifests, and for its other differences from a cloud."""
    values = dict(PLAIN_VALUES)
    values |= {
        key: reference for key, name in (IMAGE_KEYS | REQUESTED_IMAGE_KEYS).items() if (reference := image(name))
    }
    if "alertmanagerImage" in values:
        values["alertmanagerVersion"] = ALERTMANAGER_VERSION
    for key, tool in (MANIFEST_KEYS | (POSTGRES_MANIFEST if "postgresOperatorImage" in values else {})).items():
        values |= _pinned_file_settings(key, manifest(tool))
    return values


def find_lab_defaults(stack: Mapping[str, Any]) -> dict[str, str]:
    """Return the lab's defaults for the settings that the stack's file does not set."""
    values = config_values(stack, {})
    if "workerCpuRequest" in values or "cpuRequest" in str(values.get("workerResources")):
        return {}
    # With the usual request, prod's two application nodes lack room for a rolling update on a 2-core machine.
    return {"workerCpuRequest": "250m"}


def _pinned_file_settings(key: str, file: Path) -> dict[str, str]:
    return {key: str(file), f"{key}Sha256": hashlib.sha256(file.read_bytes()).hexdigest()}


def with_other_releases(
    settings: Mapping[str, str], image: Callable[[str], str], manifest: Callable[[str], Path]
) -> dict[str, str]:
    """Return the settings with the image and manifest of each operator release that they request."""
    values = dict(settings)
    for key, name in OTHER_RELEASES.items():
        if settings.get(key) == name:
            values |= {key: image(name), **_pinned_file_settings(key.replace("Image", "Manifest"), manifest(name))}
    return values


def backup_bucket(values: Mapping[str, Any]) -> str:
    """Return the backup bucket, or "". Raises ``CliError`` if ``backupUrl`` names no bucket."""
    url = values.get("backupUrl")
    if not url:
        return ""
    match = re.fullmatch(r"s3://([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(/.*)?", str(url))
    if match is None:
        raise CliError("backupUrl names no bucket: use a URL such as s3://backups/eco2")
    return match.group(1)


def backup_secrets(keys: s3.Keys) -> dict[str, str]:
    """Return the secrets for the lab's S3, by key."""
    return dict(zip(BACKUP_SECRETS, (keys.access_key_id, keys.secret_access_key), strict=True))


def build_kafka_settings(image: Callable[[str], str]) -> dict[str, str]:
    """Return the settings for the lab's Kafka (addons/kafka.yaml), a single broker whose image includes Debezium."""
    return {"kafkaBootstrap": "kafka.kafka.svc:9092", "kafkaReplicas": "1", "kafkaConnectImage": image("kafka")}
