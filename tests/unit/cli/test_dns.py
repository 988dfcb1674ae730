"""Tests that setup allows the nameserver that pods really use, and reports when it cannot determine it."""

from collections.abc import Callable

import pytest

from eco2._cli.findings import Severity
from eco2._cli.preflight.dns import check_dns
from tests.common.cli import clusters
from tests.common.cli.check_results import Stacks, planned_settings, problem_states, remaining_problems
from tests.common.cli.clusters import FakeCluster, daemon_set, k8s_object, node
from tests.common.cli.preflight import CLOUD_DNS, cloud_dns, dns_settings

CACHE = "169.254.20.10"
CACHE_PODS = "kube-system/k8s-app=node-local-dns"


def host_cache() -> FakeCluster:
    """Returns a cluster with NodeLocal DNSCache as Kubespray installs it."""
    cache = daemon_set("nodelocaldns", "-localip", "169.254.25.10")
    return clusters.kind().with_objects(daemonsets=[cache]).asking("169.254.25.10")


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        (clusters.kind, {}),
        (cloud_dns, {"dnsCidrs": f"{CLOUD_DNS}/32"}),
        (lambda: cloud_dns().without("pods"), {"dnsCidrs": f"{CLOUD_DNS}/32"}),
        (lambda: clusters.gke().without("pods").asking(CACHE), {"dnsCidrs": f"{CACHE}/32", "dnsPods": CACHE_PODS}),
        (host_cache, {"dnsCidrs": "169.254.25.10/32"}),
        (lambda: clusters.bare().asking("fd00::a"), {"dnsCidrs": "fd00::a/128"}),
        (lambda: clusters.auto_mode(node("i-0a")), {"dnsCidrs": "10.96.0.10/32"}),
        (lambda: clusters.auto_mode(node("i-0a")).with_dns(), {"dnsCidrs": "10.96.0.10/32"}),
    ],
    ids=["kube-dns", "cloud dns", "no kube-dns", "cached cloud dns", "host cache", "ipv6", "auto mode", "mixed mode"],
)
def test_kubelet_nameserver_is_allowed(
    stack: Stacks, cluster: Callable[[], FakeCluster], expected: dict[str, str]
) -> None:
    assert dns_settings(planned_settings(stack(), cluster())) == expected
    assert "dns" not in remaining_problems(stack(), cluster())
    assert [finding.state for finding in check_dns(stack(), cluster())] == [
        Severity.FAILED if expected else Severity.OK
    ]


def test_dns_check_covers_each_node_pool(stack: Stacks) -> None:
    """After a switch to Cloud DNS, a pool keeps kube-dns until its nodes are replaced."""
    cluster = (
        cloud_dns().without("nodes").with_objects(nodes=[node("new"), node("old")]).asking(CLOUD_DNS, old="10.96.0.10")
    )
    for node_object in cluster.objects["nodes"]:
        node_object["metadata"]["labels"]["cloud.google.com/gke-nodepool"] = node_object["metadata"]["name"]
    [finding] = check_dns(stack(dnsCidrs=f"{CLOUD_DNS}/32"), cluster)
    assert f"{CLOUD_DNS} and 10.96.0.10" in finding.text


@pytest.mark.parametrize(
    ("cluster", "cidrs", "reason"),
    [
        (clusters.kind, None, "nodes/proxy is forbidden"),
        (clusters.bare, None, "No server was found"),
        (clusters.autopilot, f"{CLOUD_DNS}/32,{CACHE}/32", "no ready node"),
        (lambda: clusters.autopilot(node("gk3-a")), f"{CLOUD_DNS}/32,{CACHE}/32", "nodes/proxy is forbidden"),
        (clusters.auto_mode, "10.96.0.10/32", "no ready node"),
    ],
)
def test_unreadable_nameserver_is_warning(
    stack: Stacks, cluster: Callable[[], FakeCluster], cidrs: str | None, reason: str
) -> None:
    closed = cluster()
    closed.forbidden = {"nodes/proxy"}
    assert planned_settings(stack(), closed).get("dnsCidrs") == cidrs
    finding = remaining_problems(stack(), closed)["dns"]
    assert (finding.state, reason in finding.text) == (Severity.WARNING, True)


def test_service_without_pods_is_accepted_only_with_dns_cidrs(stack: Stacks) -> None:
    assert problem_states(stack(), clusters.kind().without("pods"))["dns"] is Severity.FAILED
    assert problem_states(stack(dnsCidrs="10.96.0.10/32"), clusters.kind().without("pods"))["dns"] is Severity.WARNING


def test_dns_cache_does_not_hide_upstream_outage(stack: Stacks) -> None:
    assert problem_states(stack(), host_cache().without("pods"))["dns"] is Severity.FAILED


def test_dns_cidrs_must_include_nameserver(stack: Stacks) -> None:
    finding = remaining_problems(stack(dnsCidrs=f"{CACHE}/32"), cloud_dns())["dns"]
    assert (finding.state, finding.settings) == (Severity.FAILED, {"dnsCidrs": f"{CACHE}/32,{CLOUD_DNS}/32"})


def test_dns_pods_on_the_host_network_are_allowed_by_address(stack: Stacks) -> None:
    cluster = clusters.kind()
    [pod] = cluster.objects["pods"]
    pod["spec"]["hostNetwork"] = True
    pod["status"] = {**clusters.READY, "podIP": "172.18.0.2"}
    assert planned_settings(stack(), cluster)["dnsCidrs"] == "172.18.0.2/32"


def test_node_local_dns_with_cilium_is_flagged(stack: Stacks) -> None:
    cluster = host_cache().with_objects(configmaps=[k8s_object("cilium-config", clusters.SYSTEM, data={})])
    assert "entity host" in remaining_problems(stack(), cluster)["dns"].text
