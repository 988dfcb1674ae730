"""A ``Topology`` that shares its vhost and its objects with other components.

The operator cannot tell whether it has created a vhost, or who else has queues in it. So the vhost's object is shared,
like an operator's: every stack that needs it declares it, and no stack deletes it. Any other object belongs to the
first component of the program that declares it.
"""

import asyncio
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import Any

import pulumi

from eco2._routing.placeholders import has_placeholder

from ..engine.errors import SettingsError, log_refusal
from ..engine.inputs import derive, is_plain
from ..engine.program import ProgramProgress, has_engine
from ..kubernetes.labels import input_labels
from ..kubernetes.names import to_label_value, unique_name
from ..kubernetes.providers import provider_of
from ..kubernetes.shared import build_shared_annotations, retain_on_delete
from .definitions import Definitions
from .deployed import GUIDE, RELEASED, DeployedObject
from .identity import Identity, list_fallbacks, name_on_broker
from .objects import API_VERSION, RabbitmqObject
from .operators import list_explicit_defaults, topology_version_of
from .ready import Ready
from .registry import Declaration, Match, current_registry
from .routing_check import Contribution
from .topology import ObjectPlan, Topology, TopologyArgs
from .unrouted import list_direct_exchanges
from .vhost_settings import check_queue_count


