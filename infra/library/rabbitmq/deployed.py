"""The topology objects in the stack's state."""

import asyncio
import re
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import grpc

from ..engine.errors import hide_secrets, warn_once
from ..engine.program import current_program, has_engine
from ..engine.state import decode_outputs, export_resources, read_state
from ..kubernetes.api import ClusterReadError, Object
from ..kubernetes.live import LiveCluster
from ..kubernetes.ownership import Declared, get_annotation
from ..kubernetes.shared import SHARED
from .identity import TYPES, Identity, identify

GUIDE = "See docs/reference/components/vhost.md#sharing-and-moving-objects."
RELEASED = ".released"
"""Ends the name of a retained resource that the next update drops."""


@dataclass(frozen=True, eq=False)
class DeployedObject:
    urn: str
    identity: Identity
    manifest: Object

    @property
    def resource_name(self) -> str:
        return self.urn.split("::", 3)[3]

    @property
    def is_from_vhost(self) -> bool:
        return "eco2:rabbitmq:Vhost$eco2:topology:Topology$" in self.urn

    @property
    def declared(self) -> Declared:
        return Declared(self.manifest["apiVersion"], self.manifest["kind"], self.manifest["metadata"])

    @property
    def uid(self) -> str | None:
        """None in a state that was made without a cluster."""
        return self.declared.metadata.get("uid")


@dataclass
class DeployedTopology:
    by_identity: defaultdict[Identity, list[DeployedObject]] = field(default_factory=lambda: defaultdict(list))
    by_address: defaultdict[tuple[str, str, str], list[DeployedObject]] = field(
        default_factory=lambda: defaultdict(list)
    )
    """The objects of ``Vhost`` components, by kind, namespace and name."""
    providers: set[str] = field(default_factory=set)
    error: str = ""
    """Why the state could not be read."""

    @classmethod
    async def read(cls) -> "DeployedTopology":
        try:
            state = await read_state() if has_engine() else {}
        except grpc.RpcError as error:
            return cls(error=str(error.details()))
        deployed = cls()
        for urn in sorted(state):
            if state[urn]["type"] == "pulumi:providers:kubernetes":
                # Each version of the plugin has a default provider of its own.
                deployed.providers.add(re.sub(r"(?<=::default)_\d[^:]*$", "", urn))
            elif state[urn]["type"] in TYPES and not urn.endswith(RELEASED):
                deployed._add(urn, decode_outputs(state[urn]))
        return deployed

    def _add(self, urn: str, manifest: Object) -> None:
        """Skips shared objects, which no stack deletes."""
        if (identity := identify(manifest)) and not get_annotation(manifest["metadata"], SHARED):
            found = DeployedObject(urn, identity, manifest)
            self.by_identity[identity].append(found)
            if found.is_from_vhost:
                self.by_address[found.declared.address].append(found)

    async def read_options(self, found: DeployedObject) -> Mapping[str, Any]:
        """Returns the resource as an export has it. It is empty if the export fails, or is from another backend."""
        record: Mapping[str, Any] = (await self._export or {}).get(found.urn, {})
        return record if record.get("outputs", {}).get("metadata", {}).get("uid") == found.uid else {}

    @cached_property
    def _export(self) -> asyncio.Future[dict[str, Any] | None]:
        return asyncio.ensure_future(export_resources())

    def may_contain(self, found: DeployedObject) -> bool:
        return bool(self.error) or any(other.urn == found.urn for other in self.by_identity[found.identity])

    def are_same_object(self, first: DeployedObject, second: DeployedObject) -> bool:
        """Compares two objects with one address, which could be on different clusters."""
        return first.uid == second.uid if first.uid else len(self.providers) == 1

    async def is_on_cluster(self, found: DeployedObject, cluster: LiveCluster | None) -> bool:
        """Warns and returns False if it cannot tell. The engine does not tell a program a resource's provider."""
        if not found.uid and len(self.providers) == 1:
            return True
        reason = "the cluster is not known yet"
        try:
            if found.uid and cluster:
                live = await found.declared.fetch_live_metadata(cluster)
                if not live or live["uid"] in (other.uid for other in self.by_identity[found.identity]):
                    return bool(live and live["uid"] == found.uid)
                reason = "the cluster's object of that name has another UID"
        except ClusterReadError as error:
            reason = str(error)
        message = (
            f"Cannot tell which cluster {found.declared} is on: {reason}. Check that the update does not delete it, "
            f"because a Vhost uses {found.identity}. {GUIDE}"
        )
        warn_once(hide_secrets(message, current_program().secrets))
        return False
