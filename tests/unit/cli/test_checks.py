from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from eco2._cli.findings import Severity, failed_finding
from eco2._cli.manifests import check_manifests, required_manifest_keys
from eco2._cli.preflight import network, settings, tools
from eco2._cli.setup.plan import SHIPPED_AWS, SHIPPED_NODES
from tests.common.cli import clusters
from tests.common.cli.check_results import Stacks, planned_settings, remaining_problems
from tests.common.cli.clusters import FakeCluster, daemon_set, data_nodes, k8s_object, node, state_resource
from tests.common.cli.preflight import with_operators

pytestmark = pytest.mark.usefixtures("pulumi")

DEPLOYED = clusters.namespace_in_state("default")
SHARED_NODES = {"rabbitmqNodeDomain": ""}
ON_KIND = {"storageClass": "standard", **SHARED_NODES}
CRD = "apiextensions.k8s.io/v1:CustomResourceDefinition"


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        (clusters.kind, ON_KIND),
        (clusters.minikube, {**ON_KIND, "kubernetesApiPorts": "443,8443"}),
        (clusters.k3s, {"storageClass": "local-path"}),
        (
            clusters.gke,
            {
                "storageClass": "standard-rwo",
                "dnsPods": "kube-system/k8s-app=kube-dns,kube-system/k8s-app=node-local-dns",
                **SHARED_NODES,
            },
        ),
        (lambda: clusters.bare().with_dns("coredns", "coredns"), {**ON_KIND, "dnsPods": "kube-system/k8s-app=coredns"}),
        (lambda: clusters.bare().with_dns(port=8053), {**ON_KIND, "dnsPorts": "8053"}),
        (
            lambda: (
                clusters.bare()
                .with_dns(port=8053)
                .with_objects(
                    daemonsets=[daemon_set("node-local-dns", "-localip", "169.254.20.10", "-conf", "/etc/Corefile")]
                )
            ),
            {**ON_KIND, "dnsPorts": "53,8053", "dnsCidrs": "169.254.20.10/32,10.96.0.10/32"},
        ),
    ],
    ids=["kind", "minikube", "k3s", "gke", "coredns by helm", "gardener", "gardener with a cache"],
)
def test_dev_settings_adapt_to_cluster(
    stack: Stacks, cluster: Callable[[], FakeCluster], expected: dict[str, str]
) -> None:
    assert planned_settings(stack(), cluster()) == expected
    assert remaining_problems(stack(), cluster()) == {}


@pytest.mark.parametrize("others", [{}, {"awsClusterName": ""}, {"protectData": "true"}])
def test_setup_keeps_a_default_that_the_user_has_chosen(stack: Stacks, others: dict[str, str]) -> None:
    chosen = stack(storageClass="gp3", rabbitmqNodeDomain="data", **others)
    assert planned_settings(chosen, clusters.kind()) == {}
    assert {"storage", "data nodes"} <= remaining_problems(chosen, clusters.kind()).keys()


@pytest.mark.parametrize(
    ("version", "severity"), [("v3.186.0", Severity.FAILED), ("v3.237.1", Severity.WARNING), ("v3.238.0", Severity.OK)]
)
def test_older_pulumi_that_works_gets_a_warning(
    monkeypatch: pytest.MonkeyPatch, version: str, severity: Severity
) -> None:
    monkeypatch.setattr(tools, "call_program", lambda *_, **__: version)
    assert tools.check_pulumi().state is severity


def test_prod_on_gke_disables_aws_and_enables_high_availability(stack: Stacks) -> None:
    values = planned_settings(stack("prod"), clusters.gke())
    assert values["awsClusterName"] == ""
    assert values["storageClass"] == "standard-rwo"
    assert values["highAvailability"] == "true"
    assert values["webhookNamespace"] == "kube-system"
    assert remaining_problems(stack("prod"), clusters.gke()) == {}


