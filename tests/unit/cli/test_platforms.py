"""Tests the checks for managed clusters: EKS Auto Mode, GKE Autopilot, no nodes, versions and IAM roles."""

from collections.abc import Callable

import pytest

from eco2._base.subprocesses import ProgramError
from eco2._cli.findings import Severity
from eco2._cli.preflight import backups, eks, network, nodes, platforms, settings, versions
from tests.common.cli import clusters
from tests.common.cli.check_results import Stacks, planned_settings, problem_states, remaining_problems
from tests.common.cli.clusters import FakeCluster, daemon_set, k8s_object, node, storage_class

pytestmark = pytest.mark.usefixtures("aws")

DEPLOYED = clusters.namespace_in_state("default")
AUTO_CLASS = storage_class("auto", platforms.AUTO_MODE_DRIVER)
AKS_NODE = node("aks-0")
AKS_NODE["metadata"]["labels"]["kubernetes.azure.com/cluster"] = "MC_shop"
POOLS = "nodepools.karpenter.sh"
ROLE = "arn:aws:iam::111122223333:role/team/backups"
ON_EKS = {
    "awsClusterName": "shop",
    "aws:region": "eu-west-1",
    "awsSubnetIds": "subnet-00000001,subnet-00000002,subnet-00000003",
    "awsClusterSecurityGroupId": "sg-0000000a",
    "highAvailability": "true",
}


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        (clusters.auto_mode, True),
        (lambda: clusters.auto_mode().without(POOLS), True),
        (lambda: clusters.auto_mode().with_objects(daemonsets=[daemon_set("aws-node")]), True),
        (lambda: clusters.eks().with_objects(csidrivers=[k8s_object(platforms.AUTO_MODE_DRIVER)]), False),
        (lambda: clusters.eks().with_objects(**{POOLS: [clusters.node_pool("own", "karpenter.k8s.aws")]}), False),
    ],
    ids=["idle", "without pools", "beside node groups", "only its driver", "karpenter"],
)
def test_auto_mode_is_detected(cluster: Callable[[], FakeCluster], expected: bool) -> None:
    assert platforms.is_auto_mode(cluster()) is expected


def test_aws_resources_are_refused_on_auto_mode_unless_they_are_deployed(stack: Stacks) -> None:
    finding = remaining_problems(stack("prod"), clusters.auto_mode())["aws"]
    assert (finding.state, finding.command) == (Severity.FAILED, "eco2 setup --stack prod --set awsClusterName=")
    assert problem_states(stack("prod", DEPLOYED, **ON_EKS), clusters.auto_mode())["aws"] is Severity.WARNING


@pytest.mark.parametrize("example", ["stack", "celery"])
def test_auto_mode_needs_a_storage_class_of_its_own_driver(stack: Stacks, example: str) -> None:
    with_driver = clusters.auto_mode().with_objects(csidrivers=[k8s_object("ebs.csi.aws.com")])
    finding = remaining_problems(stack(example=example), with_driver)["storage"]
    assert (finding.state, platforms.AUTO_MODE_DRIVER in finding.text) == (Severity.FAILED, True)
    cluster = clusters.auto_mode().with_objects(storageclasses=[AUTO_CLASS])
    assert planned_settings(stack(example=example), cluster)["storageClass"] == "auto"
    assert Severity.FAILED not in problem_states(stack(example=example), cluster).values()


def test_auto_mode_storage_class_is_rejected_elsewhere(stack: Stacks) -> None:
    cluster = clusters.eks().with_objects(storageclasses=[AUTO_CLASS])
    assert problem_states(stack(storageClass="auto"), cluster)["storage"] is Severity.FAILED