class SharedTopology(Topology):
    def __init__(
        self, name: str, args: TopologyArgs, vhost_spec: Mapping[str, Any] | None, opts: pulumi.ResourceOptions
    ) -> None:
        """``vhost_spec`` has further fields for the vhost's object. With None, the vhost must exist."""
        self._vhost_spec = vhost_spec
        self._registry = current_registry()
        self._specs: dict[tuple[str, str], Mapping[str, Any]] = {}
        """The objects of this component, by their kind and their name on the broker."""
        self._borrowed: list[RabbitmqObject] = []
        self._released: pulumi.Output[list[pulumi.Resource]] | None = None
        """An empty dependency that resolves when this component has released its duplicates so far.

        With ``--target``, the engine itself registers an untargeted resource's former dependencies, if the program has
        not yet done so, and then rejects the program's. So a released duplicate must keep its place in the order.
        """
        super().__init__(name, args, opts)
        self._compare_unrouted_settings()
        if self._released is not None:
            Ready(name, self, after=self._released.apply(lambda _: self._borrowed))
        # The program does not end before all Outputs have resolved.
        self._reported: pulumi.Output[None] = pulumi.Output.from_input(log_refusal(self._report_usage()))

    def expect_only(self, external: Sequence[str], bound_elsewhere: Sequence[str]) -> None:
        """Tells the routing check that a definitions file is the whole vhost, except for these names."""
        self.contribution.is_file = True
        self.contribution.external = external
        self.contribution.bound_elsewhere = bound_elsewhere

    def describe_contribution(
        self, name: str, args: TopologyArgs, definitions: Definitions, provider: pulumi.ProviderResource | None
    ) -> Contribution:
        contribution = super().describe_contribution(name, args, definitions, provider)
        contribution.title = f"The Vhost {name}"
        contribution.external = ["*"]
        contribution.lists_exchanges = True
        return contribution

    def declare_vhost(self, name: pulumi.Input[str]) -> list[RabbitmqObject]:
        if self._vhost_spec is None:
            return []
        self._compare_vhost_settings(self._vhost_spec)
        limits = pulumi.Output.from_input(log_refusal(self._find_shared_limits(ProgramProgress())))
        broker = self.args.cluster
        vhost = RabbitmqObject(
            f"{self.pulumi_resource_name}-vhost",
            "Vhost",
            name=derive(unique_name, name, broker["name"], self.pulumi_resource_name),
            namespace=self.args.namespace,
            labels=input_labels(derive(to_label_value, name), "vhost"),
            annotations=build_shared_annotations(),
            spec={"name": name, **self._vhost_spec, "limits": limits, "rabbitmqClusterReference": broker},
            opts=retain_on_delete(pulumi.ResourceOptions(parent=self)),
        )
        return [vhost]

    def _compare_vhost_settings(self, spec: Mapping[str, Any]) -> None:
        """Each component has an object for the vhost, and the operator applies whichever it has read last."""
        for key, declared in spec.items():
            value = sorted(declared) if key == "tags" else declared
            first, first_value = self._claim_vhost_setting(key, value)
            subject = f"{first} and {self.pulumi_resource_name} declare their vhost"
            remedy = "To use another component's vhost, pass create_vhost=False."
            _require_same_settings(subject, {key: first_value}, {key: value}, remedy)

    def _compare_unrouted_settings(self) -> None:
        for exchange in list_direct_exchanges(self.args.definitions):
            first, keeps = self._claim_vhost_setting(("keep_unrouted", exchange.name), exchange.keep_unrouted)
            subject = f"{first} and {self.pulumi_resource_name} declare the exchange {exchange.name!r}"
            remedy = "If one relies on it, pass keep_unrouted=False to both."
            _require_same_settings(subject, {"keep_unrouted": keeps}, {"keep_unrouted": exchange.keep_unrouted}, remedy)

    def _claim_vhost_setting(self, key: Hashable, value: Any) -> tuple[str, Any]:
        """Returns the first component that has declared this setting of the vhost, and its value."""
        setting: tuple[Any, ...] = (provider_of(self), *self._location, key)
        return self._registry.vhost_settings.setdefault(setting, (self.pulumi_resource_name, value))

    async def _find_shared_limits(self, program: ProgramProgress) -> Any:
        """Every object of a vhost needs its limits, because the operator removes those that an object lacks."""
        if has_engine():
            await program.wait_for_end(0)
        owner, limits = self._claim_vhost_setting("limits", None)
        queue = (provider_of(self), *self._location, "Queue")
        check_queue_count(owner, limits or {}, sum(key[:-1] == queue for key in self._registry.declarations))
        return limits

    def create_object(self, plan: ObjectPlan) -> RabbitmqObject:
        name = name_on_broker(plan.kind, plan.spec)
        key: tuple[Any, ...] = (provider_of(self), *self._location, plan.kind, name)
        self._specs[plan.kind, name] = plan.spec
        plan = replace(plan, opts=plan.opts.merge(pulumi.ResourceOptions(depends_on=self._released)))
        if first := self._registry.declarations.get(key):
            return self._borrow(plan, name, first)
        self._registry.resource_names.add(plan.resource_name)
        match: pulumi.Output[Match] = pulumi.Output.from_input(log_refusal(self._match(plan, name)))
        resource = super().create_object(self._continue_deployed(plan, match))
        self._registry.declarations[key] = Declaration(self.pulumi_resource_name, plan.spec, resource, match)
        return resource

    def _borrow(self, plan: ObjectPlan, name: str, first: Declaration) -> RabbitmqObject:
        subject = f"{first.component} and {self.pulumi_resource_name} declare the {plan.kind.lower()} {name!r}"
        remedy = "To refer to another component's exchange, pass existing=True."
        derive(_require_same_settings, subject, first.spec, plan.spec, remedy)
        self._borrowed.append(first.resource)
        self._registry.borrowed_names.add(plan.resource_name)
        self._released = pulumi.Output.from_input(self._release_own_duplicates(plan, first.match, self._released))
        return first.resource

    async def _release_own_duplicates(
        self, plan: ObjectPlan, match: pulumi.Output[Match], earlier: pulumi.Output[Any] | None
    ) -> list[pulumi.Resource]:
        if earlier is not None:
            await earlier.future()
        found = await match.future() or Match()
        for duplicate in found.take_duplicates(lambda name: name == plan.resource_name):
            is_released = await self._registry.is_released(duplicate)
            for resource in self.vhosts if is_released else [self._release(plan, duplicate, plan.resource_name)]:
                await resource.urn.future()
        return []

    def _continue_deployed(self, plan: ObjectPlan, match: pulumi.Output[Match]) -> ObjectPlan:
        """Gives the resource the URN and the name of the deployed object, if there is one."""
        kept = pulumi.ResourceOptions(aliases=[match.apply(_choose_alias)], ignore_changes=["metadata.name"])
        defaults = list_explicit_defaults(plan.kind, plan.spec, topology_version_of(self.args.cluster))
        return replace(
            plan,
            name=pulumi.Output.concat(plan.name, match.apply(lambda found: found.name_suffix)),
            extra_fields=match.apply(partial(_omit_changes, defaults)) if defaults else {},
            # The engine uses the first alias that it finds in the state.
            opts=pulumi.ResourceOptions.merge(kept, plan.opts),
        )

    async def _match(self, plan: ObjectPlan, name: str) -> Match:
        if not (vhost := await self._vhost_identity):
            return Match()
        stack, project, parents, _ = str(await self.urn.future()).split("::", 3)
        urn = f"{stack}::{project}::{parents}$kubernetes:{API_VERSION}:{plan.kind}::{plan.resource_name}"
        identity = vhost._replace(kind=plan.kind, name=name)
        match = await self._registry.match(identity, str(await _resolve(plan.name)), urn, provider_of(self))
        for duplicate in match.take_duplicates(lambda name: name not in self._registry.borrowed_names):
            self._release(plan, duplicate, unique_name(plan.resource_name, duplicate.urn) + RELEASED)
        return match

    def _release(self, plan: ObjectPlan, duplicate: DeployedObject, name: str) -> RabbitmqObject:
        """Marks a duplicate as retained, so that the next update can drop it without deleting the object."""
        opts = pulumi.ResourceOptions(
            parent=self, depends_on=plan.opts.depends_on, aliases=[duplicate.urn], ignore_changes=["metadata", "spec"]
        )
        return super().create_object(replace(plan, resource_name=name, opts=retain_on_delete(opts)))

    async def _report_usage(self) -> None:
        component = f"the Vhost {self.pulumi_resource_name}"
        await self._registry.check_state(component, shares_objects=bool(self._borrowed))
        if not (vhost := await self._vhost_identity):
            return
        objects = (vhost._replace(kind=kind, name=name) for kind, name in reversed(self._specs))
        specs = [await _resolve_spec(spec) for spec in self._specs.values()]
        fallbacks = [identity for spec in specs for identity in list_fallbacks(vhost, spec)]
        needed = [*objects, *map(vhost.of_exchange, self.existing_exchanges), *fallbacks, vhost]
        await self._registry.add_usage(component, provider_of(self), needed)

    @property
    def _location(self) -> tuple[pulumi.Input[str], ...]:
        return self.args.cluster["namespace"], self.args.cluster["name"], self.args.definitions.vhost

    @cached_property
    def _vhost_identity(self) -> asyncio.Future[Identity | None]:
        """None if a preview does not know the broker or the vhost yet."""

        async def identify() -> Identity | None:
            namespace, broker, vhost = [await _resolve(part) for part in self._location]
            return Identity(namespace, broker, vhost, "Vhost", vhost) if namespace and broker and vhost else None

        return asyncio.ensure_future(identify())


