"""Tests that everything that exports metrics is scraped, and that Prometheus has no other access."""

from dataclasses import replace
from typing import Any

import pytest

from infra.library.kubernetes.releases import Certificate, MetricsEndpoint
from infra.library.monitoring.operator import DEFINITIONS
from infra.library.monitoring.targets import TIMEOUT_SECONDS
from infra.library.rabbitmq.operators import DEFAULT_RELEASES
from infra.services.monitoring.targets import REDIS, Targets, TargetsArgs, rabbitmq_operator_targets, targets
from tests.common.infra import variants
from tests.common.infra.services import WORKLOADS, monitored
from tests.common.infra.settings import load
from tests.common.recording import Recording, record
from tests.common.stacks import STORES

UNNAMED_METRICS_PORTS = {"scan-api": 8000, "messaging-topology-operator": 8080, "prometheus-operator": 8080}
"""Where the workloads without a port named `metrics` serve their metrics."""


def operator_container(stack: Recording) -> dict[str, Any]:
    found: dict[str, Any] = stack.one("Deployment", "prometheus-operator").spec["template"]["spec"]["containers"][0]
    return found


def test_every_workload_is_monitored(each_stack: Recording) -> None:
    operators = {"rabbitmq-cluster-operator", "messaging-topology-operator", "prometheus-operator"}
    assert monitored(each_stack) == {*WORKLOADS, *operators, "rabbitmq", "prometheus"}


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
        ports = {port["name"]: port["containerPort"] for container in containers for port in container.get("ports", [])}
        served = ports.get("metrics") or UNNAMED_METRICS_PORTS[workload.metadata["name"]]
        assert ports.get(target, target) == served, f"{service.name} does not lead to the metrics"


def test_metrics_services_name_their_job_and_include_unready_pods(dev: Recording) -> None:
    for job in monitored(dev) - {"rabbitmq"}:
        service = dev.one("Service", f"{job}-metrics")
        assert service.metadata["labels"][dev.one("ServiceMonitor", job).spec["jobLabel"]] == job
        assert (service.spec["clusterIP"], service.spec["publishNotReadyAddresses"]) == ("None", True)


def test_prometheus_scrapes_its_own_web_port(dev: Recording) -> None:
    assert dev.one("Service", "prometheus-metrics").spec["ports"][0]["targetPort"] == "web"


def test_broker_monitor_finds_the_service_of_the_operator(dev: Recording) -> None:
    spec = dev.one("ServiceMonitor", "rabbitmq").spec
    assert spec["namespaceSelector"] == {"matchNames": ["rabbitmq"]}
    assert spec["selector"]["matchLabels"] == {"app.kubernetes.io/name": "eco2-rabbitmq", spec["jobLabel"]: "rabbitmq"}
    assert [endpoint["port"] for endpoint in spec["endpoints"]] == ["prometheus", "prometheus"]


def test_monitors_suit_an_existing_broker_and_prometheus() -> None:
    args = TargetsArgs(rows=[REDIS], broker="mq", release="theirs", existing_namespace="brokers")
    stack = record(lambda: Targets("targets", args))
    assert stack.one("ServiceMonitor", "rabbitmq", "scan").spec["namespaceSelector"] == {"matchNames": ["brokers"]}
    assert [monitor.metadata["labels"]["release"] for monitor in stack.of_kind("ServiceMonitor")] == ["theirs"] * 2


@pytest.mark.parametrize(
    ("overlay", "removed", "added"),
    [
        ({"monitoringOperator": False}, {"prometheus", "prometheus-operator"}, set()),
        ({**STORES, "awsClusterName": "eco2"}, {"redis", "postgres"}, set()),
        ({"gatewayNamespace": "ingress"}, {"gateway"}, set()),
        ({"rabbitmqOperators": "existing"}, {"rabbitmq-cluster-operator", "messaging-topology-operator"}, set()),
        (variants.KAFKA, set(), {"outbox", "events-worker"}),
        (variants.BUILTIN_MODEL, set(), {"builtin-model"}),
        (variants.HIGH_AVAILABILITY, {"postgres"}, {"postgres-ha", "sentinel"}),
    ],
)
def test_optional_part_is_scraped_only_if_the_stack_runs_it(
    overlay: dict[str, Any], removed: set[str], added: set[str]
) -> None:
    before, after = ({target.name for target in targets(config)} for config in (load(), load(**overlay)))
    assert (before - after, after - before) == (removed, added)


@pytest.mark.parametrize(
    ("certificate", "tls"),
    [
        (None, {"insecureSkipVerify": True}),
        (
            Certificate(secret="tls", hostname="operator.svc"),
            {"ca": {"secret": {"name": "tls", "key": "ca.crt"}}, "serverName": "operator.svc"},
        ),
    ],
)
def test_secure_operator_is_scraped_with_a_token_for_metrics_only(certificate, tls) -> None:
    metrics = MetricsEndpoint(port=8443, is_secure=True, certificate=certificate)
    releases = replace(DEFAULT_RELEASES, topology=replace(DEFAULT_RELEASES.topology, metrics=metrics))
    rows = [row for row in rabbitmq_operator_targets(releases) if row.port == 8443]
    stack = record(
        lambda: Targets("targets", TargetsArgs(rows=rows, broker="mq", release="ours", existing_namespace=""))
    )
    monitor = stack.one("ServiceMonitor", "messaging-topology-operator")
    [endpoint] = monitor.spec["endpoints"]
    assert (endpoint["scheme"], endpoint["tlsConfig"]) == ("https", tls)
    [token] = stack.of_kind("Secret")
    assert token.urn in monitor.depends_on
    assert token.inputs["type"] == "kubernetes.io/service-account-token"
    assert endpoint["authorization"]["credentials"] == {"name": token.metadata["name"], "key": "token"}
    account = token.metadata["annotations"]["kubernetes.io/service-account.name"]
    [binding] = stack.of_kind("ClusterRoleBinding")
    assert binding.inputs["subjects"] == [{"kind": "ServiceAccount", "name": account, "namespace": "rabbitmq-system"}]
    role = stack.one("ClusterRole", binding.inputs["roleRef"]["name"])
    assert role.inputs["rules"] == [{"nonResourceURLs": ["/metrics"], "verbs": ["get"]}]


def test_per_queue_metrics_have_separate_endpoint(each_stack: Recording) -> None:
    aggregated, by_queue = each_stack.one("ServiceMonitor", "rabbitmq").spec["endpoints"]
    assert by_queue["params"]["family"] == ["queue_coarse_metrics", "queue_consumer_count"]
    assert by_queue["path"] == "/metrics/detailed"
    assert "path" not in aggregated
    assert by_queue["params"]["vhost"] == ["eco2"]
    own_job = {"action": "replace", "targetLabel": "job", "replacement": "rabbitmq-queues"}
    assert by_queue["relabelings"] == [own_job], "both endpoints would write the same `up` series"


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


def test_prometheus_needs_no_lifecycle_api(each_stack: Recording) -> None:
    assert [server.spec["reloadStrategy"] for server in each_stack.of_kind("Prometheus")] == ["ProcessSignal"]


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
