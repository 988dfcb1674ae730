"""Declares a vhost's exchanges, queues, bindings and policies as the topology operator's custom resources.

The operator cannot remove a binding that has ``+`` or ``%`` in its key and no ``arguments`` field. The webhook of
operator 1.20 makes a ``Topology``'s transient queues durable.
"""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pulumi

from ..engine.errors import SettingsError
from ..engine.inputs import InputMap, derive, is_plain, merge_maps, validated
from ..kubernetes.changes import Change, describe_object, get_value_at_path, with_fixed_location
from ..kubernetes.children import name_child
from ..kubernetes.hooks import Inputs, create_before_update_hook
from ..kubernetes.labels import input_labels
from ..kubernetes.names import is_object_name, to_label_value, unique_name
from ..kubernetes.providers import provider_of
from ..protection.lifting import unprotect_with
from ..protection.subjects import QUEUE, Subject, list_broker_subjects
from .checks import check_definitions
from .definitions import Binding, Definitions, Exchange, Policy, Queue
from .identity import ACCEPTED_FINDINGS, EXISTING_EXCHANGES
from .model import list_policy_targets
from .neighbours import Location
from .objects import RabbitmqObject
from .routes import Routes
from .routing_check import Contribution, current_routing_check, parse_accepted

_FIXED_FIELDS = {"type": "type", "arguments": "arguments", "durable": "durability", "autoDelete": "auto_delete"}
"""The fields that RabbitMQ compares when a queue or exchange is declared again, and their names in errors."""


@dataclass(frozen=True, kw_only=True)
class TopologyArgs:
    namespace: pulumi.Input[str]
    """The namespace of the objects: the broker's own, or one that the broker allows."""
    cluster: Mapping[str, pulumi.Input[str]]
    """The broker's ``RabbitMQ.reference``."""
    protect: bool = True
    """Protects the vhost, the queues and the exchanges, because deleting them deletes messages or bindings."""
    definitions: Definitions
    """The vhost and its contents."""
    qualified_names: bool = True
    """Includes the vhost and a digest in each object's name. Without that, a program or namespace can hold only one
    topology. You cannot change this later.
    """
    helpers: Mapping[str, str] = field(default_factory=dict)
    """The queue that each of these queues or exchanges serves. They lose their protection with it. Helpers whose names
    are ``dlq.QUEUE``, ``archive.QUEUE``, ``retry.QUEUE`` or ``to.QUEUE`` need no entry.
    """
    accept: Sequence[str] = ()
    """The routing mistakes to keep, named as in the error that refuses them, such as ``no-route:invoices``."""


@dataclass(frozen=True, kw_only=True)
class ObjectPlan:
    resource_name: str
    kind: str
    name: pulumi.Input[str]
    spec: Mapping[str, Any]
    extra_fields: InputMap[Any] = field(default_factory=dict)
    """Further fields of the spec."""
    opts: pulumi.ResourceOptions


