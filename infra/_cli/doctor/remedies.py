"""The settings and commands that mend what is wrong with a deployed stack, and how the cluster's words are quoted."""

import json
import re
import shlex
from contextlib import suppress

from ...config.keys import defaults
from ..findings import full_key
from ..kubectl import Object, name_of, namespace_of
from ..stack import Stack

_LONGEST_QUOTE = 400
_LOGIN = re.compile(r"(?<=://)[^/\s]+@")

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
"""How the settings of a workload begin, where that is not its own name."""


def update(stack: Stack, *, refresh: bool = False) -> str:
    return f"pulumi up --stack {shlex.quote(stack.name)}" + (" --refresh" if refresh else "")


def describe(one: Object) -> str:
    """With the group of a custom resource, whose kind alone may be ambiguous."""
    group = one["apiVersion"].rpartition("/")[0]
    kind = one["kind"].lower() + (f".{group}" if "." in group else "")
    return f"kubectl -n {namespace_of(one)} describe {kind} {name_of(one)}"


def setting_of(workload: str, ending: str) -> str:
    """The full key of a setting such as ``workerResources``, or "". ``workload`` is NAMESPACE/NAME."""
    name = workload.partition("/")[2]
    key = _COMPONENTS.get(name, re.sub(r"-(\w)", lambda found: found[1].upper(), name)) + ending
    return full_key(key) if key in defaults() else ""


def resources_setting(stack: Stack, workload: str) -> str:
    return (setting_of(workload, "Resources") if stack.is_eco2 else "") or "its resources"


def image_setting(stack: Stack, image: str) -> str:
    """The full key of the setting that names this image, or ""."""
    keys = (stack.image_key, "appImage", *(key for key in defaults() if key.endswith("Image")))
    return next((full_key(key) for key in keys if key and image and stack.get(key) == image), "")


def quoted(text: str) -> str:
    """Words of the cluster as the end of a sentence: bounded, and without the login of a URL."""
    words = _LOGIN.sub("...@", " ".join(text.split())).rstrip(".")
    return f"{words}." if len(words) <= _LONGEST_QUOTE else f"{words[:_LONGEST_QUOTE]}..."


def log_message(line: str) -> str:
    """Of a line that is JSON, as those of Eco² and of the operators are, the message and the error."""
    with suppress(ValueError):
        if isinstance(entry := json.loads(line), dict):
            parts = (str(entry.get(key) or "").strip() for key in ("message", "msg", "error", "exception"))
            return ": ".join(part.splitlines()[-1] for part in parts if part) or line
    return line