@pytest.mark.parametrize(
    ("cluster", "advice"),
    [
        (clusters.auto_mode, "enable-network-policy-controller"),
        (lambda: clusters.gke().without("daemonsets"), "Dataplane V2"),
        (
            lambda: (
                clusters.eks()
                .without("daemonsets")
                .with_objects(daemonsets=[daemon_set("aws-node", "--enable-network-policy=false")])
            ),
            "enableNetworkPolicy",
        ),
        (lambda: clusters.eks().without("daemonsets").with_objects(daemonsets=[daemon_set("aws-node")]), "vpc-cni"),
        (lambda: clusters.bare(AKS_NODE).with_dns(), "az aks update"),
        (lambda: clusters.kind().with_objects(daemonsets=[daemon_set("kube-flannel-ds")]), "kube-network-policies"),
    ],
)
def test_cluster_that_ignores_network_policies_fails_only_for_production(
    stack: Stacks, cluster: Callable[[], FakeCluster], advice: str
) -> None:
    for name, state in (("dev", Severity.WARNING), ("prod", Severity.FAILED)):
        [finding] = network.check_enforcement(stack(name), cluster())
        assert (finding.state, advice in finding.text) == (state, True)


@pytest.mark.parametrize("agent", ["azure-npm", "calico-node", "cilium", "kube-network-policies"])
def test_policy_agent_beside_another_network_plugin_is_accepted(stack: Stacks, agent: str) -> None:
    cluster = clusters.bare(AKS_NODE).with_objects(daemonsets=[daemon_set("kube-flannel-ds"), daemon_set(agent)])
    assert not list(network.check_enforcement(stack("prod"), cluster))


def test_auto_mode_enforces_network_policies_with_its_config_map(stack: Stacks) -> None:
    config = k8s_object("amazon-vpc-cni", clusters.SYSTEM, data={"enable-network-policy-controller": "true"})
    assert "network policies" not in remaining_problems(stack(), clusters.auto_mode().with_objects(configmaps=[config]))


@pytest.mark.parametrize(
    "cluster",
    [lambda: clusters.gke().without("nodes"), clusters.autopilot, lambda: clusters.autopilot(node("gk3-a"))],
    ids=["no nodes", "idle autopilot", "autopilot with one node"],
)
def test_missing_autoscaled_nodes_are_warning(stack: Stacks, cluster: Callable[[], FakeCluster]) -> None:
    left = problem_states(stack("prod"), cluster())
    assert left["data nodes"] is Severity.WARNING
    assert Severity.FAILED not in left.values()
    assert "load balancer" not in left


def test_brokers_keep_a_node_pool_that_has_no_nodes_yet(stack: Stacks) -> None:
    pool = clusters.node_pool("data", "karpenter.k8s.aws", taints=(clusters.DATA_TAINT,))
    pool["spec"]["template"]["metadata"] = {"labels": {"domain": "data"}}
    cluster = clusters.eks().with_objects(**{POOLS: [pool]})
    assert "rabbitmqNodeDomain" not in planned_settings(stack(), cluster)
    assert problem_states(stack(), cluster)["data nodes"] is Severity.WARNING


def test_architectures_include_those_of_node_pools_without_taints(stack: Stacks) -> None:
    assert nodes.node_architectures(stack(), clusters.auto_mode()) == {"amd64"}
    graviton = clusters.node_pool("graviton", "karpenter.k8s.aws", "arm64")
    assert nodes.node_architectures(stack(), clusters.eks().with_objects(**{POOLS: [graviton]})) == {"amd64", "arm64"}


def test_high_availability_is_refused_on_autopilot(stack: Stacks) -> None:
    assert "highAvailability" not in planned_settings(stack("prod"), clusters.autopilot())
    assert problem_states(stack("prod"), clusters.autopilot())["autopilot"] is Severity.WARNING
    assert problem_states(stack("prod", highAvailability="true"), clusters.autopilot())["autopilot"] is Severity.FAILED


@pytest.mark.parametrize(
    ("values", "key"),
    [
        ({"rabbitmqReplicas": "3", "rabbitmqCpuRequest": "250m"}, "rabbitmqResources"),
        ({"eventBus": "kafka", "kafkaReplicas": "3"}, "kafkaResources"),
    ],
)
def test_small_brokers_on_separate_nodes_are_refused_on_autopilot(
    stack: Stacks, values: dict[str, str], key: str
) -> None:
    finding = remaining_problems(stack(**values), clusters.autopilot())["autopilot"]
    assert (finding.state, finding.command.endswith(f"eco2:{key}.cpuRequest 500m")) == (Severity.FAILED, True)