class Topology(pulumi.ComponentResource):
    """A vhost with its exchanges, queues, bindings and policies, from ``rabbitmq.definitions.Definitions``.

    It is ready when the broker has all of them. Removing it deletes the whole vhost, with the queues of others. To
    share a vhost, use ``Vhost``. A routing mistake stops the update before any of these objects changes.
    """

    vhost: RabbitmqObject
    """The resource that the vhost's users must wait for."""

    def __init__(self, name: str, args: TopologyArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        [definitions] = validated(check_definitions, args.definitions)
        location = {"vhost": definitions.vhost, "namespace": args.namespace, "qualified_names": args.qualified_names}
        self.contribution = self.describe_contribution(name, args, definitions, provider_of(opts))
        # Pulumi registers no child before its parent.
        is_sound = current_routing_check().add(self.contribution)
        opts = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=is_sound))
        super().__init__("eco2:topology:Topology", name, *with_fixed_location(opts, **location))
        self.args = args
        self._prefix = f"{name}-" if args.qualified_names else ""
        self._declared: dict[tuple[str, str], tuple[str, ...]] = {}
        self.existing_exchanges = [exchange.name for exchange in definitions.exchanges if exchange.existing]
        self._queues = {queue.name for queue in definitions.queues}
        self.vhosts = self.declare_vhost(definitions.vhost)
        self._declare_contents(definitions)
        self.register_outputs({"vhost": definitions.vhost})

    def describe_contribution(
        self, name: str, args: TopologyArgs, definitions: Definitions, provider: pulumi.ProviderResource | None
    ) -> Contribution:
        namespace = args.cluster.get("namespace", args.namespace)
        owns_vhost = isinstance(definitions.vhost, str) and definitions.vhost != "/"
        return Contribution(
            title=f"The Topology {name!r}",
            provider=provider,
            reference=args.cluster,
            location=Location(namespace, args.cluster.get("name"), definitions.vhost),
            definitions=definitions,
            accepted=parse_accepted(args.accept),
            external=() if owns_vhost else ("*",),
        )

    def declare_vhost(self, name: pulumi.Input[str]) -> list[RabbitmqObject]:
        """Returns what the vhost's contents must wait for."""
        self.vhost = self._declare_object("Vhost", (), name, {"name": name, "defaultQueueType": "quorum"}, ())
        return [self.vhost]

    def _declare_contents(self, definitions: Definitions) -> None:
        exchanges = {
            exchange.name: self._declare_in_vhost("Exchange", exchange.name, _build_declaration(exchange))
            for exchange in definitions.exchanges
            if not exchange.existing
        }
        queues = {
            queue.name: self._declare_in_vhost("Queue", queue.name, _build_declaration(queue))
            for queue in definitions.queues
        }
        routes = Routes(definitions, exchanges, queues)
        for binding in definitions.bindings:
            ends = (exchanges.get(binding.exchange), queues.get(binding.queue), exchanges.get(binding.to_exchange))
            after = [end for end in ends if end] or self.vhosts
            parts = _identify_binding(binding)
            resource = self._declare_object("Binding", parts, binding_name(binding), binding_spec(binding), after)
            routes.add_binding(binding, resource)
        self._declare_policies(definitions, exchanges, queues, routes)

    def _declare_policies(
        self,
        definitions: Definitions,
        exchanges: Mapping[str, RabbitmqObject],
        queues: Mapping[str, RabbitmqObject],
        routes: Routes,
    ) -> None:
        """A policy waits for its targets, because RabbitMQ may not apply it to one that is created at the same moment.

        It also waits for its routes, because a running queue or exchange uses them at once.
        """
        after = {policy.name: [*self.vhosts, *routes.list_needed_by(policy)] for policy in definitions.policies}
        for policy, target in list_policy_targets(definitions):
            declared = queues if isinstance(target, Queue) else exchanges
            if target.name in declared:
                after[policy.name].append(declared[target.name])
        for policy in definitions.policies:
            self._declare_object("Policy", (policy.name,), policy_name(policy), policy_spec(policy), after[policy.name])

    def _declare_in_vhost(self, kind: str, name: str, spec: Mapping[str, Any]) -> RabbitmqObject:
        return self._declare_object(kind, (name,), object_name(name), spec, self.vhosts)

    def _declare_object(
        self,
        kind: str,
        parts: tuple[str, ...],
        short: pulumi.Input[str],
        spec: Mapping[str, Any],
        after: Sequence[pulumi.Resource],
    ) -> RabbitmqObject:
        """Declares one object. ``parts`` identify it in its kind and vhost. ``short`` is its unqualified name."""
        args = self.args
        vhost = self.args.definitions.vhost
        if not args.qualified_names and not is_plain(vhost):
            raise SettingsError("A Topology's vhost can be an Output only with qualified_names=True.")
        is_short = not args.qualified_names and is_object_name(str(short))
        name = short if is_short else derive(unique_name, vhost, *parts)
        fallback = str(short) if is_short else unique_name(self.pulumi_resource_name, *parts)
        self._reserve_name(kind, fallback, parts)
        opts = pulumi.ResourceOptions(
            parent=self,
            depends_on=list(after),
            protect=(args.protect and kind not in ("Binding", "Policy")) or None,
            hooks=None if kind in ("Binding", "Policy") else create_before_update_hook("eco2-topology", _check_update),
            # The namespace may change with the broker. That would be a replacement, which the hook does not see.
            ignore_changes=["metadata.namespace"] if kind == "Vhost" else None,
        )
        if kind in ("Queue", "Exchange"):
            opts = opts.merge(unprotect_with(self._list_subjects(kind, spec["name"])))
        prefix = f"{self._prefix}{kind.lower()}-"
        resource_name, opts = name_child(derive("{}{}".format, prefix, name), prefix + fallback, opts)
        return self.create_object(ObjectPlan(resource_name=resource_name, kind=kind, name=name, spec=spec, opts=opts))

    def _list_subjects(self, kind: str, name: str) -> list[Subject]:
        owner = self.pulumi_resource_name
        served = [Subject(QUEUE, self.args.helpers[name], owner)] if name in self.args.helpers else []
        return [*served, *list_broker_subjects(kind, name, self._queues, owner)]

    def create_object(self, plan: ObjectPlan) -> RabbitmqObject:
        args = self.args
        vhost = args.definitions.vhost
        location: dict[str, Any] = {"rabbitmqClusterReference": args.cluster}
        if plan.kind != "Vhost":
            location["vhost"] = vhost
        accepted = {ACCEPTED_FINDINGS: "\n".join(args.accept)} if args.accept else {}
        return RabbitmqObject(
            plan.resource_name,
            plan.kind,
            name=plan.name,
            namespace=args.namespace,
            labels=input_labels(derive(to_label_value, vhost), plan.kind.lower()),
            annotations=self._annotate_existing(plan.spec) | accepted,
            spec=merge_maps(plan.spec, plan.extra_fields, location),
            opts=plan.opts,
        )

    def _annotate_existing(self, spec: Mapping[str, Any]) -> dict[str, str]:
        """Tells the policy pack which of the exchanges that an object refers to are declared elsewhere."""
        settings = spec.get("arguments", spec.get("definition"))
        used = [spec.get("source"), spec.get("destination"), *(settings.values() if settings else ())]
        names = [name for name in self.existing_exchanges if name in used]
        return {EXISTING_EXCHANGES: "\n".join(names)} if names else {}

    def _reserve_name(self, kind: str, name: str, parts: tuple[str, ...]) -> None:
        """Rejects two objects with the same name. Neither is renamed, because a deployed stack may already have it."""
        other = self._declared.get((kind, name))
        description = ", ".join(map(repr, parts))
        if other == parts:
            raise SettingsError(f"The {kind.lower()} {description} is in the definitions twice: leave one out.")
        if other is not None:
            raise SettingsError(
                f"The {kind.lower()} {description} and {', '.join(map(repr, other))} would both be the object "
                f"{name}: rename "
                "the newer one, or give a new stack qualified_names=True."
            )
        self._declared[kind, name] = parts


