"""Passwords that nobody has to choose or to know."""

import base64
import os
import secrets

import pulumi
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from .credentials import secret

_KEY = "password"
_RENDERING = "ECO2_PASSWORD_MARKER"
"""Set by ``eco2 render``, whose files must hold no password: it finds this marker and asks for the value instead."""


def kept_password(
    name: str, metadata: ObjectMetaArgs, opts: pulumi.ResourceOptions, length: int = 48
) -> pulumi.Output[str]:
    """Random, made with the Secret ``name`` and the same for as long as that is in the stack. It needs no quoting.

    Each run offers a new one, which Pulumi ignores once the Secret exists. So the password is read from the Secret.
    """
    once = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(ignore_changes=["data"]))
    kept = secret(name, metadata, {_KEY: _new_password(metadata, length)}, once)
    return pulumi.Output.secret(kept.data.apply(lambda data: base64.b64decode(data[_KEY]).decode()))


def _new_password(metadata: ObjectMetaArgs, length: int) -> str:
    if pulumi.runtime.is_dry_run() and (marker := os.environ.get(_RENDERING)):
        return f"{marker}{metadata.namespace}-{metadata.name}"
    return secrets.token_hex(length // 2)
