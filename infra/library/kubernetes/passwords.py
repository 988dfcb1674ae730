"""Generated passwords."""

import base64
import os
import secrets

import pulumi
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.errors import SettingsError, log_refusal
from ..engine.inputs import derive
from .api import ClusterReadError
from .credentials import secret
from .live import LiveCluster
from .ownership import may_adopt_objects
from .providers import provider_of

_KEY = "password"
_RENDERING = "ECO2_PASSWORD_MARKER"
"""``eco2 render`` sets this variable. Rendered files get the marker instead of a password, and the user supplies the
value.
"""


def persistent_password(
    name: str, metadata: ObjectMetaArgs, opts: pulumi.ResourceOptions, length: int = 48, *, protect: bool = False
) -> pulumi.Output[str]:
    """Returns a random password that stays the same while its Secret exists. It needs no quoting.

    Each run generates a new value, which Pulumi ignores once the Secret is in the state. The result is therefore read
    from the Secret. An update that may adopt the Secret uses the cluster's value instead of a new one.
    """
    once = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(ignore_changes=["data"], protect=protect or None))
    password = _generate_password(metadata, length)
    if may_adopt_objects():
        password = pulumi.Output.all(metadata.namespace, metadata.name, password).apply(
            lambda values: log_refusal(_prefer_existing(provider_of(opts), *values))
        )
    stored = secret(name, metadata, {_KEY: password}, once)
    return pulumi.Output.secret(stored.data.apply(lambda data: base64.b64decode(data[_KEY]).decode()))


async def _prefer_existing(provider: pulumi.ProviderResource | None, namespace: str, name: str, new: str) -> str:
    cluster = await LiveCluster.from_provider(provider)
    try:
        live = await cluster.get("secrets", name, namespace) if cluster else None
    except ClusterReadError as error:
        if pulumi.runtime.is_dry_run():
            return new
        raise SettingsError(
            f"Cannot read the Secret {namespace}/{name}: {error}. Adopting it would overwrite its generated value."
        ) from None
    existing = (live or {}).get("data", {}).get(_KEY)
    return base64.b64decode(existing).decode() if existing else new


def _generate_password(metadata: ObjectMetaArgs, length: int) -> pulumi.Input[str]:
    if pulumi.runtime.is_dry_run() and (marker := os.environ.get(_RENDERING)):
        return derive("{}{}-{}".format, marker, metadata.namespace, metadata.name)
    return secrets.token_hex(length // 2)
