"""A ``Topology`` that shares its vhost and its objects with other components.

The operator cannot tell whether it has created a vhost, or who else has queues in it. So the vhost's object is shared,
like an operator's: every stack that needs it declares it, and no stack deletes it. Any other object belongs to the
first component of the program that declares it.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from functools import cached_property, partial
from typing import Any

import pulumi

from .._errors import log_refusal, warn_once
from .._inputs import derive, when_known
from ..kubernetes._providers import provider_of
from ..kubernetes._shared import build_shared_annotations, retain_on_delete
from ..kubernetes.labels import _input_labels
from ._deployed import RELEASED
from ._identity import Identity, name_on_broker
from ._names import to_label_value, unique_name
from ._operators import list_explicit_defaults, topology_version_of
from ._ready import Ready
from ._registry import GUIDE, Declaration, Match, current_registry
from .objects import API_VERSION, RabbitmqObject
from .topology import Topology, TopologyArgs, _ObjectPlan


class SharedTopology(Topology):
    def __init__(
        self, name: str, args: TopologyArgs, vhost_spec: Mapping[str, Any] | None, opts: pulumi.ResourceOptions
    ) -> None:
        """``vhost_spec`` has further fields for the vhost's object. With None, the vhost must exist."""
        self._vhost_spec = vhost_spec
        self._registry = current_registry()
        self._own: dict[tuple[str, str], RabbitmqObject] = {}
        """The resources of this component, by their kind and their name on the broker."""
        self._borrowed: list[RabbitmqObject] = []
        super().__init__(name, args, opts)
        if self._borrowed:
            Ready(name, self, after=self._borrowed)
        # Pulumi deletes resources only after all Outputs have resolved without an error.
        self._checked: pulumi.Output[None] = pulumi.Output.from_input(log_refusal(self._check_deletions()))

    def _declare_vhost(self, name: pulumi.Input[str]) -> list[RabbitmqObject]:
        if self._vhost_spec is None:
            return []
        broker = self._args.cluster
        vhost = RabbitmqObject(
            f"{self.pulumi_resource_name}-vhost",
            "Vhost",
            name=derive(unique_name, name, broker["name"], self.pulumi_resource_name),
            namespace=self._args.namespace,
            labels=_input_labels(derive(to_label_value, name), "vhost"),
            annotations=build_shared_annotations(),
            spec={"name": name, **self._vhost_spec, "rabbitmqClusterReference": broker},
            opts=retain_on_delete(pulumi.ResourceOptions(parent=self)),
        )
        return [vhost]

    def _create_object(self, plan: _ObjectPlan) -> RabbitmqObject:
        name = name_on_broker(plan.kind, plan.spec)
        key = (provider_of(self), *self._location, plan.kind, name)
        if first := self._registry.declarations.get(key):
            subject = f"{first.component} and {self.pulumi_resource_name} declare the {plan.kind.lower()} {name!r}"
            derive(_warn_if_different, subject, first.spec, plan.spec)
            self._borrowed.append(first.resource)
            return first.resource
        self._registry.resource_names.add(plan.resource_name)
        match: pulumi.Output[Match] = pulumi.Output.from_input(self._match(plan, name))
        resource = self._own[plan.kind, name] = super()._create_object(self._continue_deployed(plan, match))
        self._registry.declarations[key] = Declaration(self.pulumi_resource_name, plan.spec, resource)
        return resource

    def _continue_deployed(self, plan: _ObjectPlan, match: pulumi.Output[Match]) -> _ObjectPlan:
        """Gives the resource the URN and the name of the deployed object, if there is one."""
        kept = pulumi.ResourceOptions(aliases=[match.apply(_choose_alias)], ignore_changes=["metadata.name"])
        defaults = list_explicit_defaults(plan.kind, plan.spec, topology_version_of(self._args.cluster))
        return replace(
            plan,
            name=pulumi.Output.concat(plan.name, match.apply(lambda found: found.name_suffix)),
            extra_fields=match.apply(partial(_omit_changes, defaults)) if defaults else {},
            # The engine uses the first alias that it finds in the state.
            opts=pulumi.ResourceOptions.merge(kept, plan.opts),
        )

    async def _match(self, plan: _ObjectPlan, name: str) -> Match:
        if not (vhost := await self._vhost_identity):
            return Match()
        stack, project, parents, _ = str(await self.urn.future()).split("::", 3)
        urn = f"{stack}::{project}::{parents}$kubernetes:{API_VERSION}:{plan.kind}::{plan.resource_name}"
        identity = vhost._replace(kind=plan.kind, name=name)
        match = await self._registry.match(identity, str(await _resolve(plan.name)), urn, provider_of(self))
        for duplicate in match.duplicates:
            self._release(plan, duplicate.urn)
        return match

    def _release(self, plan: _ObjectPlan, urn: str) -> None:
        """Marks a duplicate as retained, so that the next update can drop it without deleting the object."""
        opts = pulumi.ResourceOptions(parent=self, aliases=[urn], ignore_changes=["metadata", "spec"])
        name = unique_name(plan.resource_name, urn) + RELEASED
        super()._create_object(replace(plan, resource_name=name, opts=retain_on_delete(opts)))

    async def _check_deletions(self) -> None:
        component = f"the Vhost {self.pulumi_resource_name}"
        await self._registry.check_state(component, shares_objects=bool(self._borrowed))
        if not (vhost := await self._vhost_identity):
            return
        for resource in (self, *self._own.values()):
            await resource.urn.future()
        # The error lists its commands in this order, so dependents come first.
        own = (vhost._replace(kind=kind, name=name) for kind, name in reversed(self._own))
        needed = [*own, *map(vhost.of_exchange, self._existing), vhost]
        await self._registry.require_kept(component, needed, provider_of(self))

    @property
    def _location(self) -> tuple[pulumi.Input[str], ...]:
        return self._args.cluster["namespace"], self._args.cluster["name"], self._args.definitions.vhost

    @cached_property
    def _vhost_identity(self) -> asyncio.Future[Identity | None]:
        """None if a preview does not know the broker or the vhost yet."""

        async def identify() -> Identity | None:
            namespace, broker, vhost = [await _resolve(part) for part in self._location]
            return Identity(namespace, broker, vhost, "Vhost", vhost) if namespace and broker and vhost else None

        return asyncio.ensure_future(identify())


async def _resolve(value: pulumi.Input[str]) -> str | None:
    return value if isinstance(value, str) else await pulumi.Output.concat(value).future()


def _choose_alias(match: Match) -> str | pulumi.Alias:
    """An empty alias stands for the resource's own URN."""
    return match.deployed.urn if match.deployed else pulumi.Alias()


def _omit_changes(defaults: Mapping[str, Any], match: Match) -> dict[str, Any]:
    """The operator's webhook refuses to add these fields to a deployed object."""
    deployed = match.deployed.manifest["spec"] if match.deployed else defaults
    return {key: value for key, value in defaults.items() if deployed.get(key) == value}


@when_known
def _warn_if_different(subject: str, first: Mapping[str, Any], second: Mapping[str, Any]) -> None:
    if first != second:
        warn_once(f"{subject} with different settings. Only the first declaration applies. {GUIDE}")
