"""Tests the pack on resources that a user declares beside Eco²'s components."""

from typing import Any

import pytest

from policies.judging import evaluate_rule, find_stale_exemptions
from policies.registry import RULES
from policies.resources import UNKNOWN, Resource, Stack
from policies.stack_settings import setting_errors
from tests.common.policies.pack import aws, changed, declared, messages, reports, rule, violations_by_rule

LABELS = {"app": "web"}
OWN_ECR = "111122223333.dkr.ecr.eu-west-1.amazonaws.com/eco2-app"
OTHER_ECR = OWN_ECR.replace("1111", "9999")


def deployment(*secrets: str, kind: str = "Deployment", name: str = "web", **container: Any) -> Resource:
    template = {"metadata": {"labels": LABELS}, "spec": {"containers": [{"name": "web", **container}]}}
    return declared(f"apps/v1:{kind}", *secrets, name=name, spec={"template": template})


def violated(*resources: Resource) -> set[str]:
    return set(violations_by_rule(Stack(resources), "prod"))


@pytest.mark.parametrize(
    "resource",
    [
        declared("sqs.services.k8s.aws/v1alpha1:Queue", spec={"queueName": "orders"}),
        declared("kyverno.io/v1:Policy", spec={}),
        declared("iam.services.k8s.aws/v1alpha1:User", spec={"tags": ["administrator"]}),
        declared("batch.volcano.sh/v1alpha1:Job", spec={}),
        declared("projectcalico.org/v3:NetworkPolicy", spec={"ingress": [{"action": "Deny"}]}),
        declared("core/v1:Secret", "stringData", stringData={"key": "value"}),
        declared("core/v1:Service", spec={"selector": {"app": "from-helm"}, "ports": [{"port": 80}]}),
        declared("policy/v1:PodDisruptionBudget", spec={"minAvailable": 1, "selector": {"matchLabels": LABELS}}),
        declared("core/v1:NamespacePatch"),
        declared("core/v1:PersistentVolumeClaimPatch", spec={"resources": {"requests": {"storage": "2Gi"}}}),
        declared("rabbitmq.com/v1beta1:RabbitmqClusterPatch", spec={"delayStartSeconds": 5}),
        deployment(kind="DeploymentPatch", env=[{"name": "LOG_LEVEL", "value": "debug"}]),
        declared("aws:route53/record:Record", type="A"),
        declared("aws:s3/bucket:Bucket"),
        declared("aws:eks/nodeGroup:NodeGroup", subnetIds=["subnet-1"]),
        declared("aws:ebs/volume:Volume", encrypted=True, type="io2"),
        declared("aws:iam/x:RolePolicyAttachment", policyArn="arn:aws:iam::aws:policy/AmazonEKSClusterPolicy"),
    ],
    ids=lambda resource: resource.type,
)
def test_harmless_resource_passes(resource: Resource) -> None:
    assert violated(resource) == set()


@pytest.mark.parametrize(
    ("name", "resource"),
    [
        ("forbid-privileges", deployment(kind="DeploymentPatch", securityContext={"privileged": True})),
        ("forbid-public-services", declared("core/v1:ServicePatch", spec={"type": "NodePort"})),
        ("limit-open-rules", declared("networking.k8s.io/v1:NetworkPolicyPatch", spec={"ingress": [{}]})),
        ("forbid-secrets-in-config-maps", declared("core/v1:ConfigMapPatch", "data.a.ini", data={"a.ini": "x"})),
        ("require-encrypted-storage", declared("aws:ebs/volume:Volume")),
        (
            "limit-managed-policies",
            declared("aws:iam/x:RolePolicyAttachment", policyArn="arn:aws:iam::aws:policy/AdministratorAccess"),
        ),
    ],
)
def test_harmful_resource_violates_only_its_rule(name: str, resource: Resource) -> None:
    assert violated(resource) == {name}


@pytest.mark.parametrize("path", ["containers", "containers[0].env[0].value"])
def test_secret_output_in_env_is_reported_without_its_value(path: str) -> None:
    leaking = deployment(f"spec.template.spec.{path}", env=[{"name": "DSN", "value": "hidden"}])
    [message] = messages("forbid-literal-secrets", leaking)
    assert "hidden" not in message


@pytest.mark.parametrize("name", ["spread-replicas", "require-disruption-budgets"])
@pytest.mark.parametrize(
    "scaler",
    [
        declared("autoscaling/v2:HorizontalPodAutoscaler", spec={"scaleTargetRef": {"name": "web"}, "maxReplicas": 5}),
        declared("keda.sh/v1alpha1:ScaledObject", spec={"scaleTargetRef": {"name": "web"}}),
        declared("apps/v1:DeploymentPatch", spec={"replicas": 3}),
    ],
)
def test_scaled_deployment_counts_as_replicated(name: str, scaler: Resource) -> None:
    assert messages(name, deployment(), scaler)
    assert not messages(name, deployment(name="other"), scaler)


def test_network_policy_without_types_covers_ingress() -> None:
    policy = declared("networking.k8s.io/v1:NetworkPolicy", spec={"podSelector": {}})
    assert "wanted policies for Egress." in messages("cover-workloads", deployment(), policy)[0]


