"""The internal load balancer through which clients outside the cluster reach a broker's AMQP port.

The load balancer must keep the clients' addresses, or the NetworkPolicies refuse them.
"""

from collections.abc import Sequence
from ipaddress import IPv4Network
from typing import Any, cast

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..engine.checks import check_strings
from ..engine.errors import SettingsError
from ..engine.inputs import InputList, derive
from ..engine.program import ProgramProgress, current_program, has_engine
from ..kubernetes.children import name_child
from ..kubernetes.labels import metadata_of
from ..kubernetes.load_balancers import AWS_INTERNAL, INTERNAL_ANNOTATIONS, prefix_for_aws
from ..kubernetes.names import unique_name
from .allowed_namespaces import USUAL_SECONDS
from .cluster import AMQPS_PORT, COMPONENT
from .component import ExistingRabbitMQ, RabbitMQ

GUIDE = "See docs/how-to/queues.md#connect-from-outside-the-cluster."
_AWS_KEEPS_ADDRESSES = {"type": "nlb", "nlb-target-type": "instance"}
"""A Classic Load Balancer hides the client's address, and by default so do IP targets."""


class BrokerLoadBalancer:
    """Admits the ranges of all of a program's clients. It has no parent, so that it outlives any one ``Vhost``.

    The brokers see each client's own address. Their NetworkPolicies therefore also guard the Service's node port.
    """

    def __init__(self, broker: RabbitMQ, provider: pulumi.ProviderResource | None) -> None:
        self._ranges: list[InputList[str]] = []
        self._is_final = False
        name = _choose_name(broker)
        resource_name, opts = name_child(
            derive("{}-{}".format, broker.namespace, name),
            f"{broker.pulumi_resource_name}-amqps",
            pulumi.ResourceOptions(provider=provider, depends_on=[broker]),
            is_unique=False,
        )
        annotations = INTERNAL_ANNOTATIONS | prefix_for_aws(AWS_INTERNAL | _AWS_KEEPS_ADDRESSES)
        service = core.Service(
            resource_name,
            opts,
            metadata=metadata_of(name, broker.namespace, "amqps", COMPONENT, annotations),
            spec=core.ServiceSpecArgs(
                type="LoadBalancer",
                external_traffic_policy="Local",
                load_balancer_source_ranges=pulumi.Output.from_input(self._join_ranges(ProgramProgress())),
                selector=dict(broker.pods.labels),
                ports=[core.ServicePortArgs(name="amqps", port=AMQPS_PORT, target_port=AMQPS_PORT)],
            ),
        )
        self.host = service.status.apply(_read_address)

    def admit(self, client: str, ranges: InputList[str]) -> None:
        if self._is_final:
            raise SettingsError(
                f"The client {client!r} is declared too late for the load balancer to admit it, for example in an "
                "apply. Declare it directly, and pass Outputs as its addresses."
            )
        self._ranges.append(ranges)

    async def _join_ranges(self, program: ProgramProgress) -> Any:
        if has_engine():
            await program.wait_for_end(USUAL_SECONDS)
        self._is_final = True
        return derive(lambda lists: sorted({cidr for ranges in lists for cidr in ranges}), self._ranges)


def find_load_balancer(broker: RabbitMQ, provider: pulumi.ProviderResource | None) -> BrokerLoadBalancer:
    """Returns the broker's load balancer, and declares it at the first call."""
    known = current_program().load_balancers
    key = (provider, broker.namespace, broker.name)
    if key not in known:
        known[key] = BrokerLoadBalancer(broker, provider)
    return cast(BrokerLoadBalancer, known[key])


def parse_ranges(client: str, addresses: Sequence[str]) -> list[str]:
    """Accepts only IPv4, because a load balancer without a range of its own family would admit every address."""
    argument = f"The argument addresses of the client {client!r}"
    usage = "Pass the IPv4 ranges that it connects from, as in addresses=['10.20.0.0/16']."
    check_strings(argument, addresses)
    try:
        networks = [IPv4Network(address.strip()) for address in addresses]
    except ValueError as error:
        raise SettingsError(f"{argument} is invalid: {error}. {usage}") from None
    if not networks or any(network.prefixlen == 0 for network in networks):
        raise SettingsError(f"{argument} does not restrict the addresses. {usage}")
    return list(dict.fromkeys(map(str, networks)))


def require_tls(client: str, broker: RabbitMQ, certificates: str) -> None:
    if not certificates:
        needed = "tls_ca to RabbitMQ.existing" if _is_existing(broker) else "tls_secret and tls_ca to RabbitMQ"
        raise SettingsError(f"The client {client!r} is outside the cluster, so it needs TLS. Pass {needed}. {GUIDE}")


def _is_existing(broker: RabbitMQ) -> bool:
    return isinstance(broker, ExistingRabbitMQ)


def _choose_name(broker: RabbitMQ) -> pulumi.Input[str]:
    """Each stack that uses an existing broker has a load balancer of its own. A Service's name starts with a letter."""
    if _is_existing(broker):
        return derive(unique_name, "amqps", broker.name, pulumi.get_project(), pulumi.get_stack())
    return derive("{}-amqps".format, broker.name)


def _read_address(status: Any) -> str:
    """Without a cluster, the status is missing under Pulumi's mocks, and is a placeholder in an offline run."""
    if not isinstance(status, dict):
        return str(status or "")
    entries = (status.get("load_balancer") or {}).get("ingress") or [{}]
    return str(entries[0].get("hostname") or entries[0].get("ip") or "")
