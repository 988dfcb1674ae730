"""Decides from which namespaces the topology operator accepts a broker's users and queues.

Whoever may create a ``User`` in such a namespace can create an administrator.
"""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any

import grpc
import pulumi
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.errors import SettingsError, hide_secrets, log_refusal
from ..engine.program import ProgramProgress, current_program, has_engine
from ..engine.resource_types import NAMESPACE
from ..engine.state import decode_outputs, read_state
from ..kubernetes.api import ALL_NAMESPACES, ClusterReadError, Object
from ..kubernetes.live import LiveCluster
from ..kubernetes.ownership import get_annotation
from ..kubernetes.providers import provider_of

ANNOTATION = "rabbitmq.com/topology-allowed-namespaces"
ALL = "*"

_BROKERS = "RabbitmqCluster.v1beta1.rabbitmq.com"
_TOPOLOGY_KINDS = (
    *("Vhost", "Exchange", "Queue", "Binding", "Policy", "OperatorPolicy", "SuperStream"),
    *("User", "Permission", "TopicPermission", "Shovel", "Federation", "SchemaReplication"),
)
USUAL_SECONDS = 10
"""A program or an Output that takes longer than this may itself be waiting for the broker."""
PREVIEW_SECONDS = 120
_UPDATE_SECONDS = 1800
"""The longest wait for an Output. An update may first have to create slow resources."""


class ClientNamespaces:
    """The default list: the namespaces of the program's clients, and the allowed ones that still have objects.

    The operator also refuses deletions from a namespace that is not allowed, and Pulumi deletes objects last.
    """

    def __init__(self, broker: pulumi.Resource, name: str, namespace: pulumi.Input[str]) -> None:
        self._broker = broker
        self._name = name
        self._namespace = namespace
        self._clients: dict[pulumi.Input[str], str] = {}
        self._is_final = False
        self._later_namespaces: dict[str, pulumi.Resource] = {}
        # A test with Pulumi's mocks blocks until its resources are registered, so the broker cannot wait for its end.
        program = ProgramProgress() if has_engine() else None
        if program:
            pulumi.runtime.register_stack_transformation(self._record_namespace)
        self.names: pulumi.Output[Sequence[str]] = pulumi.Output.from_input(log_refusal(self._resolve(program)))

    def add(self, client: str, namespace: pulumi.Input[str]) -> None:
        if namespace == self._namespace or namespace in self._clients:
            return
        if self._is_final and has_engine():
            raise SettingsError(
                f"{client} is declared too late for the broker {self._name} to allow its namespace, for example in an "
                "apply. Pass allowed_namespaces to RabbitMQ, with the namespaces of all its apps."
            )
        self._clients[namespace] = client

    def _record_namespace(self, args: pulumi.ResourceTransformationArgs) -> None:
        if args.type_ == NAMESPACE:
            metadata = args.props.get("metadata")
            fields = vars(metadata) if isinstance(metadata, ObjectMetaArgs) else metadata
            if isinstance(fields, Mapping) and isinstance(fields.get("name"), str):
                self._later_namespaces[fields["name"]] = args.resource

    async def _resolve(self, program: ProgramProgress | None) -> Any:
        """The result has no dependencies, because the replacement of a client's namespace must not reach the broker."""
        if program:
            await program.wait_for_end(USUAL_SECONDS)
        self._is_final = True
        await self._broker.urn.future()
        home = await pulumi.Output.from_input(self._namespace).future()
        cluster = await LiveCluster.from_provider(provider_of(self._broker))
        outputs = {client: pulumi.Output.from_input(namespace) for namespace, client in self._clients.items()}
        found = await asyncio.gather(*(self._find_namespaces(client, output) for client, output in outputs.items()))
        declared = {name for names, _ in found for name in names}
        if home is None or None in declared:
            return pulumi.UNKNOWN
        needed = {home, *filter(None, declared)}
        in_use = await self._list_namespaces_in_use(cluster, home, needed) if cluster else set()
        names = sorted((needed | in_use) - {home})
        return pulumi.Output.secret(names) if any(is_secret for _, is_secret in found) else names

    async def _find_namespaces(self, client: str, namespace: pulumi.Output[str]) -> tuple[Sequence[str | None], bool]:
        """Returns the names that a client's namespace can have, and whether they are secret.

        A Namespace that depends on the broker has no outputs before the broker exists, but its declared name is known.
        """
        value = asyncio.ensure_future(namespace.future())
        await asyncio.wait([value], timeout=USUAL_SECONDS)
        if not value.done() and (waiting := await self._list_waiting_namespaces()):
            namespace.apply(lambda known: None if known in waiting else log_refusal(self._refuse_output(client)))
            return waiting, False
        await asyncio.wait([value], timeout=PREVIEW_SECONDS if pulumi.runtime.is_dry_run() else _UPDATE_SECONDS)
        if not value.done():
            await self._refuse_output(client)
        return [value.result()], await namespace.is_secret()

    async def _list_waiting_namespaces(self) -> list[str]:
        urns = {name: asyncio.ensure_future(item.urn.future()) for name, item in self._later_namespaces.items()}
        await asyncio.sleep(0.1)
        return [name for name, urn in urns.items() if not urn.done()]

    async def _refuse_output(self, client: str) -> None:
        raise SettingsError(
            f"The broker {self._name} must allow the namespace of {client}, but that Output seems to wait for the "
            "broker. Give the namespace as a string, or pass allowed_namespaces to RabbitMQ."
        )

    async def _list_namespaces_in_use(self, cluster: LiveCluster, home: str, needed: set[str]) -> set[str]:
        """Returns the other namespaces that the deployed broker allows, and that have objects for it."""
        try:
            deployed = await cluster.get(_BROKERS, self._name, home)
        except ClusterReadError:
            deployed = await self._find_in_state(home)
        if not deployed or not (others := _list_allowed(deployed) - needed):
            return set()
        listings = (cluster.list_objects(f"{kind}.rabbitmq.com", ALL_NAMESPACES) for kind in _TOPOLOGY_KINDS)
        try:
            objects = [item for listing in await asyncio.gather(*listings) for item in listing]
        except ClusterReadError as error:
            pulumi.log.warn(
                f"Cannot check which namespaces use the broker {self._name}, so it still allows "
                f"{', '.join(sorted(others))}: {error}. To choose them yourself, pass allowed_namespaces to RabbitMQ."
            )
            return others
        used = {item["metadata"]["namespace"] for item in objects if _refers_to(item, self._name, home)}
        return used if ALL in others else used & others

    async def _find_in_state(self, home: str) -> Object | None:
        try:
            state = await read_state()
        except grpc.RpcError as error:
            raise SettingsError(
                f"Cannot read the cluster or the stack's state to see which namespaces use the broker {self._name}: "
                f"{error.details()}. Try again, or pass allowed_namespaces to RabbitMQ."
            ) from None
        for resource in state.values():
            if resource["type"].endswith(":RabbitmqCluster"):
                metadata = (broker := decode_outputs(resource)).get("metadata", {})
                if (metadata.get("namespace"), metadata.get("name")) == (home, self._name):
                    return broker
        return None