@pytest.mark.parametrize(
    ("image", "pattern", "passes"),
    [
        ("eu.corp.example/team/web:1", "*.corp.example/*", True),
        ("other.example/eu.corp.example/web:1", "*.corp.example/*", False),
        ("other.example/a.dkr.ecr.b.amazonaws.com/eco2-app:1", "*.dkr.ecr.*.amazonaws.com/eco2-app", False),
        ("other.example/web:1", "*", True),
        (f"{OWN_ECR}:1", OWN_ECR, True),
        (f"{OTHER_ECR}:1", OWN_ECR, False),
    ],
)
def test_registry_pattern_matches_host_and_path_separately(image: str, pattern: str, passes: bool) -> None:
    assert bool(messages("limit-image-registries", deployment(image=image), own=[pattern])) != passes


def test_ecr_image_must_come_from_the_stacks_account() -> None:
    repository = aws("aws:ecr:Repository", {"name": "eco2-app"})

    def outcome(image: str, *own: str) -> list[str]:
        found = reports(rule("limit-image-registries"), Stack((repository, deployment(image=image))), {"own": own})
        return ["undecided" if report.is_notice else "violation" for report in found]

    assert outcome(OTHER_ECR) == ["undecided"]
    assert outcome(OTHER_ECR, OWN_ECR) == ["violation"]
    repository.outputs = {"repositoryUrl": OWN_ECR}
    assert outcome(OTHER_ECR) == ["violation"]
    assert outcome(OWN_ECR) == []


def test_resource_that_is_only_read_is_not_checked() -> None:
    namespace = declared("core/v1:Namespace")
    assert violated(namespace)
    namespace.is_declared = False
    assert not violated(namespace)


def test_exemption_covers_one_resource() -> None:
    found = messages("require-probes", deployment(), deployment(name="api"), exempt={"Deployment shop/web": "Legacy."})
    assert {message.partition(":")[0] for message in found} == {"Deployment shop/api"}


@pytest.mark.parametrize(
    "metadata",
    [
        {"name": "web-1a2b3c4d", "namespace": "shop", "annotations": {"pulumi.com/autonamed": "true"}},
        {"name": "web", "namespace": UNKNOWN},
    ],
)
def test_exemption_matches_generated_name_and_unknown_namespace(metadata: dict[str, Any]) -> None:
    service = declared("core/v1:Service", metadata=metadata, spec={"type": "NodePort"})
    assert evaluate_rule(rule("forbid-public-services"), service, {})
    assert not evaluate_rule(rule("forbid-public-services"), service, {"exempt": {"Service shop/web": "Public."}})


def test_exemption_without_a_resource_gets_a_notice() -> None:
    exempt = {"Deployment shop/web": "Legacy.", "Deployment shop/gone": "Legacy."}
    [report] = find_stale_exemptions(Stack((deployment(),)), {"exempt": exempt})
    assert report.is_notice
    assert "shop/gone" in report.message


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"require-probe": {}}, "The closest name is 'require-probes'."),
        ({"limit-image-registries": {"onw": []}}, "Unknown setting 'onw' of limit-image-registries"),
        ({"require-probes": {"exempt": {"Deployment shop/web": " "}}}, "needs a reason"),
    ],
)
def test_invalid_settings_are_named(settings: dict[str, Any], expected: str) -> None:
    [error] = setting_errors(RULES, {"all": {}, **settings})
    assert expected in error


SCALER = declared("autoscaling/v2:HorizontalPodAutoscaler", spec={"scaleTargetRef": {"name": "web"}, "maxReplicas": 5})
REPLICATED = changed(deployment(), "spec.replicas", 2)
LARGE = deployment(resources={"requests": {"cpu": "1500m"}})
SURGING = changed(LARGE, "spec.strategy", {"rollingUpdate": {"maxSurge": 1}})


@pytest.mark.parametrize(
    ("name", "resources", "settings"),
    [
        ("forbid-privileges", [deployment(kind="DeploymentPatch", securityContext={"privileged": True})], {}),
        ("forbid-privileges", [deployment(securityContext={"privileged": True})], {}),
        ("spread-replicas", [deployment(), SCALER], {}),
        ("spread-replicas", [REPLICATED, SCALER], {}),
        ("require-disruption-budgets", [deployment(), SCALER], {}),
        ("require-disruption-budgets", [REPLICATED, SCALER], {}),
        ("limit-image-registries", [deployment(image=f"{OTHER_ECR}:1")], {}),
        ("limit-image-registries", [deployment(image=f"{OTHER_ECR}-other:1")], {}),
        ("limit-image-registries", [deployment(image="ghcr.io/team/web:1")], {"own": ["*/web"]}),
        ("limit-image-registries", [deployment(image="ghcr.io/team/web:1")], {"own": ["*/api"]}),
        ("limit-requests-to-nodes", [SURGING], {"nodes": {"other": "1"}}),
        ("limit-requests-to-nodes", [SURGING, LARGE], {"nodes": {"other": "1"}}),
        ("protect-data", [declared("core/v1:Secret")], {"kinds": ["Secret"]}),
        ("protect-data", [declared("core/v1:Namespace")], {}),
    ],
)
def test_rule_refuses_a_users_resource(name: str, resources: list[Resource], settings: dict[str, Any]) -> None:
    found = reports(rule(name), Stack(tuple(resources)), settings)
    assert {report.is_notice for report in found} == {False}
    assert "itself failed" not in str(found)
