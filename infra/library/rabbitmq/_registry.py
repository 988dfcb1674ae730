"""Matches the objects that a program's ``Vhost`` components declare with those in the stack's state.

Pulumi identifies a resource by its component, but the operator deletes the broker's object with any custom resource
that stands for it. So each object must have exactly one resource, which follows it from one component to another.
"""

import asyncio
import shlex
import time
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pulumi

from .._errors import SettingsError, hide_secrets, warn_once
from .._program import current_program
from .._state import is_registered
from ..kubernetes._live import LiveCluster
from ._deployed import DeployedObject, DeployedTopology
from ._identity import Identity
from .objects import RabbitmqObject

GUIDE = "See docs/reference/components/vhost.md#sharing-and-moving-objects."
_REGISTRATION_SECONDS = 20
"""How long to wait for a resource that the program may still declare. Pulumi does not signal a program's end."""

Provider = pulumi.ProviderResource | None


@dataclass(frozen=True)
class Declaration:
    component: str
    spec: Mapping[str, Any]
    resource: RabbitmqObject


@dataclass(frozen=True)
class Match:
    name_suffix: str = ""
    """Distinguishes the object from that of another broker in the namespace."""
    deployed: DeployedObject | None = None
    duplicates: Sequence[DeployedObject] = ()
    """Further resources for the same object. In release 0.4.0, each component that declared it had one."""


class Registry:
    def __init__(self) -> None:
        self.declarations: dict[Hashable, Declaration] = {}
        """The keys are a provider and the fields of an ``Identity``, which may be Outputs."""
        self.resource_names: set[str] = set()
        self._program = current_program()
        self._state = asyncio.ensure_future(DeployedTopology.read())
        self._matched: set[DeployedObject] = set()
        self._brokers: dict[tuple[Provider, str, str, str], str] = {}
        """The broker whose object has an address."""
        self._clusters: dict[Provider, asyncio.Future[LiveCluster | None]] = {}

    async def match(self, identity: Identity, usual_name: str, urn: str, provider: Provider) -> Match:
        """Finds the deployed object that the resource ``urn`` continues."""
        state = await self._state
        place = (identity.kind, identity.broker_namespace)
        suffix = f".{identity.broker}"
        namesakes = state.by_address[*place, usual_name]
        candidates = [
            found
            for found in (*namesakes, *state.by_address[*place, usual_name + suffix])
            if urn.endswith(f"::{found.resource_name}") or found.resource_name not in self.resource_names
        ]
        if not (own := await self._choose(candidates, identity, urn, provider)):
            is_taken = any(found.identity.broker != identity.broker for found in namesakes)
            is_free = not is_taken and self._reserve(identity, usual_name, provider)
            return Match("" if is_free else suffix)
        if not self._reserve(identity, own.declared.name, provider):
            self._warn(f"{own.declared} is declared for two brokers, but can serve only one of them. {GUIDE}")
        duplicates = [
            found
            for found in state.by_address[own.declared.address]
            if found in candidates and found not in self._matched and state.are_same_object(own, found)
        ]
        self._matched.update(duplicates)
        return Match(own.declared.name.removeprefix(usual_name), own, duplicates)

    async def _choose(
        self, candidates: Sequence[DeployedObject], identity: Identity, urn: str, provider: Provider
    ) -> DeployedObject | None:
        for found in sorted(candidates, key=lambda found: found.urn != urn):
            fits = found.urn == urn or (found.identity == identity and await self._is_on_cluster(found, provider))
            if fits and found not in self._matched:
                self._matched.add(found)
                return found
        return None

    def _reserve(self, identity: Identity, name: str, provider: Provider) -> bool:
        address = (provider, identity.kind, identity.broker_namespace, name)
        return self._brokers.setdefault(address, identity.broker) == identity.broker

    async def check_state(self, component: str, *, shares_objects: bool) -> None:
        """Reports an unreadable state. It could have duplicates of shared objects, which the update would delete."""
        if not (error := (await self._state).error):
            return
        message = f"Cannot read the stack's state to check that the update keeps the objects of {component}: {error}."
        if shares_objects:
            raise SettingsError(f"{message} Try again.")
        self._warn(f"{message} Look for deletions in the preview.")

    async def require_kept(self, component: str, needed: Sequence[Identity], provider: Provider) -> None:
        """Raises ``SettingsError`` if the program has dropped a resource that stands for a needed object."""
        state = await self._state
        for identity in needed:
            if declaration := self.declarations.get((provider, *identity)):
                await declaration.resource.urn.future()
        dropped = [found for identity in needed for found in state.by_identity[identity]]
        deadline = time.monotonic() + _REGISTRATION_SECONDS
        while dropped := [found for found in dropped if not await self._is_kept(found)]:
            if time.monotonic() > deadline:
                break
            await asyncio.sleep(1)
        if dropped := [found for found in dropped if await self._is_on_cluster(found, provider)]:
            raise SettingsError(hide_secrets(_describe_deletion(component, dropped), self._program.secrets))

    async def _is_kept(self, found: DeployedObject) -> bool:
        return (
            found in self._matched
            or (found.is_from_vhost and found.resource_name in self.resource_names)
            or found.declared.address in self._program.addresses
            or await is_registered(found.urn)
        )

    async def _is_on_cluster(self, found: DeployedObject, provider: Provider) -> bool:
        if provider not in self._clusters:
            self._clusters[provider] = asyncio.ensure_future(LiveCluster.from_provider(provider))
        return await (await self._state).is_on_cluster(found, await self._clusters[provider])

    def _warn(self, message: str) -> None:
        warn_once(hide_secrets(message, self._program.secrets))


def current_registry() -> Registry:
    program = current_program()
    if not isinstance(program.topology_registry, Registry):
        program.topology_registry = Registry()
    return program.topology_registry


def _describe_deletion(component: str, dropped: Sequence[DeployedObject]) -> str:
    names = ", ".join(sorted({str(found.identity) for found in dropped}))
    return "\n".join(
        [
            f"The update would delete {names} from the broker, although {component} still uses that. Restore the "
            "declaration that you have removed or changed to existing=True. Or make the stack forget it, which "
            "deletes nothing:",
            *(f"  pulumi state delete --force --target-dependents {shlex.quote(found.urn)}" for found in dropped),
            "Then keep the forgotten Kubernetes objects and their namespace. If the program does declare them, add "
            f"them to the depends_on of {component}. {GUIDE}",
        ]
    )
