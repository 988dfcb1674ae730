"""Tests monitoring with replicated or external stores, and with an existing Prometheus."""

import pytest

from tests.common.infra import variants
from tests.common.infra.services import monitored
from tests.common.recording import RecordedResource, Recording
from tests.common.stacks import STORES, run_stack


@pytest.fixture
def existing_prometheus() -> Recording:
    """Returns a stack that uses the cluster's existing Prometheus and an external PostgreSQL."""
    return run_stack("prod", **variants.EXISTING_PROMETHEUS)


def test_replicated_stores_have_monitors_and_alerts(prod: Recording) -> None:
    high = run_stack("prod", highAvailability=True)
    assert monitored(high) == monitored(prod) - {"postgres"} | {"sentinel", "postgres-ha"}
    rules = {
        rule.get("alert"): rule
        for group in high.one("PrometheusRule", "alerts").spec["groups"]
        for rule in group["rules"]
    }
    for alert, kind, name, field in (
        ("RedisReplicaDown", "StatefulSet", "redis", "replicas"),
        ("PostgresStandbyDown", "Cluster", "postgres-ha", "instances"),
    ):
        assert rules[alert]["expr"].endswith(f"< {high.one(kind, name).spec[field] - 1}")
    assert "BackupTooOld" not in rules


def test_backup_age_is_configurable_and_external_stores_have_no_alerts() -> None:
    cache = {key: STORES[key] for key in ("elasticacheNodeType", "awsVpcId")}
    stack = run_stack("prod", highAvailability=True, backupUrl="s3://backups/prod", backupMaxAgeHours=7, **cache)
    groups = {group["name"]: group["rules"] for group in stack.one("PrometheusRule", "alerts").spec["groups"]}
    [too_old] = (rule for rule in groups["eco2-postgres"] if rule["alert"] == "BackupTooOld")
    assert too_old["expr"].endswith("> 7 * 3600")
    assert "eco2-redis" not in groups
    assert "sentinel" not in monitored(stack)


def test_existing_prometheus_gets_only_monitors_and_rules(existing_prometheus: Recording) -> None:
    assert not existing_prometheus.of_kind("Prometheus")
    assert not [resource for resource in existing_prometheus.resources if resource.name.startswith("prometheus")]
    assert monitored(existing_prometheus) >= {"scan-api", "rabbitmq"}
    assert existing_prometheus.of_kind("PrometheusRule")


def test_existing_monitoring_namespace_is_not_created(existing_prometheus: Recording) -> None:
    """Existing monitoring usually runs in ``monitoring``.

    Pulumi cannot create that namespace again, and our NetworkPolicies would isolate it.
    """
    namespaces = {namespace.metadata["name"]: namespace for namespace in existing_prometheus.of_kind("Namespace")}
    assert "monitoring" not in namespaces
    assert namespaces["eco2-monitoring"].keeps == {"metadata.name"}, (
        "an update would replace an existing stack's namespace"
    )
    everything = [
        resource for resource in existing_prometheus.resources if resource.metadata.get("namespace") == "monitoring"
    ]
    assert not everything, "resources use a namespace that the stack does not create"
    kinds = {
        resource.type.rpartition(":")[2] for resource in existing_prometheus.resources if in_rules_namespace(resource)
    }
    assert kinds == {"PrometheusRule", "ConfigMap", "NetworkPolicy"}


def in_rules_namespace(resource: RecordedResource) -> bool:
    return bool(resource.metadata.get("namespace") == "eco2-monitoring")


def test_release_label_follows_setting(each_stack: Recording) -> None:
    elsewhere = run_stack("dev", **variants.SHARED_CLUSTER)
    for stack, release in ((each_stack, "prometheus"), (elsewhere, "kube-prometheus-stack")):
        monitors = [*stack.of_kind("ServiceMonitor"), *stack.of_kind("PrometheusRule")]
        assert {resource.metadata["labels"]["release"] for resource in monitors} == {release}
    spec = each_stack.one("Prometheus", "prometheus").spec
    assert spec["serviceMonitorSelector"] == spec["ruleSelector"] == {"matchLabels": {"release": "prometheus"}}


def test_external_store_is_not_monitored(existing_prometheus: Recording) -> None:
    assert "postgres" not in monitored(existing_prometheus)
