"""Rules that forbid plain-text secrets in environment variables, ConfigMaps, custom resources and the state."""

import re
from collections.abc import Iterator
from typing import Any

from ..operators import CONFIGURATION, list_parts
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
OPTION = re.compile(r"(?i)^--?[\w-]*(password|secret|token|api-?key)[\w-]*=(?!\$)\S+")
"""Matches options whose names mention a secret."""

DESCRIPTIVE = re.compile(
    r"(?i)_(FILE|PATH|DIR|NAME|HEADER|TYPE|ALGORITHM|ISSUER|AUDIENCE|SCOPES?|BACKEND|PROVIDER|REGION|ARN|HOST|MODEL)$"
)
"""Matches the names of variables that say something about a secret, such as ``TOKEN_ISSUER``."""
SWITCH = re.compile(r"(?i)true|false|yes|no|on|off|none|0|1")
QUANTITY = re.compile(r"(?i)-?\d{1,10}(\.\d+)?|(\d{1,6} ?(ms|[smhdwy]|(sec|second|min|minute|hour|day|week)s?))+")
MEASURED = re.compile(
    r"(?i)(^|_)(MS|MILLIS|SECS?|SECONDS|MINS?|MINUTES|HOURS|DAYS|TTL|AGE|TIME(OUT)?|LIFE(TIME|SPAN)|DURATION|INTERVAL"
    r"|EXP|EXPIR[A-Z]+|VALIDITY|LEEWAY|PERIOD|WINDOW|MAX|LIMIT|LENGTH|SIZE|BYTES|COUNT|ROUNDS|ITERATIONS|COST|ATTEMPTS"
    r"|RETRIES|RATE|BUDGET|THRESHOLD|PORT|VERSION|TOKENS)(_|$)"
)
ADDRESS = re.compile(r"(?i)(https?://[\w.:-]+)?(/([a-z._-]{0,30}\d{0,2}(\.\d)?|[0-9a-f]{8}-[0-9a-f-]{27}(?=/)))*")
"""Matches a URL or a path without a login, a query or a random part. A tenant's UUID may be inside its path."""

_SECRET_SETTING = re.compile(
    r"""(?i)(?<![\w.-])([\w.-]*(?:[._]pass|password|passphrase|secret|secret_key|token|erlang_cookie))"""
    r"""\s*[=,]\s*(?:<<)?["']?([^\s"'<>{}$][^\s"'>}]*)"""
)
"""Matches a secret's name and literal value in rabbitmq.conf, a shell variable or an Erlang term."""
_BROKER_PASSWORD = re.compile(r"(?m)^\s*[\w.]+_pass\s*=\s*(?!encrypted:)[^\s$<{(]")

TO_SECRET = "Move the value to a Secret, for example with CeleryApp's secret_env"


def looks_secret(text: Any) -> bool:
    return isinstance(text, str) and any(pattern.search(text) for pattern in TEXTS)


def is_named_secret(name: str, value: str) -> bool:
    """Returns whether a variable or an option holds the secret that its name mentions, and not a setting for it."""
    name = name.replace("-", "_")
    if not NAMES.search(re.sub(r"(?i)TOKENIZ|SECRETAR", "", name)) or DESCRIPTIVE.search(name):
        return False
    if name.upper().endswith(("_URL", "_URI", "_ENDPOINT", "_CREDENTIALS")):
        return not (ADDRESS.fullmatch(value) or SWITCH.fullmatch(value))
    return not (SWITCH.fullmatch(value) or (MEASURED.search(name) and QUANTITY.fullmatch(value)))


def is_secret_option(word: str) -> bool:
    name, _, value = word.partition("=")
    return bool(OPTION.search(word)) and is_named_secret(name, value)


@pod_rule(
    remedy=f"{TO_SECRET}. If a variable is no secret, add it to the setting harmless in policies/<stack>.json",
    harmless=Setting([], "variables whose names only look like secrets"),
)
def forbid_literal_secrets(pods: Pods, harmless: list[str]) -> Violations:
    """No container has a plain-text secret in its variables or arguments."""
    for field in ("initContainers", "containers"):
        # The Kubernetes plugin marks a whole list as secret if any value in it is, so the value cannot be named.
        if any(is_within_path(path, pods.property_path(field)) for path in pods.resource.properties.secrets):
            wanted = "no secret Output in env, command, args or image: the cluster stores them in plain text"
            yield pods.make_violation(field, wanted, "secret")
    for container in pods.containers:
        for entry in container.list_items("env"):
            name = str(entry.get("name", ""))
            value = entry.get("value")
            by_name = name not in harmless and is_named_secret(name, str(value))
            if value and (by_name or looks_secret(value)):
                yield entry.make_violation("value", "a secretKeyRef", f"{name} in plain text")
        for word in (*container.list_items("command"), *container.list_items("args")):
            if isinstance(word.value, str) and (is_secret_option(word.value) or looks_secret(word.value)):
                option = word.value.partition("=")[0] if is_secret_option(word.value) else "a secret"
                found = f"{option} in plain text"
                yield word.make_violation("", "a file of a mounted Secret", found)


@rule("ConfigMap", remedy=TO_SECRET)
def forbid_secrets_in_config_maps(config_map: Resource) -> Violations:
    """No ConfigMap holds a secret."""
    for key, text in as_mapping(config_map.get("data")).items():
        if looks_secret(text) or config_map.is_secret(f"data.{key}"):
            yield config_map.make_violation(f"data.{key}", "a Secret", "a secret in plain text")
        elif isinstance(text, str) and _BROKER_PASSWORD.search(text):
            yield config_map.make_violation(f"data.{key}", "a Secret", "a password in plain text")


@rule(*CONFIGURATION, remedy="Remove the value, and let the operator read it from a Secret")
def forbid_secrets_in_configuration(resource: Resource) -> Violations:
    """The configuration in a custom resource holds no secret, because the cluster stores it in plain text."""
    for settings in list_parts(resource, CONFIGURATION):
        for key, value in as_mapping(settings.value).items():
            if isinstance(value, str) and (names := sorted(set(_find_secret_settings(key, value)))):
                yield settings.make_violation(key, "a reference to a Secret", f"{', '.join(names)} in plain text")


def _find_secret_settings(key: str, value: str) -> Iterator[str]:
    """The value is that of one setting, or the text of a whole file."""
    text = value if key.endswith("Config") else f"{key} = {value}"
    # An encrypted value is as harmless as a placeholder.
    for line in text.replace("encrypted:", "$").splitlines():
        if not line.lstrip().startswith(("#", "%")):
            names = [name for name, literal in _SECRET_SETTING.findall(line) if not SWITCH.fullmatch(literal)]
            yield from names or (["a secret"] if looks_secret(line) else [])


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
