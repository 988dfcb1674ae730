"""Builds the settings and commands that doctor suggests, and extracts messages from logs."""

import json
import re
import shlex
from contextlib import suppress

from eco2._cli.stack import Stack
from eco2._engine.kubectl import Object, name_of, namespace_of
from eco2._project.stack_file import qualify_setting_key
from infra.library.settings.keys import defaults

_COMPONENTS = {
    "scan-api": "api",
    "scan-worker": "worker",
    "builtin-model": "model",
    "character-worker": "saver",
    "users-worker": "saver",
    "eco2-rabbitmq-server": "rabbitmq",
    "rabbitmq-cluster-operator": "clusterOperator",
    "messaging-topology-operator": "topologyOperator",
    "cnpg-controller-manager": "postgresOperator",
}
"""The prefix of a workload's settings, if it differs from the workload's name."""


def update_command(stack: Stack, *, refresh: bool = False) -> str:
    return f"pulumi up --stack {shlex.quote(stack.name)}" + (" --refresh" if refresh else "")


def describe_command(obj: Object) -> str:
    """Returns a ``kubectl describe`` command. It includes a custom resource's group, as kinds can be ambiguous."""
    group = obj["apiVersion"].rpartition("/")[0]
    kind = obj["kind"].lower() + (f".{group}" if "." in group else "")
    return f"kubectl -n {namespace_of(obj)} describe {kind} {name_of(obj)}"


def broker_command(namespace: str, pod: str, command: str) -> str:
    return f"kubectl -n {namespace} exec {pod} -c rabbitmq -- {command}"


def workload_setting(workload: str, ending: str) -> str:
    """Returns the full key of a setting such as ``workerResources``, or "". ``workload`` is NAMESPACE/NAME."""
    name = workload.partition("/")[2]
    key = _COMPONENTS.get(name, re.sub(r"-(\w)", lambda match: match[1].upper(), name)) + ending
    return qualify_setting_key(key) if key in defaults() else ""


def resources_setting(stack: Stack, workload: str) -> str:
    return (workload_setting(workload, "Resources") if stack.is_eco2 else "") or "its resources"


def image_setting(stack: Stack, image: str) -> str:
    """Returns the full key of the setting that names this image, or ""."""
    keys = (stack.image_key, "appImage", *(key for key in defaults() if key.endswith("Image")))
    return next((qualify_setting_key(key) for key in keys if key and image and stack.get(key) == image), "")


def extract_log_message(line: str) -> str:
    """Extracts the message and the error from a JSON log line. Other lines are returned unchanged."""
    with suppress(ValueError):
        if isinstance(entry := json.loads(line), dict):
            parts = (str(entry.get(key) or "").strip() for key in ("message", "msg", "error", "exception"))
            return ": ".join(part.splitlines()[-1] for part in parts if part) or line
    return line
