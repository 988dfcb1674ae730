"""The stack's configuration with the lab's values laid over it, as YAML documents."""

import hashlib
import re
from collections.abc import Callable, Iterable, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from infra._cli.stack_file import (
    BACKUP_SECRETS,
    MODEL_KEY,
    NAMESPACE,
    PASSWORDS,
    RECEIVERS,
    WEBHOOK_SECRET,
    manifests_to_pin,
)
from lab.errors import LabError
from lab.kubernetes import s3
from lab.kubernetes.nodes import API_SERVICE_ADDRESS, NODES
from lab.layout import TOPOLOGY_OPERATOR_NEXT

SECRETS = (MODEL_KEY, *PASSWORDS)
"""Keys whose values the lab makes up at random."""

_CLUSTER_KEYS = ("kubernetes:kubeconfig", "kubernetes:context", "kubernetes:cluster")
"""They would lead a preview, or an update of the lab, to the cluster that the stack is deployed in."""

_IMAGE_KEYS = {
    "appImage": "app",
    "gatewayImage": "envoy",
    "rabbitmqImage": "rabbitmq",
    "redisImage": "redis",
    "postgresImage": "postgres",
    "clusterOperatorImage": "cluster-operator",
    "topologyOperatorImage": "topology-operator",
    "prometheusImage": "prometheus",
    "prometheusOperatorImage": "prometheus-operator",
    "prometheusConfigReloaderImage": "prometheus-config-reloader",
    "redisExporterImage": "redis-exporter",
    "postgresExporterImage": "postgres-exporter",
}

_REQUESTED_IMAGE_KEYS = {
    "postgresOperatorImage": "cloudnative-pg",
    "postgresClusterImage": "postgres-cluster",
    "alertmanagerImage": "alertmanager",
}
"""Of images that only some stacks run."""

_POSTGRES_MANIFEST = {"postgresOperatorManifest": "cloudnative-pg"}
"""Only a stack with high availability, or with the library's PostgreSQL, reads it."""

_MANIFEST_KEYS = {
    "clusterOperatorManifest": "cluster-operator",
    "topologyOperatorManifest": "messaging-topology-operator",
    "prometheusOperatorManifest": "prometheus-operator",
}

_PLAIN_VALUES = {
    "modelBaseUrl": "http://model.model.svc.cluster.local:8000/v1",
    "storageClass": "gp3",
    # With the Service's: policies may be judged before its address is translated (lab/netpol).
    "kubernetesApiCidrs": f"{NODES['dev'][0].address}/32,{API_SERVICE_ADDRESS}/32",
    # No load balancer here: the host reaches Services by their own addresses.
    "apiServiceType": "ClusterIP",
    # Nor the names and certificates of a real cluster.
    "apiUrl": "",
    "apiCertificateArn": "",
    "gatewayTlsSecret": "",
    # There is no registry to ask: each node has the images.
    "imagePullPolicy": "IfNotPresent",
    # Debian's (lab/builder/debian.py).
    "prometheusVersion": "2.53.3",
    # The lab has its own nodes and volumes, and nobody's account.
    "awsClusterName": "",
}

_ALERTMANAGER_VERSION = "0.28.1"
"""Debian's."""


def chosen(pairs: Iterable[tuple[str, str]], schema: Mapping[str, Any]) -> dict[str, str]:
    """The settings of a command line by key, with or without their namespace. ``schema`` is Pulumi.yaml's ``config``.

    Raises ``LabError`` for what the engine would ignore without a word.
    """
    values = {key.removeprefix(f"{NAMESPACE}:"): value for key, value in pairs}
    for key in values:
        if key in (*SECRETS, *BACKUP_SECRETS, *RECEIVERS.values(), WEBHOOK_SECRET):
            raise LabError(
                f"--set {key}: no secret is taken from a command line, which every user of this machine can read. "
                "lab/README.md says how the lab is given one"
            )
        if key not in schema:
            near = get_close_matches(key, schema, 1)
            raise LabError(f"--set {key}: there is no such setting" + (f"; is it {near[0]}?" if near else ""))
    return values


def lab_values(image: Callable[[str], str], manifest: Callable[[str], Path]) -> dict[str, str]:
    """Plain values by key: images and manifests of the lab, and what else differs from a cloud."""
    values = dict(_PLAIN_VALUES)
    values |= {key: found for key, name in (_IMAGE_KEYS | _REQUESTED_IMAGE_KEYS).items() if (found := image(name))}
    if "alertmanagerImage" in values:
        values["alertmanagerVersion"] = _ALERTMANAGER_VERSION
    for key, tool in (_MANIFEST_KEYS | (_POSTGRES_MANIFEST if "postgresOperatorImage" in values else {})).items():
        values |= _pinned(key, manifest(tool))
    return values


def _pinned(key: str, file: Path) -> dict[str, str]:
    return {key: str(file), f"{key}Sha256": hashlib.sha256(file.read_bytes()).hexdigest()}


def with_next_topology_operator(
    settings: Mapping[str, str], image: Callable[[str], str], manifest: Callable[[str], Path]
) -> dict[str, str]:
    """Returns the settings with that operator's image and manifest, if they ask for it."""
    if settings.get("topologyOperatorImage") != TOPOLOGY_OPERATOR_NEXT:
        return dict(settings)
    pinned = _pinned("topologyOperatorManifest", manifest(TOPOLOGY_OPERATOR_NEXT))
    return {**settings, **pinned, "topologyOperatorImage": image(TOPOLOGY_OPERATOR_NEXT)}


