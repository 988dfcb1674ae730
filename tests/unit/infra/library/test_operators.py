"""Tests that the operators' manifests become resources, with only the changes that the stack needs."""

import pytest

from tests.common.infra.alert_cases import RUNBOOKS
from tests.common.infra.operators import container, env
from tests.common.recording import Recording

WEBHOOK_KINDS = ("ValidatingWebhookConfiguration", "Certificate", "Issuer")


def test_manifest_objects_are_named_by_kind_and_name(dev: Recording) -> None:
    types = {resource.name: resource.type for resource in dev.resources}
    assert types["cluster-operator-clusterrole-rabbitmq-cluster-operator-role"] == (
        "kubernetes:rbac.authorization.k8s.io/v1:ClusterRole"
    )
    assert types["cluster-operator-serviceaccount-rabbitmq-cluster-operator"] == "kubernetes:core/v1:ServiceAccount"


def test_operator_namespace_is_created_once_and_restricted(dev: Recording) -> None:
    labels = dev.one("Namespace", "rabbitmq-system").metadata["labels"]
    assert labels["pod-security.kubernetes.io/enforce"] == "restricted"


def test_cluster_operator_may_create_no_brokers(dev: Recording) -> None:
    """The upstream manifest grants this permission, and the operator has used it to recreate deleted clusters."""
    rules = dev.one("ClusterRole", "rabbitmq-cluster-operator-role").inputs["rules"]
    (verbs,) = (rule["verbs"] for rule in rules if rule.get("resources") == ["rabbitmqclusters"])
    assert sorted(verbs) == ["get", "list", "update", "watch"]


def test_disabled_webhooks_need_no_certificates(dev: Recording) -> None:
    assert not [resource for kind in WEBHOOK_KINDS for resource in dev.of_kind(kind)]
    assert "webhook-service" not in {resource.metadata["name"] for resource in dev.of_kind("Service")}
    pod = dev.one("Deployment", "messaging-topology-operator").spec["template"]["spec"]
    assert "volumes" not in pod, "the pod would wait for a certificate Secret that is never created"
    assert "volumeMounts" not in container(dev, "messaging-topology-operator")
    assert env(dev, "messaging-topology-operator")["ENABLE_WEBHOOKS"] == "false"


def test_enabled_webhooks_keep_whole_manifest(variant: Recording) -> None:
    assert all(variant.of_kind(kind) for kind in WEBHOOK_KINDS)
    assert variant.one("Service", "webhook-service")
    assert container(variant, "messaging-topology-operator")["volumeMounts"]
    assert env(variant, "messaging-topology-operator")["ENABLE_WEBHOOKS"] == "true"


def test_manifest_environment_is_preserved(dev: Recording) -> None:
    for operator in ("rabbitmq-cluster-operator", "messaging-topology-operator"):
        assert "OPERATOR_NAMESPACE" in env(dev, operator)


def test_sync_period_matches_runbook(dev: Recording) -> None:
    """By default, the operator reconciles only every ten hours."""
    period = env(dev, "messaging-topology-operator")["SYNC_PERIOD"]
    assert f"about every {period.removesuffix('m')} minutes" in RUNBOOKS.read_text()


def test_operator_image_can_be_overridden(dev: Recording, variant: Recording) -> None:
    assert container(dev, "rabbitmq-cluster-operator")["image"] == "rabbitmqoperator/cluster-operator:2.16.0"
    assert container(variant, "rabbitmq-cluster-operator")["image"] == "registry.example/cluster-operator:x"


@pytest.mark.parametrize(
    "operator", ["rabbitmq-cluster-operator", "messaging-topology-operator", "prometheus-operator"]
)
def test_operators_run_unprivileged_with_probes_and_limits(operator: str, dev: Recording) -> None:
    pod = dev.one("Deployment", operator).spec["template"]["spec"]
    (main_container,) = pod["containers"]
    assert pod["securityContext"]["runAsUser"] > 10_000
    assert main_container["readinessProbe"]["httpGet"]["path"] == "/metrics"
    assert main_container["livenessProbe"]["tcpSocket"]["port"] == main_container["readinessProbe"]["httpGet"]["port"]
    assert main_container["resources"]["limits"].keys() == {"cpu", "memory", "ephemeral-storage"}


def test_operator_uses_stack_pull_policy(dev: Recording) -> None:
    assert container(dev, "messaging-topology-operator")["imagePullPolicy"] == "Always"
