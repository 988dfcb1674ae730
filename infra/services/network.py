"""The library's NetworkPolicies, with Eco²'s namespaces as the default."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

import pulumi
from pulumi_kubernetes.networking.v1 import NetworkPolicySpecArgs

from ..library.kubernetes import network
from ..library.kubernetes.flows import Flow, Pods
from . import namespaces


@dataclass(frozen=True, kw_only=True)
class NetworkArgs(network.NetworkArgs):
    names: Sequence[str] = namespaces.ALL
    monitoring: pulumi.Input[str] = namespaces.MONITORING
    """The actual name of the namespace that the table of flows calls ``monitoring``."""

    def name_in_cluster(self, namespace: pulumi.Input[str]) -> pulumi.Input[str]:
        return self.monitoring if namespace == namespaces.MONITORING else namespace

    def build_network_policy(self, pods: Pods) -> tuple[str, NetworkPolicySpecArgs]:
        return pods.name, network.policy_spec(pods, self.flows)


def policed(flows: Iterable[Flow], own: Sequence[str] = namespaces.ALL) -> set[Pods]:
    return network.policed(flows, own)
