"""Decodes resources from Pulumi's protocol lazily, and only once.

pulumi-policy decodes every resource again for every policy, and loses which values are secret. The operators' CRDs are
megabytes large, so a preview would take minutes. ``install`` replaces three of its functions, and fails at startup if a
version of pulumi-policy no longer has them.
"""

from collections.abc import Mapping
from typing import Any

import pulumi_policy.policy as sdk
from google.protobuf import json_format
from pulumi_policy import deserialize, proxy

from .resources import UNKNOWN, Decoded, Properties

UNKNOWNS = frozenset(value for name, value in vars(proxy).items() if name.startswith("UNKNOWN_"))


class Messages:
    """Caches properties by message. The cache holds each message, so that its ``id`` cannot be reused."""

    def __init__(self) -> None:
        self._properties: dict[int, tuple[Any, Properties]] = {}

    def MessageToDict(self, message: Any) -> Properties:
        known = self._properties.get(id(message))
        if known is None:
            properties = Properties(lambda: plain(json_format.MessageToDict(message)))
            known = self._properties[id(message)] = (message, properties)
        return known[1]


def install() -> None:
    """Makes pulumi-policy pass ``Properties`` to each rule, in place of its proxies for unknown values."""
    for name, replacement in (
        ("json_format", Messages()),
        ("deserialize_properties", lambda properties, proxy_secrets=False: properties),
        ("unknown_checking_proxy", lambda properties: properties),
    ):
        getattr(sdk, name)
        setattr(sdk, name, replacement)


def plain(properties: Mapping[str, Any]) -> Decoded:
    """Returns the values without the protocol's wrappers, and the paths of the secret values."""
    secrets: set[str] = set()
    return _plain(properties, "", secrets), frozenset(secrets)


def _plain(value: Any, path: str, secrets: set[str]) -> Any:
    match value:
        case list():
            return [_plain(item, f"{path}[{index}]", secrets) for index, item in enumerate(value)]
        case {deserialize.SPECIAL_SIG_KEY: deserialize.SPECIAL_SECRET_SIG}:
            secrets.add(path)
            return _plain(value.get("value"), path, secrets)
        case dict():
            return {key: _plain(item, f"{path}.{key}" if path else key, secrets) for key, item in value.items()}
        case float() if value.is_integer():
            return int(value)
        case str() if value in UNKNOWNS:
            return UNKNOWN
    return value
