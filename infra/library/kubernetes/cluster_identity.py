"""Refuses an update whose provider leads to another cluster than the one in the stack's state.

It compares the UIDs of objects, because two clusters can have the same names for contexts and namespaces.

The check does not hold back resources that are declared before the first component or ``cluster_from_config()``. It
does not run for a destroy or a refresh, so setup refuses well-known context names, such as k3s' ``default``.
"""

import asyncio
import os
import re
from collections.abc import Mapping
from typing import Any

import pulumi

from ..engine.errors import SettingsError, warn_once
from .api import ClusterReadError, MissingContextError
from .context_errors import describe_missing_context, describe_wrong_cluster
from .live import LiveCluster

Resource = Mapping[str, Any]
"""A resource in the format of `pulumi stack export`."""

_DEFAULT_PROVIDER = re.compile(r"::pulumi:providers:kubernetes::default(_.+)?$")
_FIRST_KINDS = {"Namespace": 0, "Deployment": 1, "ServiceAccount": 2}
"""The kinds to compare first. A user who cannot read namespaces can usually read the others."""
_MAX_READS = 12
_NO_EXPORT = (
    "Cannot check whether the stack is deployed to this cluster, or whether this update returns to an older image, "
    "because the program cannot run `pulumi stack export`. Put pulumi on the PATH, with access to the stack's backend."
)


async def require_deployed_cluster(
    cluster: LiveCluster, provider: pulumi.ProviderResource | None, state: Mapping[str, Resource] | None
) -> None:
    """Raises ``SettingsError`` if the context is missing, or if its cluster has none of the provider's objects.

    ``state`` is None if the stack cannot be exported.
    """
    if cluster.may_differ_from_provider:
        return
    if state is None:
        warn_once(_NO_EXPORT)
        state = {}
    urn = await provider.urn.future() if provider else None
    # The objects of a replaced provider refer to its former ID. Pulumi moves them to the new cluster.
    settings = {
        f"{resource['urn']}::{resource.get('id')}": resource.get("inputs") or {}
        for resource in state.values()
        if (resource["urn"] == urn if provider else _DEFAULT_PROVIDER.search(resource["urn"]))
    }
    objects = [resource for resource in state.values() if resource.get("provider") in settings and _is_object(resource)]
    # The program itself may create the cluster and the context of a new provider.
    if cluster.context and (objects or not provider):
        await _require_context(cluster)
    if not objects or _is_deliberate_move(settings[objects[0]["provider"]], cluster):
        return
    objects.sort(key=lambda resource: _FIRST_KINDS.get(resource["outputs"]["kind"], len(_FIRST_KINDS)))
    reads = (_is_in_cluster(resource["outputs"], cluster) for resource in objects[:_MAX_READS])
    answers = await asyncio.gather(*reads, return_exceptions=True)
    if True in answers:
        return
    if False in answers:
        raise SettingsError(describe_wrong_cluster(pulumi.get_stack(), cluster.context))
    warn_once(f"Cannot check whether the stack is deployed to this cluster: {answers[0]}.")


async def _require_context(cluster: LiveCluster) -> None:
    """The provider itself would only warn in a preview, and would not say what to do."""
    try:
        await cluster.find_address()
    except MissingContextError:
        raise SettingsError(describe_missing_context(cluster.context)) from None
    except ClusterReadError:
        return


def _is_object(resource: Resource) -> bool:
    """Returns whether the stack has created this object, and its identity is no secret."""
    is_own = not resource["type"].endswith("Patch") and not resource.get("external")
    outputs = resource.get("outputs") or {}
    metadata = outputs.get("metadata") or {}
    names = (outputs.get("apiVersion"), outputs.get("kind"), metadata.get("name"), metadata.get("uid"))
    return is_own and all(isinstance(name, str) for name in names)


def _is_deliberate_move(deployed: Mapping[str, Any], cluster: LiveCluster) -> bool:
    """Returns whether the provider's settings may name a new cluster, in which case Pulumi replaces all objects.

    A provider resource defaults to the variable KUBECONFIG, which is no choice of the program.
    """
    if (identifier := deployed.get("clusterIdentifier")) and cluster.identifier:
        return bool(identifier != cluster.identifier)
    if not deployed.get("kubeconfig") or cluster.kubeconfig in ("", os.environ.get("KUBECONFIG")):
        return False
    return any(deployed.get(key, "") != getattr(cluster, key) for key in ("kubeconfig", "context", "cluster"))


async def _is_in_cluster(deployed: Mapping[str, Any], cluster: LiveCluster) -> bool:
    group, _, version = deployed["apiVersion"].rpartition("/")
    metadata = deployed["metadata"]
    live = await cluster.get(f"{deployed['kind']}.{version}.{group}", metadata["name"], metadata.get("namespace", ""))
    return live is not None and live["metadata"]["uid"] == metadata["uid"]
