"""Merges overrides, placeholders and substitute secrets into a stack's settings, for a preview or the lab."""

import re
from collections.abc import Callable, Iterable, Mapping
from difflib import get_close_matches
from typing import Any

from eco2._base.errors import CliError
from eco2._project.stack_file import (
    BACKUP_SECRETS,
    MODEL_KEY,
    NAMESPACE,
    PASSWORDS,
    RECEIVERS,
    WEBHOOK_SECRET,
    qualify_keys,
    qualify_setting_key,
)
from infra.library.engine.rollback import ROLLED_BACK_AT
from infra.library.rabbitmq.versions import NEWEST_IMAGE

SECRETS = (MODEL_KEY, *PASSWORDS)
"""A workspace generates values for these keys."""

ALL_SECRETS = (*SECRETS, *BACKUP_SECRETS, *RECEIVERS.values(), WEBHOOK_SECRET)

CLUSTER_KEYS = ("kubernetes:kubeconfig", "kubernetes:context", "kubernetes:cluster", ROLLED_BACK_AT)
"""These keys describe the stack's real cluster, which a preview and the lab must not use."""

_SUBSTITUTE = "secret:"
"""The namespace under which substitutes for a program's own secrets are encrypted."""

IMAGE_KEYS = {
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

REQUESTED_IMAGE_KEYS = {
    "postgresOperatorImage": "cloudnative-pg",
    "postgresClusterImage": "postgres-cluster",
    "alertmanagerImage": "alertmanager",
    "nginxImage": "nginx",
}
"""Only some stacks run these images."""

POSTGRES_MANIFEST = {"postgresOperatorManifest": "cloudnative-pg"}
"""Only a stack with high availability, or with the library's PostgreSQL, reads it."""

MANIFEST_KEYS = {
    "clusterOperatorManifest": "cluster-operator",
    "topologyOperatorManifest": "messaging-topology-operator",
    "prometheusOperatorManifest": "prometheus-operator",
}

MANIFESTS = MANIFEST_KEYS | POSTGRES_MANIFEST
"""Maps each manifest setting to its operator."""

_PLACEHOLDERS = {
    "appImage": f"registry.example/eco2-app@sha256:{'0' * 64}",
    "modelImage": f"registry.example/eco2-model:preview@sha256:{'0' * 64}",
    "awsSubnetIds": "subnet-00000001,subnet-00000002,subnet-00000003",
    "awsClusterSecurityGroupId": "sg-00000001",
    "awsVpcId": "vpc-00000001",
}
"""Dummy values for the settings that a preview requires."""

NO_DIGEST = f"@sha256:{'0' * 64}"
"""A placeholder that matches no image."""


def parse_overrides(pairs: Iterable[tuple[str, str]], schema: Mapping[str, Any]) -> dict[str, str]:
    """Return the command line's settings by key, without the namespace. ``schema`` is Pulumi.yaml's ``config``.

    Raises ``CliError`` for secrets, and for unknown keys, which the engine would silently ignore.
    """
    values = {key.removeprefix(f"{NAMESPACE}:"): value for key, value in pairs}
    for key in values:
        if key in ALL_SECRETS:
            raise CliError(
                f"--set {key}: secrets are not accepted on the command line, which other users can read. "
                "See docs/contributing/lab.md#set-a-secret"
            )
        if key not in schema:
            suggestions = get_close_matches(key, schema, 1, cutoff=0.85)
            raise CliError(
                f"--set {key}: there is no such setting" + (f"; did you mean {suggestions[0]}?" if suggestions else "")
            )
    return values


def config_values(stack: Mapping[str, Any], settings: Mapping[str, str]) -> dict[str, Any]:
    """Returns a stack file's values by key, without Eco²'s namespace. ``settings`` override them."""
    combined = {**(stack.get("config") or {}), **settings}
    return {key.removeprefix(f"{NAMESPACE}:"): value for key, value in combined.items()}


def receiver_keys(values: Mapping[str, Any]) -> list[str]:
    """Return the keys of the alert receivers that are set."""
    return [key for key in RECEIVERS.values() if values.get(key)]


def needed_secrets(stack: Mapping[str, Any]) -> list[str]:
    """Return the keys of the secrets that the stack uses. The built-in model needs no API key."""
    usual = [key for key in SECRETS if key != MODEL_KEY or config_values(stack, {}).get("model") != "builtin"]
    return usual + optional_secrets(stack, {})


def optional_secrets(stack: Mapping[str, Any], settings: Mapping[str, str]) -> list[str]:
    """Return the keys of the secrets for backups, alerts and webhooks. ``settings`` override the stack's file."""
    values = config_values(stack, settings)
    webhooks = [WEBHOOK_SECRET] if values.get(WEBHOOK_SECRET) else []
    return [*(BACKUP_SECRETS if values.get("backupUrl") else ()), *receiver_keys(values), *webhooks]


def make_setting_placeholders(
    stack_config: Mapping[str, Any], defaults: Mapping[str, Any], image_key: str = "", *, has_esc: bool = False
) -> dict[str, str]:
    """Return placeholders for the required settings that neither the stack nor ``defaults`` have, by full key.

    If a default image lacks a required digest, only that is a placeholder, unless Pulumi ESC may name another image.
    ``image_key`` is the full key of the project's own image, if it has one.
    """
    required = _PLACEHOLDERS | ({image_key: f"registry.example/project:preview{NO_DIGEST}"} if image_key else {})
    needs_digests = {**defaults, **stack_config}.get(f"{NAMESPACE}:imageDigests") == "required"
    if needs_digests:
        images = {**IMAGE_KEYS, **REQUESTED_IMAGE_KEYS, "kafkaConnectImage": "connect"}
        required |= {key: f"registry.example/{name}:preview{NO_DIGEST}" for key, name in images.items()}
        if not has_esc:
            required["rabbitmqImage"] = NEWEST_IMAGE + NO_DIGEST
    values = {}
    for key, placeholder in qualify_keys(required, NAMESPACE).items():
        if key in stack_config:
            continue
        if not (default := defaults.get(key)):
            values[key] = placeholder
        elif needs_digests and placeholder.endswith(NO_DIGEST) and "@" not in str(default):
            values[key] = placeholder if has_esc else f"{default}{NO_DIGEST}"
    return values


def find_missing_secrets(encrypted: Mapping[str, Any], extra: Iterable[str] = ()) -> list[str]:
    """Return the full keys of the secrets that a workspace's secrets file lacks, for example because it is older."""
    config = encrypted.get("config") or {}
    return [key for key in map(qualify_setting_key, (*SECRETS, *extra)) if key not in config]


def merge_stack_file(
    stack: Mapping[str, Any], values: Mapping[str, str], encrypted: Mapping[str, Any]
) -> dict[str, Any]:
    """Merge three sources into one stack file.

    ``values`` override ``stack``, the stack's own file. A key without a namespace belongs to Eco². ``encrypted`` holds
    the workspace's secrets and salt. It lacks the passphrase of the stack's own secrets, so they are dropped
    unless ``encrypted`` has substitutes (``program_secrets``). The stack's choice of cluster is dropped too.
    """
    stack_config = stack.get("config") or {}
    secrets = encrypted.get("config") or {}
    overrides = {qualify_setting_key(key): value for key, value in values.items()}
    readable = {
        key: _replace_secrets(key, value, lambda name, _: secrets[name])
        for key, value in stack_config.items()
        if key not in CLUSTER_KEYS and find_encrypted_values(key, value).keys() <= secrets.keys()
    }
    return {
        "encryptionsalt": encrypted["encryptionsalt"],
        "config": {
            **{key: _drop_overridden_resources(key, value, overrides) for key, value in readable.items()},
            **overrides,
            **{key: value for key, value in secrets.items() if not key.startswith(_SUBSTITUTE)},
        },
    }


def _drop_overridden_resources(key: str, value: Any, overrides: Mapping[str, str]) -> Any:
    """Lets an override such as ``workerCpuRequest`` take effect, although ``workerResources`` outranks it."""
    if not (key.startswith(f"{NAMESPACE}:") and key.endswith("Resources") and isinstance(value, Mapping)):
        return value
    component = key.removesuffix("Resources")
    overridden = {name.lower() for name in overrides}
    return {field: amount for field, amount in value.items() if f"{component}{field}".lower() not in overridden}


def program_secrets(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the encrypted values that a user's program reads, including nested ones, by their substitutes' keys."""
    own = (key for key in config if not key.startswith((f"{NAMESPACE}:", "aws:", "kubernetes:")))
    return {name: secret for key in own for name, secret in find_encrypted_values(key, config[key]).items()}


def find_encrypted_values(key: str, value: Any) -> dict[str, Any]:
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
