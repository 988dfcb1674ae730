"""The library's NetworkPolicies, adapted to the namespaces and policy names of Eco²'s own stack."""

from dataclasses import dataclass

import pulumi
from pulumi_kubernetes.networking.v1 import NetworkPolicySpecArgs

from ..library.kubernetes import network
from ..library.kubernetes.flows import Pods
from . import namespaces


@dataclass(frozen=True, kw_only=True)
class NetworkArgs(network.NetworkArgs):
    monitoring: pulumi.Input[str]
    """The actual name of the namespace that the table of flows calls ``monitoring``."""

    def name_in_cluster(self, namespace: pulumi.Input[str]) -> pulumi.Input[str]:
        return self.monitoring if namespace == namespaces.MONITORING else namespace

    def build_network_policy(self, pods: Pods) -> tuple[str, NetworkPolicySpecArgs]:
        return pods.name, network.policy_spec(pods, self.flows)
