"""Tests that everything that exports metrics is scraped, and that Prometheus has no other access."""

from typing import Any

import pytest

from infra.library.monitoring.operator import DEFINITIONS
from infra.library.monitoring.targets import TIMEOUT_SECONDS
from tests.unit.conftest import STORES, RecordedResource, Recording, run_stack
from tests.unit.infra.services.test_pods import SERVICES


@pytest.fixture
def existing_prometheus() -> Recording:
    """Returns a stack that uses the cluster's existing Prometheus and an external PostgreSQL."""
    return run_stack("prod", monitoringOperator=False, postgresHost="db.example")


def monitored(stack: Recording) -> set[str]:
    return {resource.metadata["name"] for resource in stack.of_kind("ServiceMonitor")}


def operator_container(stack: Recording) -> dict[str, Any]:
    found: dict[str, Any] = stack.one("Deployment", "prometheus-operator").spec["template"]["spec"]["containers"][0]
    return found


def test_every_workload_is_monitored(each_stack: Recording) -> None:
    operators = {"rabbitmq-cluster-operator", "messaging-topology-operator", "prometheus-operator"}
    assert monitored(each_stack) == {*SERVICES, *operators, "rabbitmq", "prometheus"}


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


def test_monitor_selects_one_service_and_port(each_stack: Recording) -> None:
    for monitor in each_stack.of_kind("ServiceMonitor"):
        if monitor.metadata["name"] == "rabbitmq":
            continue
        assert monitor.spec["namespaceSelector"] == {"matchNames": [monitor.metadata["namespace"]]}
        selector = monitor.spec["selector"]["matchLabels"].items()
        services = [
            service
            for service in each_stack.of_kind("Service")
            if service.metadata["namespace"] == monitor.metadata["namespace"]
            and selector <= service.metadata["labels"].items()
        ]
        ports = [port["name"] for service in services for port in service.spec["ports"]]
        (endpoint,) = monitor.spec["endpoints"]
        assert ports.count(endpoint["port"]) == 1, f"{monitor.name} does not match exactly one port"


def test_metrics_service_targets_pod_port(each_stack: Recording) -> None:
    workloads = [resource for kind in ("Deployment", "StatefulSet") for resource in each_stack.of_kind(kind)]
    for service in each_stack.of_kind("Service"):
        if not service.name.endswith("-metrics") or service.name == "prometheus-metrics":
            continue
        selector = service.spec["selector"].items()
        (workload,) = (
            resource
            for resource in workloads
            if resource.metadata["namespace"] == service.metadata["namespace"]
            and selector <= resource.spec["template"]["metadata"]["labels"].items()
        )
        target = service.spec["ports"][0]["targetPort"]
        containers = workload.spec["template"]["spec"]["containers"]
        ports = [port for container in containers for port in container.get("ports", [])]
        assert target in {port["name"] for port in ports} or isinstance(target, int), f"{service.name}: no such port"


def test_per_queue_metrics_have_separate_endpoint(each_stack: Recording) -> None:
    aggregated, by_queue = each_stack.one("ServiceMonitor", "rabbitmq").spec["endpoints"]
    assert by_queue["params"]["family"] == ["queue_coarse_metrics", "queue_consumer_count"]
    assert by_queue["path"] == "/metrics/detailed"
    assert "path" not in aggregated
    assert by_queue["relabelings"][0]["targetLabel"] == "job", "both endpoints would write the same `up` series"


def test_scrape_timeout_is_below_interval(each_stack: Recording) -> None:
    for monitor in each_stack.of_kind("ServiceMonitor"):
        for endpoint in monitor.spec["endpoints"]:
            assert int(endpoint["interval"][:-1]) > int(endpoint["scrapeTimeout"][:-1]) == TIMEOUT_SECONDS


