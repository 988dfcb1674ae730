"""Tests a Network Load Balancer that targets the gateway's pods by IP address."""

import re

import pytest

from infra.library.engine.errors import SettingsError
from tests.common.infra import variants
from tests.common.infra.api_service import AWS, OFFICE, PRIVATE, aws_annotations, exposure, service
from tests.common.recording import Recording
from tests.common.stacks import run_stack

BY_IP = variants.LOAD_BALANCER_CONTROLLER | {"apiLoadBalancerTargets": "ip"}
GATES = ("elbv2.k8s.aws/pod-readiness-gate-inject", "eks.amazonaws.com/pod-readiness-gate-inject")


@pytest.fixture
def ip_targets() -> Recording:
    return run_stack("prod", **BY_IP)


@pytest.fixture
def node_targets() -> Recording:
    return run_stack("prod", **variants.LOAD_BALANCER_CONTROLLER)


def gated_namespaces(stack: Recording) -> list[str]:
    return [
        namespace.metadata["name"]
        for namespace in stack.of_kind("Namespace")
        if all(namespace.metadata["labels"].get(label) == "enabled" for label in GATES)
    ]


def drain_seconds(stack: Recording) -> tuple[int, int]:
    """Returns the minimum and maximum drain time in Envoy's script, in seconds."""
    script = stack.one("ConfigMap", "gateway").inputs["data"]["envoy.json"]
    return int(re.search(r"seconds >= (\d+)", script)[1]), int(re.search(r"seconds = 1, (\d+)", script)[1])


def test_ip_targets_wait_for_load_balancer(ip_targets: Recording) -> None:
    assert aws_annotations(ip_targets)["nlb-target-type"] == "ip"
    assert gated_namespaces(ip_targets) == ["scan"]
    assert ip_targets.one("Deployment", "gateway").update_timeout == "15m"


def test_drain_outlasts_target_deregistration(ip_targets: Recording) -> None:
    least, longest = drain_seconds(ip_targets)
    grace = ip_targets.one("Deployment", "gateway").spec["template"]["spec"]["terminationGracePeriodSeconds"]
    assert 120 < least < longest < grace
    assert longest < 300, "the hook outlasts Envoy's idle timeout"


def test_service_does_not_depend_on_gateway_pods(ip_targets: Recording, node_targets: Recording) -> None:
    assert ip_targets.one("Deployment", "gateway") not in ip_targets.dependencies_of(service(ip_targets))
    assert node_targets.one("Deployment", "gateway") in node_targets.dependencies_of(service(node_targets))


def test_load_balancer_filters_clients_and_reaches_pods(ip_targets: Recording) -> None:
    """Client traffic and health checks both come from the load balancer's private addresses, to the client port."""
    assert service(ip_targets).spec["loadBalancerSourceRanges"] == [OFFICE, "198.51.100.7/32"]
    assert "healthcheck-port" not in aws_annotations(ip_targets)
    rules = ip_targets.one("NetworkPolicy", "gateway").spec["ingress"]
    ranges = {peer["ipBlock"]["cidr"] for rule in rules for peer in rule["from"] if "ipBlock" in peer}
    assert ranges == {OFFICE, "198.51.100.7/32", *PRIVATE}


def test_target_type_is_unchanged_by_default(node_targets: Recording) -> None:
    assert "nlb-target-type" not in aws_annotations(node_targets)
    assert gated_namespaces(node_targets) == []
    assert drain_seconds(node_targets) == (15, 80)


def test_switching_targets_keeps_load_balancer(ip_targets: Recording, node_targets: Recording) -> None:
    assert (service(ip_targets).urn, service(ip_targets).spec) == (
        service(node_targets).urn,
        service(node_targets).spec,
    )
    changed = {name for name, _ in aws_annotations(ip_targets).items() ^ aws_annotations(node_targets).items()}
    assert {name for name in changed if not name.startswith("healthcheck-")} == {"nlb-target-type"}


def test_ip_targets_require_load_balancer_class() -> None:
    with pytest.raises(SettingsError, match="needs apiLoadBalancerClass"):
        exposure(apiLoadBalancerTargets="ip")
    assert f"{AWS}nlb-target-type" not in exposure(apiLoadBalancerTargets="ip", apiServiceType="ClusterIP").annotations