def _check_update(old: Inputs, new: Inputs) -> None:
    change = Change(describe_object(new), old, new)
    for label, key in (("broker", "name"), ("broker's namespace", "namespace")):
        change.require_unchanged(
            label, f"spec.rabbitmqClusterReference.{key}", "the messages would stay on the old broker"
        )
    subject = "a queue" if new["kind"] == "Queue" else "an exchange"
    remedy = f"Add {subject} with another name: see docs/how-to/queues.md#change-a-queue."
    for key, label in _FIXED_FIELDS.items():
        path = f"spec.{key}"
        if get_value_at_path(old, path) or get_value_at_path(new, path):
            change.require_unchanged(label, path, f"RabbitMQ cannot redeclare {subject}", remedy)


def _identify_binding(binding: Binding) -> tuple[str, ...]:
    """Returns the parts of a binding's object name. They include every field, because a binding cannot be updated."""
    parts = (binding.exchange, binding.queue, binding.routing_key)
    if binding.to_exchange or binding.arguments:
        return (*parts, binding.to_exchange, json.dumps(binding.arguments, sort_keys=True))
    return parts


def object_name(name: str) -> str:
    """Replaces dots, and characters that Kubernetes rejects, with hyphens."""
    return re.sub(r"[^a-z0-9]", "-", name)


def binding_name(binding: Binding) -> str:
    """Returns a binding's object name. It includes the routing key, unless that is empty or the queue's name."""
    if binding.to_exchange or binding.arguments:
        return unique_name(*_identify_binding(binding))
    name = f"{object_name(binding.exchange)}--{object_name(binding.queue)}"
    is_plain = binding.routing_key in ("", binding.queue)
    return name if is_plain else f"{name}--{object_name(binding.routing_key)}"


def policy_name(policy: Policy) -> str:
    return object_name(policy.name)


def _build_declaration(item: Exchange | Queue) -> dict[str, Any]:
    options = _omit_empty(durable=item.durable, autoDelete=item.auto_delete, arguments=item.arguments)
    return {"name": item.name, "type": str(item.type), **options}


def policy_spec(policy: Policy) -> dict[str, Any]:
    return {
        "name": policy.name,
        "pattern": policy.pattern,
        "applyTo": str(policy.apply_to),
        "definition": dict(policy.definition),
        **_omit_empty(priority=policy.priority),
    }


def binding_spec(binding: Binding) -> dict[str, Any]:
    return {
        "source": binding.exchange,
        "destination": binding.queue or binding.to_exchange,
        "destinationType": "queue" if binding.queue else "exchange",
        **_omit_empty(routingKey=binding.routing_key, arguments=binding.arguments),
    }


def _omit_empty(**fields: object) -> dict[str, object]:
    """The operator drops empty fields, which would cause a diff."""
    return {key: value for key, value in fields.items() if value}
