"""Secrets with values from the stack's configuration, and the annotation that restarts pods when they change."""

import base64
import hashlib
from collections.abc import Mapping

import pulumi
from pulumi_kubernetes.core.v1 import EnvVarArgs, EnvVarSourceArgs, Secret, SecretKeySelectorArgs
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.inputs import InputMap, reshape

FINGERPRINT = "eco2.dev/credentials"
"""A pod template annotation that changes with the credentials, so that a Deployment replaces its pods."""


def secret(
    resource_name: str,
    metadata: ObjectMetaArgs,
    values: InputMap[str],
    opts: pulumi.ResourceOptions,
) -> Secret:
    """Declares a Secret with ``data``. The API server never returns ``stringData``, so it would always show a diff."""
    return Secret(
        resource_name,
        metadata=metadata,
        type="Opaque",
        data=reshape(_encode_values, values),
        opts=opts,
    )


def fingerprint(*values: pulumi.Input[str]) -> pulumi.Output[str]:
    """Returns a digest of the values. It is not secret: the settings reject passwords that could be guessed from it."""
    return pulumi.Output.unsecret(pulumi.Output.all(*values).apply(_hash_values))


def secret_env(name: str, secret_name: pulumi.Input[str], key: pulumi.Input[str]) -> EnvVarArgs:
    selector = SecretKeySelectorArgs(name=secret_name, key=key)
    return EnvVarArgs(name=name, value_from=EnvVarSourceArgs(secret_key_ref=selector))


def plain_env(values: Mapping[str, pulumi.Input[str]]) -> list[EnvVarArgs]:
    return [EnvVarArgs(name=name, value=value) for name, value in values.items()]


def _encode_values(values: Mapping[str, pulumi.Input[str]]) -> dict[str, pulumi.Output[str]]:
    return {key: pulumi.Output.secret(value).apply(_encode_base64) for key, value in values.items()}


def _encode_base64(value: str) -> str:
    return base64.b64encode(value.encode()).decode()


def _hash_values(values: list[str]) -> str:
    return hashlib.sha256("\0".join(values).encode()).hexdigest()[:16]