@pytest.mark.parametrize(
    ("version", "values", "state"),
    [
        ("v1.29.9", {}, Severity.WARNING),
        ("v1.30.0", {}, Severity.OK),
        ("v1.33.5", {"highAvailability": "true"}, Severity.WARNING),
        ("v1.34.0", {"highAvailability": "true"}, Severity.WARNING),
        ("v1.34.0", {"highAvailability": "true", "postgresOperatorManifest": "cnpg-1.30.3.yaml"}, Severity.OK),
        ("v1.36.3", {"highAvailability": "true"}, Severity.OK),
        ("v1.38.0", {"highAvailability": "true"}, Severity.WARNING),
        ("v1.33.5", {"highAvailability": "true", "postgresOperator": "existing"}, Severity.OK),
    ],
)
def test_required_kubernetes_version_depends_on_components(
    stack: Stacks, version: str, values: dict[str, str], state: Severity
) -> None:
    cluster = clusters.kind()
    cluster.version = version
    assert [finding.state for finding in versions.check_kubernetes(stack("prod", **values), cluster)] == [state]


def test_supported_versions_of_the_default_cloudnative_pg_are_listed(stack: Stacks) -> None:
    manifest = stack().get("postgresOperatorManifest")
    assert any(f"cnpg-{series}." in manifest for series in versions.KUBERNETES_OF_POSTGRES)


def test_permission_for_priority_classes_is_checked(stack: Stacks) -> None:
    cluster = clusters.kind()
    cluster.forbidden = {"priorityclasses"}
    assert "may not create priorityclasses" in remaining_problems(stack(), cluster)["rights"].text


@pytest.mark.parametrize(
    ("error", "state"), [("", Severity.OK), ("NoSuchEntity", Severity.FAILED), ("AccessDenied", Severity.WARNING)]
)
def test_backup_role_needs_the_oidc_provider(
    stack: Stacks, monkeypatch: pytest.MonkeyPatch, error: str, state: Severity
) -> None:
    def answer(region: str, profile: str, *words: str) -> dict[str, str]:
        assert words[-1].endswith("=arn:aws:iam::111122223333:oidc-provider/oidc.eks.eu-west-1.amazonaws.com/id/0A1B2C")
        if error:
            raise ProgramError("aws failed", f"An error occurred ({error}) when calling the GetOpenIDConnectProvider")
        return {}

    monkeypatch.setattr(eks, "_call_aws_in_region", answer)
    chosen = stack("prod", **ON_EKS, backupUrl="s3://mine/prod", backupRoleArn=ROLE)
    findings = [*backups.check_backup_role(chosen, clusters.eks()), *settings.check_production(chosen)]
    assert [finding.state for finding in findings if finding.subject == "backups"] == [state]


def test_backup_role_is_refused_outside_eks(stack: Stacks) -> None:
    chosen = stack("prod", backupUrl="s3://mine/prod", backupRoleArn=ROLE)
    assert problem_states(chosen, clusters.gke())["backups"] is Severity.FAILED


def test_deployed_stack_keeps_backup_and_target_settings(stack: Stacks) -> None:
    deployed = stack("prod", DEPLOYED, **ON_EKS, apiLoadBalancerClass="service.k8s.aws/nlb")
    cluster = clusters.eks().with_objects(deployments=[k8s_object("aws-load-balancer-controller", clusters.SYSTEM)])
    assert planned_settings(deployed, cluster) == {}
    [finding] = (finding for finding in settings.check_production(deployed) if finding.subject == "backups")
    assert (finding.settings, finding.command) == ({}, "pulumi config set --stack prod eco2:awsBackups true")


@pytest.mark.parametrize(
    ("values", "subject", "message"),
    [
        ({"awsBackups": "true", "awsEbsCsi": "false", "awsPodIdentityAgent": "false"}, "aws", "pod-identity-agent"),
        (
            {"apiServiceType": "LoadBalancer", "apiLoadBalancerClass": "service.k8s.aws/nlb"},
            "load balancer",
            "Load Balancer Controller",
        ),
    ],
)
def test_missing_add_on_of_eks_fails(stack: Stacks, values: dict[str, str], subject: str, message: str) -> None:
    finding = remaining_problems(stack("prod", **ON_EKS, **values), clusters.eks())[subject]
    assert (finding.state, message in finding.text) == (Severity.FAILED, True)
