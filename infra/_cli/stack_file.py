"""Reads Pulumi's stack files, and names the secrets in them."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import yaml

from lab.errors import LabError

NAMESPACE = "eco2"

MODEL_KEY = "modelApiKey"
PASSWORDS = ("redisPassword", "postgresPassword")

BACKUP_SECRETS = ("backupAccessKeyId", "backupSecretAccessKey")
"""Keys of the secrets that a stack has only with ``backupUrl``."""

RECEIVERS = {"webhook": "alertWebhookUrl", "slack": "alertSlackUrl"}
"""Keys of the secrets that say where alerts go, by the kind of receiver."""

WEBHOOK_SECRET = "webhookSecret"
"""A stack that sets it has webhooks."""

CLUSTER, TOPOLOGY = "clusterOperatorManifest", "topologyOperatorManifest"
PROMETHEUS, POSTGRES = "prometheusOperatorManifest", "postgresOperatorManifest"


def read(file: Path) -> dict[str, Any]:
    """A stack file's content, whichever encoding and line ends it was saved with.

    Raises ``LabError`` with the line and the cause where it is no stack file.
    """
    typed = file.read_bytes()
    try:
        content = yaml.safe_load(typed) or {}
    except yaml.MarkedYAMLError as error:
        where = f", line {error.problem_mark.line + 1}" if error.problem_mark else ""
        raise LabError(f"{file}{where}: {error.problem}") from None
    except yaml.reader.ReaderError as error:
        line = typed.count(b"\n", 0, error.position) + 1
        raise LabError(f"{file}, line {line}: this is not UTF-8; save the file in that encoding") from None
    if not isinstance(content, dict) or not isinstance(content.get("config") or {}, dict):
        raise LabError(f"{file} has no settings: they are lines such as `  {NAMESPACE}:apiReplicas: 2` below `config:`")
    return content


def manifests_read(value: Callable[[str], object]) -> list[str]:
    """Returns the keys of the operators' manifests that Eco²'s program reads. ``value`` looks up a setting."""
    own_operators = value("rabbitmqOperators") != "existing" and not value("rabbitmqExisting")
    own_postgres = not (value("postgresHost") or value("rdsInstanceClass") or value("postgresOperator") == "existing")
    wanted = {
        CLUSTER: own_operators,
        TOPOLOGY: own_operators,
        PROMETHEUS: str(value("monitoringOperator")).lower() != "false",
        POSTGRES: own_postgres and str(value("highAvailability")).lower() == "true",
    }
    return [key for key, is_wanted in wanted.items() if is_wanted]


def manifests_to_pin(config: Mapping[str, object]) -> list[str]:
    """Adds CloudNativePG if the file names its manifest or checksum, which is how a program of the library asks."""
    is_named = any(f"{NAMESPACE}:{POSTGRES}{end}" in config for end in ("", "Sha256"))
    return list(dict.fromkeys([*manifests_read(lambda key: config.get(f"{NAMESPACE}:{key}")), *[POSTGRES] * is_named]))