def check_existing_broker(
    reference: Mapping[str, pulumi.Input[str]], client: str, namespace: pulumi.Input[str], opts: pulumi.ResourceOptions
) -> None:
    """Refuses a client that another stack's broker does not allow. The operator would never retry its objects."""
    program = current_program()

    async def check(name: str, home: str, wanted: str) -> None:
        if wanted == home or ("RabbitmqCluster", home, name) in program.addresses:
            return
        cluster = await LiveCluster.from_provider(provider_of(opts))
        try:
            deployed = await cluster.get(_BROKERS, name, home) if cluster else None
        except ClusterReadError:
            return  # The update reports the operator's answer while it waits.
        if deployed and not {wanted, ALL} & _list_allowed(deployed):
            message = (
                f"The broker {home}/{name} does not allow the namespace {wanted!r} of {client}. Add it to "
                f"allowed_namespaces in the broker's stack, and update that stack first. If no stack owns the broker, "
                f"add it to the annotation {ANNOTATION}."
            )
            raise SettingsError(hide_secrets(message, program.secrets))

    names = pulumi.Output.all(reference["name"], reference["namespace"], namespace)
    _: pulumi.Output[None] = names.apply(lambda known: log_refusal(check(*known)))


def _list_allowed(broker: Object) -> set[str]:
    return set(filter(None, get_annotation(broker["metadata"], ANNOTATION).split(",")))


def _refers_to(item: Object, name: str, namespace: str) -> bool:
    reference = item.get("spec", {}).get("rabbitmqClusterReference", {})
    return (reference.get("name"), reference.get("namespace")) == (name, namespace)