def test_prometheus_rbac_covers_only_scraped_namespaces(each_stack: Recording) -> None:
    bindings = [resource for resource in each_stack.of_kind("RoleBinding") if resource.name.startswith("prometheus")]
    scraped = {resource.metadata["namespace"] for resource in each_stack.of_kind("ServiceMonitor")}
    assert {resource.metadata["namespace"] for resource in bindings} == scraped
    for resource in each_stack.of_kind("Role"):
        if resource.metadata["name"] == "prometheus":
            resources = {name for rule in resource.inputs["rules"] for name in rule["resources"]}
            assert resources == {"pods", "services", "endpointslices"}
            assert all(rule["verbs"] == ["get", "list", "watch"] for rule in resource.inputs["rules"])


def test_only_required_crds_are_installed_without_descriptions(each_stack: Recording) -> None:
    crds = {crd.metadata["name"]: crd for crd in each_stack.of_kind("CustomResourceDefinition")}
    ours = {name: crd for name, crd in crds.items() if name.endswith("monitoring.coreos.com")}
    assert set(ours) <= DEFINITIONS
    schema = ours["prometheuses.monitoring.coreos.com"].spec["versions"][0]["schema"]["openAPIV3Schema"]
    assert "description" not in schema
    assert schema["properties"]["spec"]["properties"]["description"] == {"type": "string"}, (
        "a property named description was removed"
    )


def test_operator_is_scoped_to_monitoring_namespace(each_stack: Recording) -> None:
    arguments = operator_container(each_stack)["args"]
    assert not [argument for argument in arguments if "kubelet" in argument]
    assert "--prometheus-instance-namespaces=monitoring" in arguments
    (subject,) = each_stack.one("ClusterRoleBinding", "prometheus-operator").inputs["subjects"]
    assert subject["namespace"] == "monitoring"


def test_reloader_image_can_be_overridden(dev: Recording, variant: Recording) -> None:
    flag = "--prometheus-config-reloader="
    assert f"{flag}quay.io/prometheus-operator/prometheus-config-reloader:v0.85.0" in operator_container(dev)["args"]
    assert f"{flag}registry.example/reloader:x" in operator_container(variant)["args"]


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
    elsewhere = run_stack("dev", monitoringOperator=False, prometheusRelease="kube-prometheus-stack")
    for stack, release in ((each_stack, "prometheus"), (elsewhere, "kube-prometheus-stack")):
        monitors = [*stack.of_kind("ServiceMonitor"), *stack.of_kind("PrometheusRule")]
        assert {resource.metadata["labels"]["release"] for resource in monitors} == {release}
    spec = each_stack.one("Prometheus", "prometheus").spec
    assert spec["serviceMonitorSelector"] == spec["ruleSelector"] == {"matchLabels": {"release": "prometheus"}}


def test_external_store_is_not_monitored(existing_prometheus: Recording) -> None:
    assert "postgres" not in monitored(existing_prometheus)


def test_crds_precede_monitoring_resources(each_stack: Recording) -> None:
    for kind in ("ServiceMonitor", "PrometheusRule", "Prometheus"):
        for resource in each_stack.of_kind(kind):
            assert "prometheus-operator" in {
                resource.metadata.get("name") for resource in each_stack.dependencies_of(resource)
            }


@pytest.mark.parametrize("store", ["redis", "postgres"])
def test_exporter_uses_store_password_and_does_not_affect_readiness(store: str, each_stack: Recording) -> None:
    _, exporter = each_stack.one("StatefulSet", store).spec["template"]["spec"]["containers"]
    assert exporter["name"] == "metrics"
    dead_after = exporter["livenessProbe"]["periodSeconds"] * exporter["livenessProbe"].get("failureThreshold", 3)
    unready_after = exporter["readinessProbe"]["periodSeconds"] * exporter["readinessProbe"]["failureThreshold"]
    assert unready_after > 2 * dead_after, "a failing exporter would make the store unready before it is restarted"
    (secret,) = (entry["valueFrom"]["secretKeyRef"] for entry in exporter["env"] if "valueFrom" in entry)
    assert secret["name"] in {resource.metadata["name"] for resource in each_stack.of_kind("Secret")}
