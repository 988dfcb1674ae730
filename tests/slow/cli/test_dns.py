"""Tests the NetworkPolicies that result from setup's DNS settings."""

from ipaddress import IPv4Address

from lab.netpol.policies import ClusterState, Direction, compute_allowed_traffic
from tests.common.cli.check_results import Stacks, planned_settings
from tests.common.cli.preflight import CLOUD_DNS, cloud_dns, dns_settings
from tests.common.lab.netpol_stack import enforcer_view
from tests.common.stacks import run_stack


def blocked(cluster: ClusterState, address: str, protocol: str, port: int) -> set[str]:
    """Returns the pods whose connection the lab's NetworkPolicy enforcer would block."""
    return {
        str(pod)
        for pod in cluster.pods
        if not any(
            (allowance.peers is None or any(IPv4Address(address) in network for network in allowance.peers))
            and allowance.protocol in (None, protocol)
            and (allowance.ports is None or allowance.ports[0] <= port <= allowance.ports[1])
            for allowance in compute_allowed_traffic(pod, Direction.EGRESS, cluster) or ()
        )
    }


def test_settings_allow_cloud_dns_but_not_metadata_server(stack: Stacks) -> None:
    before = enforcer_view(run_stack("dev"), before=False)
    after = enforcer_view(run_stack("dev", **dns_settings(planned_settings(stack(), cloud_dns()))), before=False)
    assert blocked(before, CLOUD_DNS, "UDP", 53) == set(map(str, before.pods))
    assert blocked(after, CLOUD_DNS, "UDP", 53) == blocked(after, CLOUD_DNS, "TCP", 53) == set()
    assert blocked(after, CLOUD_DNS, "TCP", 80) == blocked(before, CLOUD_DNS, "TCP", 80) != set()
