"""Tests how highAvailability keeps the application's pods and Services available when a node fails or is drained."""

import pytest

from tests.common.infra import variants
from tests.common.recording import Recording
from tests.common.stacks import run_stack

BEAT = "celery-beat"


@pytest.fixture
def stack() -> Recording:
    return run_stack("prod", **variants.HIGH_AVAILABILITY_WITH_EXTRAS)


def test_services_have_spread_replicas_and_disruption_budget(stack: Recording) -> None:
    deployments = [
        deployment
        for deployment in stack.of_kind("Deployment")
        if deployment.metadata["namespace"] in ("scan", "character", "auth")
    ]
    several = [deployment for deployment in deployments if deployment.metadata["name"] != BEAT]
    assert len(several) >= 9
    for deployment in several:
        name = deployment.metadata["name"]
        namespace = deployment.metadata["namespace"]
        apart = deployment.spec["template"]["spec"]["topologySpreadConstraints"][0]
        assert deployment.spec["replicas"] >= 2, name
        assert (apart["topologyKey"], apart["whenUnsatisfiable"]) == ("kubernetes.io/hostname", "DoNotSchedule"), name
        assert stack.one("PodDisruptionBudget", name, namespace).spec["maxUnavailable"] == 1


def test_beat_leaves_dead_node_within_seconds(stack: Recording, prod: Recording) -> None:
    tolerations = stack.one("Deployment", BEAT).spec["template"]["spec"]["tolerations"]
    seconds = {
        toleration["key"].removeprefix("node.kubernetes.io/"): toleration["tolerationSeconds"]
        for toleration in tolerations
    }
    assert seconds == {"not-ready": 10, "unreachable": 10}
    assert "tolerations" not in prod.one("Deployment", BEAT).spec["template"]["spec"]


def test_load_balancer_uses_local_traffic_policy_and_fast_checks() -> None:
    stack = run_stack("prod", **variants.HIGH_AVAILABILITY, **variants.OPEN_LOAD_BALANCER)
    service = stack.one("Service", "scan-api", "scan")
    assert service.spec["externalTrafficPolicy"] == "Local"
    assert service.metadata["annotations"]["service.beta.kubernetes.io/aws-load-balancer-healthcheck-interval"] == "5"
    single = run_stack("prod", **variants.LOAD_BALANCER_CONTROLLER)
    assert "externalTrafficPolicy" not in single.one("Service", "scan-api", "scan").spec


def test_workers_use_headless_model_service(stack: Recording) -> None:
    [container] = stack.one("Deployment", "scan-worker").spec["template"]["spec"]["containers"]
    assert {"name": "MODEL_BASE_URL", "value": "http://builtin-model-pods.scan.svc:8000/v1"} in container["env"]
    assert stack.one("Service", "builtin-model-pods").spec["clusterIP"] == "None"


def test_prestop_delay_outlasts_dns_cache(stack: Recording) -> None:
    for name in ("scan-api", "character", "builtin-model"):
        [container] = stack.one("Deployment", name).spec["template"]["spec"]["containers"]
        assert container["lifecycle"]["preStop"]["sleep"]["seconds"] > 30, name


def test_startup_probe_allows_minutes(stack: Recording) -> None:
    [container] = stack.one("Deployment", "scan-worker").spec["template"]["spec"]["containers"]
    assert container["startupProbe"]["failureThreshold"] * container["startupProbe"]["periodSeconds"] == 300
