"""Matches the objects that a program's ``Vhost`` components declare with the resources in the stack's state.

Pulumi identifies a resource by its component, but the topology operator deletes a queue or an exchange as soon as any
custom resource for it is deleted. So each object on the broker must have exactly one resource, whichever components
declare it. One ``Registry`` per program keeps track of that.

The first component that declares an object creates its resource, and records it in ``declarations``. Later components
borrow that resource. ``match`` then looks for the object in the state. If another component had it in the last update,
the new resource gets the old URN as an alias, and Pulumi moves it instead of deleting it.

Release 0.4.0 gave each component a resource of its own, so its states can have several for one object. ``match``
returns the extra ones as duplicates. Each is *released*: it is declared once more, as retained, and the next update
drops it from the state without deleting anything. A component that still declares the object releases its duplicate
under the old URN, because Pulumi can corrupt the state if ``--target`` selects a renamed resource without its
dependents. Other duplicates get a name that ends in ``RELEASED``.

Each component also reports which objects it uses. When the program has ended, ``deletions.py`` checks that Pulumi is
not about to delete one of them.
"""

import asyncio
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pulumi

from ..engine.errors import SettingsError, hide_secrets, warn_once
from ..engine.program import current_program
from ..engine.state import run_before_deletions
from ..kubernetes.live import LiveCluster
from .deletions import Usage, check_deletions
from .deployed import GUIDE, DeployedObject, DeployedTopology
from .identity import Identity
from .objects import RabbitmqObject

Provider = pulumi.ProviderResource | None


@dataclass(frozen=True)
class Match:
    name_suffix: str = ""
    """Distinguishes the object from that of another broker in the namespace."""
    deployed: DeployedObject | None = None
    duplicates: list[DeployedObject] = field(default_factory=list)
    """Further resources for the same object, until a component takes them."""

    def take_duplicates(self, is_selected: Callable[[str], bool]) -> list[DeployedObject]:
        """Removes and returns the duplicates whose resource names are selected."""
        selected = [found for found in self.duplicates if is_selected(found.resource_name)]
        self.duplicates[:] = [found for found in self.duplicates if found not in selected]
        return selected


@dataclass(frozen=True)
class Declaration:
    component: str
    spec: Mapping[str, Any]
    resource: RabbitmqObject
    match: pulumi.Output[Match]


class Registry:
    def __init__(self) -> None:
        self.declarations: dict[tuple[Hashable, ...], Declaration] = {}
        """The keys are a provider and the fields of an ``Identity``, which may be Outputs."""
        self.vhost_settings: dict[Hashable, tuple[str, object]] = {}
        """For each setting of a vhost, the first component that gives it, and its value."""
        self.resource_names: set[str] = set()
        self.borrowed_names: set[str] = set()
        """The names that release 0.4.0 gave to the resources that are now borrowed."""
        self._program = current_program()
        self._state = asyncio.ensure_future(DeployedTopology.read())
        self._matched: set[DeployedObject] = set()
        self._brokers: dict[tuple[Provider, str, str, str], str] = {}
        """The broker whose object has an address."""
        self._clusters: dict[Provider, asyncio.Future[LiveCluster | None]] = {}
        self._usages: list[Usage] = []
        run_before_deletions(self._check_deletions)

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
            message = (
                f"{own.declared} is declared for two brokers, but can serve only the one in its "
                "rabbitmqClusterReference. Remove the other broker's declaration, update the stack, and add the "
                f"declaration again. {GUIDE}"
            )
            raise SettingsError(hide_secrets(message, self._program.secrets))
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

    async def is_released(self, duplicate: DeployedObject) -> bool:
        """Returns whether Pulumi can drop the resource without deleting anything."""
        options = await (await self._state).read_options(duplicate)
        return bool(options.get("retainOnDelete")) and not options.get("protect")

    async def check_state(self, component: str, *, shares_objects: bool) -> None:
        """Reports an unreadable state. It could have duplicates of shared objects, which the update would delete."""
        if not (error := (await self._state).error):
            return
        message = f"Cannot read the stack's state to check that the update keeps the objects of {component}: {error}."
        if shares_objects:
            raise SettingsError(f"{message} Try again.")
        warn_once(hide_secrets(f"{message} Look for deletions in the preview.", self._program.secrets))

    async def add_usage(self, component: str, provider: Provider, needed: Sequence[Identity]) -> None:
        if (await self._state).by_identity:
            self._usages.append(Usage(component, await self._find_cluster(provider), needed))

    async def _check_deletions(self) -> None:
        await check_deletions(await self._state, self._usages, self._is_continued)

    def _is_continued(self, found: DeployedObject) -> bool:
        return found in self._matched or (found.is_from_vhost and found.resource_name in self.resource_names)

    async def _is_on_cluster(self, found: DeployedObject, provider: Provider) -> bool:
        return await (await self._state).is_on_cluster(found, await self._find_cluster(provider))

    def _find_cluster(self, provider: Provider) -> asyncio.Future[LiveCluster | None]:
        if provider not in self._clusters:
            self._clusters[provider] = asyncio.ensure_future(LiveCluster.from_provider(provider))
        return self._clusters[provider]


def current_registry() -> Registry:
    program = current_program()
    if not isinstance(program.topology_registry, Registry):
        program.topology_registry = Registry()
    return program.topology_registry
