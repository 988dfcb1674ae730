"""Merges the lab's values into a stack's configuration."""

import hashlib
import re
from collections.abc import Callable, Iterable, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from eco2._base.errors import CliError
from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT
from eco2._project.stack_file import (
    BACKUP_SECRETS,
    MODEL_KEY,
    NAMESPACE,
    PASSWORDS,
    RECEIVERS,
    WEBHOOK_SECRET,
    manifests_to_pin,
)
from lab.kubernetes import s3
from lab.kubernetes.nodes import API_SERVICE_ADDRESS, NODES

SECRETS = (MODEL_KEY, *PASSWORDS)
"""The lab generates random values for these keys."""

_CLUSTER_KEYS = ("kubernetes:kubeconfig", "kubernetes:context", "kubernetes:cluster")
"""These keys would point a preview or a lab update at the stack's real cluster."""

_SUBSTITUTE = "secret:"
"""The namespace under which substitutes for a program's own secrets are encrypted."""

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
    "nginxImage": "nginx",
}
"""Only some stacks run these images."""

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
    # Include the Service's address, because policies may be checked before it is translated (lab/netpol).
    "kubernetesApiCidrs": f"{NODES['dev'][0].address}/32,{API_SERVICE_ADDRESS}/32",
    # The lab has no load balancer. The host reaches Services at their cluster IPs.
    "apiServiceType": "ClusterIP",
    # The lab has no public hostnames or certificates.
    "apiUrl": "",
    "apiCertificateArn": "",
    "gatewayTlsSecret": "",
    # The lab has no registry. Each node already has the images.
    "imagePullPolicy": "IfNotPresent",
    # This is Debian's version (lab/builder/debian.py).
    "prometheusVersion": "2.53.3",
    # The lab has its own nodes and volumes, and no AWS account.
    "awsClusterName": "",
}

_DEFAULT_VALUES = {
    # With the usual request, prod's two application nodes lack room for a rolling update on a 2-core machine.
    "workerCpuRequest": "250m",
}

_ALERTMANAGER_VERSION = "0.28.1"
"""The version that Debian ships."""


def parse_overrides(pairs: Iterable[tuple[str, str]], schema: Mapping[str, Any]) -> dict[str, str]:
    """Return the command line's settings by key, without the namespace. ``schema`` is Pulumi.yaml's ``config``.

    Raises ``CliError`` for secrets, and for unknown keys, which the engine would silently ignore.
    """
    values = {key.removeprefix(f"{NAMESPACE}:"): value for key, value in pairs}
    for key in values:
        if key in (*SECRETS, *BACKUP_SECRETS, *RECEIVERS.values(), WEBHOOK_SECRET):
            raise CliError(
                f"--set {key}: secrets are not accepted on the command line, which other users can read. "
                "See docs/contributing/lab.md#set-a-secret"
            )
        if key not in schema:
            suggestions = get_close_matches(key, schema, 1)
            raise CliError(
                f"--set {key}: there is no such setting" + (f"; did you mean {suggestions[0]}?" if suggestions else "")
            )
    return values


def build_lab_settings(image: Callable[[str], str], manifest: Callable[[str], Path]) -> dict[str, str]:
    """Return the settings for the lab's images and manifests, and for its other differences from a cloud."""
    values = dict(_PLAIN_VALUES)
    values |= {
        key: reference for key, name in (_IMAGE_KEYS | _REQUESTED_IMAGE_KEYS).items() if (reference := image(name))
    }
    if "alertmanagerImage" in values:
        values["alertmanagerVersion"] = _ALERTMANAGER_VERSION
    for key, tool in (_MANIFEST_KEYS | (_POSTGRES_MANIFEST if "postgresOperatorImage" in values else {})).items():
        values |= _pinned_file_settings(key, manifest(tool))
    return values


def find_lab_defaults(stack: Mapping[str, Any]) -> dict[str, str]:
    """Return the lab's defaults for the settings that the stack's file does not set."""
    return {key: value for key, value in _DEFAULT_VALUES.items() if key not in config_values(stack, {})}


def _pinned_file_settings(key: str, file: Path) -> dict[str, str]:
    return {key: str(file), f"{key}Sha256": hashlib.sha256(file.read_bytes()).hexdigest()}


def with_next_topology_operator(
    settings: Mapping[str, str], image: Callable[[str], str], manifest: Callable[[str], Path]
) -> dict[str, str]:
    """Returns the settings with that operator's image and manifest, if they ask for it."""
    if settings.get("topologyOperatorImage") != TOPOLOGY_OPERATOR_NEXT:
        return dict(settings)
    pinned = _pinned_file_settings("topologyOperatorManifest", manifest(TOPOLOGY_OPERATOR_NEXT))
    return {**settings, **pinned, "topologyOperatorImage": image(TOPOLOGY_OPERATOR_NEXT)}


def config_values(stack: Mapping[str, Any], settings: Mapping[str, str]) -> dict[str, Any]:
    """Returns a stack file's values by key, without Eco²'s namespace. ``settings`` override them."""
    combined = {**(stack.get("config") or {}), **settings}
    return {key.removeprefix(f"{NAMESPACE}:"): value for key, value in combined.items()}


def receiver_keys(values: Mapping[str, Any]) -> list[str]:
    """Return the keys of the alert receivers that are set."""
    return [key for key in RECEIVERS.values() if values.get(key)]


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


def needed_secrets(stack: Mapping[str, Any]) -> list[str]:
    """Return the keys of the secrets that the stack uses. The built-in model needs no API key."""
    usual = [key for key in SECRETS if key != MODEL_KEY or config_values(stack, {}).get("model") != "builtin"]
    return usual + optional_secrets(stack, {})