async def _resolve(value: pulumi.Input[str]) -> str | None:
    return value if isinstance(value, str) else await pulumi.Output.concat(value).future()


async def _resolve_spec(spec: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns an empty spec if a preview does not know it yet."""
    return spec if is_plain(spec) else await pulumi.Output.from_input(spec).future() or {}


def _choose_alias(match: Match) -> str | pulumi.Alias:
    """An empty alias stands for the resource's own URN."""
    return match.deployed.urn if match.deployed else pulumi.Alias()


def _omit_changes(defaults: Mapping[str, Any], match: Match) -> dict[str, Any]:
    """The operator's webhook refuses to add these fields to a deployed object."""
    deployed = match.deployed.manifest["spec"] if match.deployed else defaults
    return {key: value for key, value in defaults.items() if deployed.get(key) == value}


def _require_same_settings(subject: str, first: Mapping[str, Any], second: Mapping[str, Any], remedy: str) -> None:
    if differences := ", ".join(_list_differences(first, second)):
        raise SettingsError(
            f"{subject} with different settings: {differences}. Give both the same settings, or declare it only once. "
            f"{remedy} {GUIDE}"
        )


def _list_differences(first: Mapping[str, Any], second: Mapping[str, Any]) -> Iterator[str]:
    """Skips the values that a preview does not know yet."""
    for key in sorted({*first, *second}):
        values = first.get(key), second.get(key)
        if all(isinstance(value, Mapping) for value in values):
            yield from _list_differences(first[key], second[key])
        elif is_plain(values) and not has_placeholder(values) and values[0] != values[1]:
            yield f"{key} is " + " and ".join("not set" if value is None else repr(value) for value in values)
