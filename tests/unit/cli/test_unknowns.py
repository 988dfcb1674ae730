"""Tests that a check which cannot tell says so."""

from collections.abc import Iterable

import pytest

from eco2._cli.findings import Finding, Severity
from eco2._cli.preflight import eks, encryption, network, operators, settings, tools
from eco2._engine.kubectl import Object
from tests.common.cli import clusters
from tests.common.cli.check_results import Stacks
from tests.common.cli.clusters import daemon_set, k8s_object, storage_class

pytestmark = pytest.mark.usefixtures("aws")

ENCRYPTED = {"parameters": {"encrypted": "true"}}


def list_unknowns(findings: Iterable[Finding]) -> list[str]:
    warnings = (finding for finding in findings if finding.state is Severity.WARNING)
    return [finding.subject for finding in warnings if "cannot tell" in finding.text]


@pytest.mark.parametrize(
    ("found", "state"),
    [
        (storage_class("gp3", "pd.csi.storage.gke.io"), Severity.OK),
        (storage_class("gp3", "ebs.csi.aws.com") | ENCRYPTED, Severity.OK),
        (storage_class("gp3", "ebs.csi.aws.com"), Severity.WARNING),
        (storage_class("gp3", "rancher.io/local-path") | ENCRYPTED, Severity.WARNING),
    ],
)
def test_encryption_needs_a_provisioner_that_provides_it(stack: Stacks, found: Object, state: Severity) -> None:
    cluster = clusters.kind().with_objects(storageclasses=[found])
    [finding] = encryption.check_encryption(stack(production="true"), cluster)
    assert finding.state is state


@pytest.mark.parametrize("example", ["stack", "celery"])
def test_unknown_network_plugin_is_reported_in_production(stack: Stacks, example: str) -> None:
    assert list_unknowns(network.check_enforcement(stack("prod", example=example), clusters.kind()))
    assert not list(network.check_enforcement(stack(example=example), clusters.kind()))


@pytest.mark.parametrize(("image", "is_known"), [("registry.example/kube-network-policies:1", True), ("logs:1", False)])
def test_flannels_second_container_must_be_a_policy_agent(stack: Stacks, image: str, is_known: bool) -> None:
    flannel = daemon_set("kube-flannel-ds")
    flannel["spec"]["template"]["spec"]["containers"].append({"image": image})
    findings = network.check_enforcement(stack("prod"), clusters.kind().with_objects(daemonsets=[flannel]))
    assert list_unknowns(findings) == ([] if is_known else [network.ENFORCEMENT])


def test_service_without_the_urls_port_is_reported(stack: Stacks) -> None:
    cluster = clusters.kind().with_objects(services=[k8s_object("vllm", "ai", spec={"ports": [{"port": 8000}]})])
    findings = network.check_called_services(stack(modelBaseUrl="http://vllm.ai.svc/v1"), cluster)
    assert list_unknowns(findings) == ["modelBaseUrl"]


def test_operators_without_a_version_are_reported(stack: Stacks) -> None:
    cluster = clusters.kind().with_operator("scaledobjects.keda.sh", "keda-operator", "keda")
    cluster.with_operator("clusters.postgresql.cnpg.io", "cloudnative-pg", "cnpg-system")
    chosen = stack(workerScaling="keda", highAvailability="true", postgresOperator="existing")
    findings = (*operators.check_add_ons(chosen, cluster), *operators.check_postgres(chosen, cluster))
    assert list_unknowns(findings) == ["keda", "cloudnative-pg"]


def test_pulumi_without_a_version_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tools, "call_program", lambda *_, **__: "development\n")
    assert list_unknowns([tools.check_pulumi()]) == ["pulumi"]


def test_kubeconfig_that_names_no_eks_cluster_is_reported(stack: Stacks) -> None:
    cluster = clusters.eks()
    cluster.kubeconfig = {}
    chosen = stack("prod", awsSubnetIds="subnet-00000001", awsClusterSecurityGroupId="sg-0000000a")
    assert list_unknowns(eks.check_eks(chosen, cluster)) == ["aws"]


def test_parts_of_production_outside_the_stack_are_reported(stack: Stacks) -> None:
    chosen = stack(production="true", gatewayNamespace="ingress", postgresHost="db.example", monitoringOperator="false")
    findings = (*settings.check_api(chosen), *settings.check_production(chosen))
    assert list_unknowns(findings) == ["api", "backups", "alerts"]
