"""Tests a Network Load Balancer that targets the gateway's pods by IP address."""

import re

import pytest

from infra.library.checks import SettingsError
from tests.unit.conftest import Recording, run_stack
from tests.unit.infra.services.test_api_service import AWS, OFFICE, PRIVATE, exposure, of_aws, service

CONTROLLER = {"apiLoadBalancerClass": "service.k8s.aws/nlb", "clientCidrs": OFFICE}
BY_IP = CONTROLLER | {"apiLoadBalancerTargets": "ip"}
GATES = "elbv2.k8s.aws/pod-readiness-gate-inject"


@pytest.fixture
def by_ip() -> Recording:
    return run_stack("prod", **BY_IP)


@pytest.fixture
def by_node() -> Recording:
    return run_stack("prod", **CONTROLLER)


def gated(stack: Recording) -> list[str]:
    return [
        one.metadata["name"] for one in stack.of_kind("Namespace") if one.metadata["labels"].get(GATES) == "enabled"
    ]


def drain(stack: Recording) -> tuple[int, int]:
    """Returns the minimum and maximum drain time in Envoy's script, in seconds."""
    script = stack.one("ConfigMap", "gateway").inputs["data"]["envoy.json"]
    return int(re.search(r"seconds >= (\d+)", script)[1]), int(re.search(r"seconds = 1, (\d+)", script)[1])


def test_pods_are_the_targets_and_wait_for_the_load_balancer(by_ip: Recording) -> None:
    assert of_aws(by_ip)["nlb-target-type"] == "ip"
    assert gated(by_ip) == ["scan"]
    assert by_ip.one("Deployment", "gateway").update_timeout == "15m"


def test_a_pod_serves_for_longer_than_the_load_balancer_sends_it_clients(by_ip: Recording) -> None:
    least, longest = drain(by_ip)
    grace = by_ip.one("Deployment", "gateway").spec["template"]["spec"]["terminationGracePeriodSeconds"]
    assert 120 < least < longest < grace
    assert longest < 300, "Envoy would end the hook's request as idle"


def test_the_service_does_not_wait_for_pods_that_wait_for_it(by_ip: Recording, by_node: Recording) -> None:
    assert by_ip.one("Deployment", "gateway") not in by_ip.needed_by(service(by_ip))
    assert by_node.one("Deployment", "gateway") in by_node.needed_by(service(by_node))


def test_the_load_balancer_chooses_the_clients_and_may_call_the_pods(by_ip: Recording) -> None:
    """Client traffic and health checks both come from the load balancer's private addresses, to the client port."""
    assert service(by_ip).spec["loadBalancerSourceRanges"] == [OFFICE]
    assert "healthcheck-port" not in of_aws(by_ip)
    rules = by_ip.one("NetworkPolicy", "gateway").spec["ingress"]
    ranges = {peer["ipBlock"]["cidr"] for rule in rules for peer in rule["from"] if "ipBlock" in peer}
    assert ranges == {OFFICE, *PRIVATE}


def test_a_stack_without_the_setting_keeps_its_targets(by_node: Recording) -> None:
    assert "nlb-target-type" not in of_aws(by_node)
    assert gated(by_node) == []
    assert drain(by_node) == (15, 80)


def test_the_switch_changes_nothing_that_replaces_the_load_balancer(by_ip: Recording, by_node: Recording) -> None:
    assert (service(by_ip).urn, service(by_ip).spec) == (service(by_node).urn, service(by_node).spec)
    changed = {name for name, _ in of_aws(by_ip).items() ^ of_aws(by_node).items()}
    assert {name for name in changed if not name.startswith("healthcheck-")} == {"nlb-target-type"}


def test_it_needs_the_controller_unless_there_is_no_load_balancer() -> None:
    with pytest.raises(SettingsError, match="needs apiLoadBalancerClass"):
        exposure(apiLoadBalancerTargets="ip")
    assert f"{AWS}nlb-target-type" not in exposure(apiLoadBalancerTargets="ip", apiServiceType="ClusterIP").annotations