def test_prod_on_single_node_reports_missing_requirements(stack: Stacks) -> None:
    assert "highAvailability" not in planned_settings(stack("prod"), clusters.kind())
    left = remaining_problems(stack("prod"), clusters.kind())
    assert {subject: finding.state for subject, finding in left.items()} == {
        "encryption": Severity.WARNING,
        "network policies": Severity.WARNING,
        "memory": Severity.WARNING,
        "data nodes": Severity.FAILED,
        "high availability": Severity.WARNING,
    }


@pytest.mark.usefixtures("aws")
def test_prod_on_eks_discovers_network_settings(stack: Stacks) -> None:
    assert planned_settings(stack("prod"), clusters.eks()) == {
        "awsClusterName": "shop",
        "aws:region": "eu-west-1",
        "awsSubnetIds": "subnet-00000004,subnet-00000005,subnet-00000006",
        "awsClusterSecurityGroupId": "sg-0000000a",
        "highAvailability": "true",
    }
    assert remaining_problems(stack("prod"), clusters.eks()) == {}


@pytest.mark.usefixtures("aws")
def test_existing_eks_addons_are_not_reinstalled(stack: Stacks) -> None:
    cluster = clusters.eks().with_objects(
        csidrivers=[k8s_object("ebs.csi.aws.com")],
        daemonsets=[daemon_set("eks-pod-identity-agent")],
        deployments=[k8s_object("aws-load-balancer-controller", "kube-system")],
    )
    values = planned_settings(stack("prod", apiServiceType="LoadBalancer"), cluster)
    assert (values["awsEbsCsi"], values["awsPodIdentityAgent"], values["storageClass"]) == ("false", "false", "gp2")
    assert (values["apiLoadBalancerClass"], values["apiLoadBalancerTargets"]) == ("service.k8s.aws/nlb", "ip")
    assert "apiLoadBalancerScheme" not in values, "an API without an issuer was made public"


@pytest.mark.parametrize(("kept", "reason"), [(0, "aws is not installed"), (5, "has them in 2")])
def test_failed_network_discovery_names_flags(stack: Stacks, aws: list[Any], kept: int, reason: str) -> None:
    del aws[kept:]
    left = remaining_problems(stack("prod"), clusters.eks())["aws"]
    assert reason in left.text
    assert "--set awsSubnetIds=" in left.command


def test_dev_on_eks_reports_missing_csi_driver(stack: Stacks) -> None:
    assert "aws-ebs-csi-driver" in remaining_problems(stack(), clusters.eks())["storage"].text


def test_chosen_eks_cluster_is_kept_in_other_context(stack: Stacks) -> None:
    chosen = stack("prod", awsClusterName="mine")
    assert "awsClusterName" not in planned_settings(chosen, clusters.gke())
    assert remaining_problems(chosen, clusters.gke())["aws"].state is Severity.FAILED


def test_placeholders_match_shipped_stack_files(stack: Stacks) -> None:
    assert SHIPPED_AWS.items() <= stack("prod").config.items()
    assert SHIPPED_NODES.items() <= stack(example="celery").config.items()


def test_new_stack_uses_existing_operators(stack: Stacks) -> None:
    assert planned_settings(stack("prod"), with_operators("queues")) == {
        "awsClusterName": "",
        "storageClass": "standard",
        "highAvailability": "true",
        "rabbitmqOperators": "existing",
        "rabbitmqOperatorsNamespace": "queues",
        "postgresOperator": "existing",
        "monitoringOperator": "false",
        "prometheusRelease": "kps",
    }
    assert remaining_problems(stack("prod"), with_operators("queues")) == {}


def test_new_stack_installs_the_operators_that_a_destroyed_stack_has_left(stack: Stacks) -> None:
    cluster = with_operators().without("prometheuses.monitoring.coreos.com")
    cluster.objects["namespaces"] = [k8s_object("rabbitmq-system"), k8s_object("cnpg-system")]
    for shared in (*cluster.objects["customresourcedefinitions"], *cluster.objects["namespaces"]):
        shared["metadata"]["annotations"] = {"eco2.dev/shared": "true"}
    assert not [key for key in planned_settings(stack("prod"), cluster) if "Operator" in key]
    assert remaining_problems(stack("prod"), cluster) == {}