def optional_secrets(stack: Mapping[str, Any], settings: Mapping[str, str]) -> list[str]:
    """Return the keys of the secrets for backups, alerts and webhooks. ``settings`` override the stack's file."""
    values = config_values(stack, settings)
    webhooks = [WEBHOOK_SECRET] if values.get(WEBHOOK_SECRET) else []
    return [*(BACKUP_SECRETS if values.get("backupUrl") else ()), *receiver_keys(values), *webhooks]


def build_kafka_settings(image: Callable[[str], str]) -> dict[str, str]:
    """Return the settings for the lab's Kafka (addons/kafka.yaml), a single broker whose image includes Debezium."""
    return {"kafkaBootstrap": "kafka.kafka.svc:9092", "kafkaReplicas": "1", "kafkaConnectImage": image("kafka")}


MANIFESTS = _MANIFEST_KEYS | _POSTGRES_MANIFEST
"""Maps each manifest setting to its operator."""

_PLACEHOLDERS = {
    "appImage": f"registry.example/eco2-app@sha256:{'0' * 64}",
    "modelImage": f"registry.example/eco2-model:preview@sha256:{'0' * 64}",
    "awsSubnetIds": "subnet-00000001,subnet-00000002,subnet-00000003",
    "awsClusterSecurityGroupId": "sg-00000001",
    "awsVpcId": "vpc-00000001",
}
"""Dummy values for the settings that a preview requires."""

_NO_DIGEST = f"sha256:{'0' * 64}"
"""A placeholder that matches no image."""


def find_unpinned_manifests(stack_config: Mapping[str, Any], settings: Mapping[str, str]) -> dict[str, str]:
    """Return the location (or "") of each manifest that the stack reads but has no checksum for, by key."""
    config = {**stack_config, **{f"{NAMESPACE}:{key}": value for key, value in settings.items()}}
    unpinned = (key for key in manifests_to_pin(config) if not config.get(f"{NAMESPACE}:{key}Sha256"))
    return {key: str(config.get(f"{NAMESPACE}:{key}") or "") for key in unpinned}


def make_setting_placeholders(stack_config: Mapping[str, Any], image_key: str = "") -> dict[str, str]:
    """Return placeholders for the required settings that the stack does not set.

    ``image_key`` is the full key of the project's own image, if it has one.
    """
    unset = dict(_PLACEHOLDERS)
    if stack_config.get(f"{NAMESPACE}:imageDigests") == "required":
        images = {**_IMAGE_KEYS, **_REQUESTED_IMAGE_KEYS, "kafkaConnectImage": "connect"}
        unset |= {key: f"registry.example/{name}:preview@{_NO_DIGEST}" for key, name in images.items()}
    values = {key: value for key, value in unset.items() if f"{NAMESPACE}:{key}" not in stack_config}
    if image_key and image_key not in stack_config:
        values[image_key] = f"registry.example/project:preview@{_NO_DIGEST}"
    return values


def find_missing_secrets(encrypted: Mapping[str, Any], extra: Iterable[str] = ()) -> list[str]:
    """Return the full keys of the secrets that the lab's secrets file lacks, for example because it is older."""
    config = encrypted.get("config") or {}
    return [key for key in map(qualify_setting_key, (*SECRETS, *extra)) if key not in config]


def merge_stack_file(
    stack: Mapping[str, Any], values: Mapping[str, str], encrypted: Mapping[str, Any]
) -> dict[str, Any]:
    """Merge three sources into one stack file.

    ``values`` override ``stack``, the stack's own file. A key without a namespace belongs to Eco². ``encrypted`` holds
    the lab's secrets and their salt. The lab lacks the passphrase of the stack's own secrets, so they are dropped
    unless ``encrypted`` has substitutes (``program_secrets``). The stack's choice of cluster is dropped too.
    """
    stack_config = stack.get("config") or {}
    secrets = encrypted.get("config") or {}
    readable = {
        key: _replace_secrets(key, value, lambda name, _: secrets[name])
        for key, value in stack_config.items()
        if key not in _CLUSTER_KEYS and _find_secrets(key, value).keys() <= secrets.keys()
    }
    return {
        "encryptionsalt": encrypted["encryptionsalt"],
        "config": {
            **readable,
            **{qualify_setting_key(key): value for key, value in values.items()},
            **{key: value for key, value in secrets.items() if not key.startswith(_SUBSTITUTE)},
        },
    }


def qualify_setting_key(key: str) -> str:
    """Return the key with its namespace, which is Eco²'s by default."""
    return key if ":" in key else f"{NAMESPACE}:{key}"


def program_secrets(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the encrypted values that a user's program reads, including nested ones, by their substitutes' keys."""
    own = (key for key in config if not key.startswith((f"{NAMESPACE}:", "aws:", "kubernetes:")))
    return {name: secret for key in own for name, secret in _find_secrets(key, config[key]).items()}


def _find_secrets(key: str, value: Any) -> dict[str, Any]:
    found: dict[str, Any] = {}
    _replace_secrets(key, value, found.setdefault)
    return found


def _replace_secrets(path: str, value: Any, substitute: Callable[[str, Any], Any]) -> Any:
    if isinstance(value, list):
        return [_replace_secrets(f"{path}_{index}", item, substitute) for index, item in enumerate(value)]
    if not isinstance(value, Mapping):
        return value
    if value.keys() == {"secure"} and isinstance(value["secure"], str):
        # `eco2 render` uses the name for a shell variable.
        return substitute(_SUBSTITUTE + re.sub(r"(?a)\W|^(?=\d)", "_", path), value)
    return {key: _replace_secrets(f"{path}_{key}", item, substitute) for key, item in value.items()}