def values_of(stack: Mapping[str, Any], settings: Mapping[str, str]) -> dict[str, Any]:
    """Returns a stack file's values by key, without Eco²'s namespace. ``settings`` override them."""
    both = {**(stack.get("config") or {}), **settings}
    return {key.removeprefix(f"{NAMESPACE}:"): value for key, value in both.items()}


def receivers(values: Mapping[str, Any]) -> list[str]:
    """Keys of the receivers of alerts that are set."""
    return [key for key in RECEIVERS.values() if values.get(key)]


def backup_bucket(values: Mapping[str, Any]) -> str:
    """The bucket that the stack's backups go to, or "". Raises ``LabError`` where ``backupUrl`` names none."""
    url = values.get("backupUrl")
    if not url:
        return ""
    found = re.fullmatch(r"s3://([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(/.*)?", str(url))
    if found is None:
        raise LabError("backupUrl names no bucket: it is a URL such as s3://backups/eco2")
    return found.group(1)


def backup_secrets(keys: s3.Keys) -> dict[str, str]:
    """The secrets by key with which the stack reaches the lab's S3."""
    return dict(zip(BACKUP_SECRETS, (keys.access_key_id, keys.secret_access_key), strict=True))


def needed_secrets(stack: Mapping[str, Any]) -> list[str]:
    """Keys of the secrets that the stack uses: the built-in model takes no key."""
    usual = [key for key in SECRETS if key != MODEL_KEY or values_of(stack, {}).get("model") != "builtin"]
    return usual + optional_secrets(stack, {})


def optional_secrets(stack: Mapping[str, Any], settings: Mapping[str, str]) -> list[str]:
    """Keys of the secrets for backups, alerts and webhooks. ``settings`` are laid over those of the stack's file."""
    values = values_of(stack, settings)
    webhooks = [WEBHOOK_SECRET] if values.get(WEBHOOK_SECRET) else []
    return [*(BACKUP_SECRETS if values.get("backupUrl") else ()), *receivers(values), *webhooks]


def kafka_values(image: Callable[[str], str]) -> dict[str, str]:
    """Plain values by key that name the lab's Kafka (addons/kafka.yaml): one broker, whose image has Debezium too."""
    return {"kafkaBootstrap": "kafka.kafka.svc:9092", "kafkaReplicas": "1", "kafkaConnectImage": image("kafka")}


MANIFESTS = _MANIFEST_KEYS | _POSTGRES_MANIFEST
"""Operator by the key of its manifest."""

_PLACEHOLDERS = {
    "appImage": f"registry.example/eco2-app@sha256:{'0' * 64}",
    "modelImage": f"registry.example/eco2-model:preview@sha256:{'0' * 64}",
    "awsSubnetIds": "subnet-00000001,subnet-00000002,subnet-00000003",
    "awsClusterSecurityGroupId": "sg-00000001",
    "awsVpcId": "vpc-00000001",
}
"""What a stack cannot be previewed without, by key; the values mean nothing."""

_NO_DIGEST = f"sha256:{'0' * 64}"
"""Of no image: a placeholder that a registry would refuse."""


def unpinned_manifests(own: Mapping[str, Any], settings: Mapping[str, str]) -> dict[str, str]:
    """By key, the manifests that the stack reads and has no checksum of: where it says that each is, or ""."""
    config = {**own, **{f"{NAMESPACE}:{key}": value for key, value in settings.items()}}
    unpinned = (key for key in manifests_to_pin(config) if not config.get(f"{NAMESPACE}:{key}Sha256"))
    return {key: str(config.get(f"{NAMESPACE}:{key}") or "") for key in unpinned}


def placeholders(own: Mapping[str, Any], image_key: str = "") -> dict[str, str]:
    """Values for a preview by key: what the stack's own configuration leaves to be set, and nothing that it sets.

    ``image_key`` is the full key of the project's own image, if it has one.
    """
    unset = dict(_PLACEHOLDERS)
    if own.get(f"{NAMESPACE}:imageDigests") == "required":
        images = {**_IMAGE_KEYS, **_REQUESTED_IMAGE_KEYS, "kafkaConnectImage": "connect"}
        unset |= {key: f"registry.example/{name}:preview@{_NO_DIGEST}" for key, name in images.items()}
    values = {key: value for key, value in unset.items() if f"{NAMESPACE}:{key}" not in own}
    if image_key and image_key not in own:
        values[image_key] = f"registry.example/project:preview@{_NO_DIGEST}"
    return values


def missing_secrets(encrypted: Mapping[str, Any], more: Iterable[str] = ()) -> list[str]:
    """Full keys of the secrets that a stack file with the lab's secrets lacks: it may be older than some of them."""
    config = encrypted.get("config") or {}
    return [key for key in (f"{NAMESPACE}:{name}" for name in (*SECRETS, *more)) if key not in config]


def merged(stack: Mapping[str, Any], values: Mapping[str, str], encrypted: Mapping[str, Any]) -> dict[str, Any]:
    """One stack file's content out of three.

    ``stack`` is the stack's own file, ``values`` are laid over it (a key without a namespace is Eco²'s), ``encrypted``
    is a stack file that holds the lab's secrets with the salt that they are encrypted with. Secrets of the stack's own
    file are left out: they are encrypted with a passphrase that the lab does not have. So is its choice of a cluster.
    """
    own = stack.get("config") or {}
    readable = {key: value for key, value in own.items() if not _is_encrypted(value) and key not in _CLUSTER_KEYS}
    return {
        "encryptionsalt": encrypted["encryptionsalt"],
        "config": {
            **readable,
            **{key if ":" in key else f"{NAMESPACE}:{key}": value for key, value in values.items()},
            **(encrypted.get("config") or {}),
        },
    }


def _is_encrypted(value: Any) -> bool:
    return isinstance(value, Mapping) and "secure" in value
