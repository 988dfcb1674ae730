"""Rules that forbid plain-text secrets in environment variables, ConfigMaps and the stack's state."""

import re
from typing import Any

from ..resources import Resource, as_mapping, is_within_path
from ..rule import Setting, Violations, rule
from ..workloads import Pods, pod_rule

NAMES = re.compile(r"(?i)(PASSWORD|PASSWD|SECRET|TOKEN|CREDENTIAL|PRIVATE_?KEY|API_?KEY|ACCESS_?KEY|_PASS$)")
TEXTS = (
    re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----"),
    re.compile(r"\b(AKIA|ASIA)[0-9A-Z]{16}\b"),
    re.compile(r"\bsk-[A-Za-z0-9_-]{20,}"),
    re.compile(r"[a-z][a-z0-9+.-]*://[^\s/:@]*:[^\s/@$]+@"),
    re.compile(
        r"(?im)^\s*(?:requirepass|masterauth|[\w.-]*password|[\w.-]*secret|[\w.-]*token)"
        r"(?:\s*[:=]\s*|[ \t]+)[^\s$<{(]\S{7,}\s*$"
    ),
)
"""Matches keys, and passwords in URLs and configuration lines. Placeholders with $ or brackets do not match."""
OPTION = re.compile(r"(?i)^--?[\w-]*(password|secret|token|api-?key)[\w-]*(?<!-name)=(?!\$)\S+")
"""Matches options with a secret value, except those that only name a Secret, such as ``--secret-name``."""

TO_SECRET = "Move the value to a Secret, for example with CeleryApp's secret_env"


def looks_secret(text: Any) -> bool:
    return isinstance(text, str) and any(pattern.search(text) for pattern in TEXTS)


@pod_rule(remedy=TO_SECRET, harmless=Setting([], "variables whose names only look like secrets"))
def forbid_literal_secrets(pods: Pods, harmless: list[str]) -> Violations:
    """No container has a plain-text secret in its variables or arguments."""
    for field in ("initContainers", "containers"):
        # The Kubernetes plugin marks a whole list as secret if any value in it is, so the value cannot be named.
        if any(is_within_path(path, pods.property_path(field)) for path in pods.resource.properties.secrets):
            wanted = "no secret Output in env, command, args or image: the cluster stores them in plain text"
            yield pods.make_violation(field, wanted, "secret").since_edition(2)
    for container in pods.containers:
        for entry in container.list_items("env"):
            name, value = str(entry.get("name", "")), entry.get("value")
            by_name = NAMES.search(name) and name not in harmless and not name.endswith(("_FILE", "_PATH"))
            if value and (by_name or looks_secret(value)):
                yield entry.make_violation("value", "a secretKeyRef", f"{name} in plain text")
        for word in (*container.list_items("command"), *container.list_items("args")):
            if isinstance(word.value, str) and (OPTION.search(word.value) or looks_secret(word.value)):
                option = word.value.partition("=")[0] if OPTION.search(word.value) else "a secret"
                found = f"{option} in plain text"
                yield word.make_violation("", "a file of a mounted Secret", found)


@rule("ConfigMap", remedy=TO_SECRET)
def forbid_secrets_in_config_maps(config_map: Resource) -> Violations:
    """No ConfigMap holds a secret."""
    for key, text in as_mapping(config_map.get("data")).items():
        if looks_secret(text) or config_map.is_secret(f"data.{key}"):
            yield config_map.make_violation(f"data.{key}", "a Secret", "a secret in plain text")


@rule("Secret", remedy="Wrap the value in pulumi.Output.secret, and put it in data")
def keep_secrets_encrypted(secret: Resource) -> Violations:
    """The content of every Secret is a secret Output, so that Pulumi encrypts it in the state."""
    for field in ("data", "stringData"):
        for key, value in as_mapping(secret.get(field)).items():
            if value and not secret.is_secret(f"{field}.{key}"):
                found = "kept in plain text in Pulumi's state"
                yield secret.make_violation(f"{field}.{key}", "a secret output", found)
    if secret.is_eco2 and secret.get("stringData"):
        yield secret.make_violation("stringData", "data: the API server never returns stringData", "set")