def test_deployed_stack_does_not_treat_own_operators_as_existing(stack: Stacks) -> None:
    cluster = with_operators()
    state = [state_resource(CRD, crd["metadata"]["name"]) for crd in cluster.objects["customresourcedefinitions"]]
    state += map(clusters.namespace_in_state, ("rabbitmq-system", "monitoring", "cnpg-system"))
    deployed = stack("prod", *state, awsClusterName="", storageClass="standard", highAvailability="true")
    assert planned_settings(deployed, cluster) == {}
    assert remaining_problems(deployed, cluster) == {}


def test_deployed_stack_gets_no_destructive_fix(stack: Stacks) -> None:
    """The stack's state has none of the operators, its StorageClass is gone, and its data nodes lost their label."""
    cluster = clusters.gke().with_rabbitmq().with_prometheus("monitoring", "kps")
    deployed = stack("prod", DEPLOYED, awsClusterName="")
    assert set(planned_settings(deployed, cluster)) == {"dnsPods"}
    left = remaining_problems(deployed, cluster)
    assert {"storage", "data nodes", "high availability", "rabbitmq operators", "prometheus"} <= set(left)
    assert not any(finding.settings for finding in left.values())


def test_library_project_gets_arguments_for_existing_operators(stack: Stacks) -> None:
    shop = stack(example="celery")
    cluster = clusters.kind().with_rabbitmq("queues")
    assert planned_settings(shop, cluster) == SHARED_NODES
    text = remaining_problems(shop, cluster)["rabbitmq operators"].text
    assert 'install_operators=False, operators_namespace="queues"' in text
    program = shop.folder / "stacks" / "__main__.py"
    program.write_text(program.read_text().replace("=replicas)", "=replicas, install_operators=False)"))
    shop = clusters.with_program(shop)
    assert required_manifest_keys(shop) == []
    assert remaining_problems(shop, cluster) == {}


@pytest.mark.parametrize(
    ("values", "objects", "subject", "message"),
    [
        ({}, {"namespaces": [k8s_object("redis"), k8s_object("auth")]}, "namespaces", "redis, auth"),
        (
            {},
            {"customresourcedefinitions": [k8s_object("rabbitmqclusters.rabbitmq.com")]},
            "rabbitmq operators",
            "both or neither",
        ),
        (
            {"highAvailability": "true"},
            {"customresourcedefinitions": [k8s_object("clusters.postgresql.cnpg.io")]},
            "cloudnative-pg",
            "Deleting the CRD deletes its objects and their data",
        ),
        ({"storageClass": "fast"}, {}, "storage", "eco2:storageClass standard"),
        ({"kubernetesApiCidrs": "172.18.0.2/32"}, {}, "api server", "172.18.0.2/32,10.96.0.1/32"),
        (
            {},
            {"configmaps": [k8s_object("cilium-config", "kube-system", data={})]},
            "api server",
            "policy-cidr-match-mode",
        ),
        ({}, {"nodes": [node("big", domain="data")]}, "data nodes", "kubectl taint node big domain=data:NoSchedule"),
        ({"rabbitmqReplicas": "3"}, {"nodes": data_nodes(2)}, "data nodes", "has 2 of 3"),
        ({"highAvailability": "true"}, {"nodes": [node("boss", clusters.CONTROL_TAINT)]}, "nodes", "nodes: 1."),
        ({"workerScaling": "keda"}, {}, "keda", "Install it"),
        ({"apiScaling": "hpa"}, {}, "metrics-server", "Install it"),
        ({"eventBus": "kafka"}, {}, "strimzi", "Install it"),
        ({"rabbitmqExisting": "mq", "rabbitmqExistingNamespace": "mq"}, {}, "broker", "no RabbitmqCluster mq/mq"),
        ({"gatewayTlsSecret": "tls"}, {}, "certificate", "--certificate none"),
        ({"modelBaseUrl": "http://model.ai.svc:http/v1"}, {}, "modelBaseUrl", "not a valid URL"),
        ({"rabbitmqReplicas": "two"}, {}, "settings", "rabbitmqReplicas"),
    ],
)
def test_unfixable_problems_are_reported(
    stack: Stacks, values: dict[str, str], objects: dict[str, Any], subject: str, message: str
) -> None:
    assert message in remaining_problems(stack(**values), clusters.kind().with_objects(**objects))[subject].format_line(
        "dev", "kubectl"
    )


