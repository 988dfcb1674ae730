"""Completes a stack's settings, so that its program's code can read them before setup and without a passphrase."""

import json
from collections.abc import Mapping
from typing import Any

from eco2._project.stack_file import MODEL_KEY, NAMESPACE, PASSWORDS, qualify_keys, qualify_setting_key
from infra.library.kubernetes.default_manifests import NEWEST_TOPOLOGY_OPERATOR
from infra.library.settings.keys import defaults

_SECRET_URL = "https://secret.invalid/0123456789"
_SECRET = "1" * 16
_IMAGE = "unset:0"
_UNSET = {
    "appImage": _IMAGE,
    "modelImage": _IMAGE,
    "awsSubnetIds": "subnet-00000001,subnet-00000002,subnet-00000003",
    "awsClusterSecurityGroupId": "sg-00000001",
    "awsVpcId": "vpc-00000001",
    "topologyOperatorVersion": NEWEST_TOPOLOGY_OPERATOR,
}
"""Placeholders for the settings that setup fills in. They have their own checks."""


def fill_placeholders(config: Mapping[str, Any]) -> tuple[dict[str, str], list[str]]:
    """Returns the values as Pulumi passes them to a program, and the keys of the secrets. All keys are full keys."""
    # Even a plaintext password is replaced. It would be validated later, in a task that nothing awaits.
    passwords = list(map(qualify_setting_key, PASSWORDS))
    secrets = [*passwords, *(key for key, value in config.items() if _is_encrypted(value))]
    values = {key: value_to_text(_replace_secrets(key, value)) for key, value in config.items()}
    values |= {key: value for key, value in qualify_keys(_UNSET, NAMESPACE).items() if not values.get(key)}
    values |= dict.fromkeys(passwords, _SECRET) | {qualify_setting_key("imageDigests"): "optional"}
    model_key = qualify_setting_key(MODEL_KEY)
    if values.get(model_key) in (None, defaults()[MODEL_KEY]):
        values[model_key] = ""
    return values, secrets


def value_to_text(value: object) -> str:
    if value is None:
        return ""
    return value if isinstance(value, str) else json.dumps(value, default=str)


def _is_encrypted(value: object) -> bool:
    return isinstance(value, Mapping) and value.keys() == {"secure"} and isinstance(value["secure"], str)


def _replace_secrets(key: str, value: Any) -> Any:
    if _is_encrypted(value):
        return _SECRET_URL if key.lower().endswith("url") else _SECRET
    if isinstance(value, Mapping):
        return {name: _replace_secrets(str(name), item) for name, item in value.items()}
    return [_replace_secrets(key, item) for item in value] if isinstance(value, list) else value