@pytest.mark.parametrize("is_shared", [False, True])
def test_operators_of_another_stack_have_to_be_shared(stack: Stacks, is_shared: bool) -> None:
    peer = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "rabbitmq"}}, "podSelector": {}}
    egress = [{"to": [peer]} for peer in (peer, *[{"namespaceSelector": {}}] * is_shared)]
    labels = {"app.kubernetes.io/part-of": "eco2"}
    policy = k8s_object("messaging-topology-operator", "rabbitmq-system", labels, spec={"egress": egress})
    left = remaining_problems(stack(), clusters.kind().with_rabbitmq().with_objects(networkpolicies=[policy]))
    assert ["rabbitmqOperators to shared" in finding.text for finding in left.values()] == [True] * (not is_shared)


def test_keda_and_model_pods_are_detected(stack: Stacks) -> None:
    model = k8s_object("vllm", "ai", spec={"selector": {"app": "vllm"}, "ports": [{"port": 80, "targetPort": 8000}]})
    cluster = clusters.kind().with_objects(services=[model])
    cluster.with_operator("scaledobjects.keda.sh", "keda-operator", "scaling", version="2.17.2")
    values = planned_settings(stack(workerScaling="keda", modelBaseUrl="http://vllm.ai.svc/v1"), cluster)
    assert values == {**ON_KIND, "kedaNamespace": "scaling", "modelPodPort": "8000"}


@pytest.mark.parametrize("is_eco2", [True, False])
def test_model_service_is_checked_only_for_eco2(stack: Stacks, is_eco2: bool) -> None:
    chosen = replace(stack(modelBaseUrl="http://vllm.ai.svc/v1"), is_eco2=is_eco2)
    subjects = [finding.subject for finding in network.check_called_services(chosen, clusters.kind())]
    assert subjects == ["modelBaseUrl"] * is_eco2


def test_forbidden_read_does_not_stop_other_checks(stack: Stacks) -> None:
    cluster = clusters.minikube()
    cluster.forbidden = {"storageclasses", "clusterroles"}
    assert "kubernetesApiPorts" in planned_settings(stack(), cluster)
    left = remaining_problems(stack(), cluster)
    assert (left["storage"].state, left["rights"].state) == (Severity.WARNING, Severity.FAILED)


def test_manifest_is_pinned_once_and_verified(stack: Stacks) -> None:
    files = {"clusterOperatorManifest": "a.yaml", "topologyOperatorManifest": "b.yaml"}
    shop = stack(example="celery").with_settings(files)
    for name in ("a.yaml", "b.yaml"):
        (shop.folder / name).write_text(name)
    pinned = shop.with_settings(
        {key: value for finding in check_manifests(shop) for key, value in finding.settings.items()}
    )
    (shop.folder / "b.yaml").write_text("another")
    assert [(finding.state, dict(finding.settings)) for finding in check_manifests(pinned)] == [
        (Severity.OK, {}),
        (Severity.FAILED, {}),
    ]


def test_lost_password_of_deployed_stack_needs_manual_fix(stack: Stacks) -> None:
    [finding] = settings.check_secrets(stack("dev", DEPLOYED))
    assert finding.command == "pulumi config set --stack dev --secret eco2:redisPassword"


def test_finding_is_sanitised_to_one_line() -> None:
    line = failed_finding("dns", "Bad \x1b[2Jname\n.", {"dnsCidrs": "", "aws:region": "a b"}).format_line(
        "dev", "kubectl"
    )
    assert line == (
        'failed  dns: Bad  [2Jname . Run: pulumi config set --stack dev eco2:dnsCidrs ""'
        " && pulumi config set --stack dev aws:region 'a b'"
    )
