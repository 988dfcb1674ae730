"""Tests how highAvailability keeps the application's pods and Services available when a node fails or is drained."""

import pytest

from tests.unit.conftest import Recording, run_stack

BEAT = "celery-beat"


@pytest.fixture
def stack() -> Recording:
    image = f"registry.example/model:1@sha256:{'1' * 64}"
    return run_stack("prod", highAvailability=True, model="builtin", modelImage=image)


def test_each_service_has_two_pods_on_different_nodes_of_which_one_may_be_evicted(stack: Recording) -> None:
    own = [one for one in stack.of_kind("Deployment") if one.metadata["namespace"] in ("scan", "character", "auth")]
    several = [one for one in own if one.metadata["name"] != BEAT]
    assert len(several) >= 9
    for one in several:
        name, namespace = one.metadata["name"], one.metadata["namespace"]
        apart = one.spec["template"]["spec"]["topologySpreadConstraints"][0]
        assert one.spec["replicas"] >= 2, name
        assert (apart["topologyKey"], apart["whenUnsatisfiable"]) == ("kubernetes.io/hostname", "DoNotSchedule"), name
        assert stack.one("PodDisruptionBudget", name, namespace).spec["maxUnavailable"] == 1


def test_the_only_timer_leaves_a_dead_node_within_seconds(stack: Recording, prod: Recording) -> None:
    tolerations = stack.one("Deployment", BEAT).spec["template"]["spec"]["tolerations"]
    seconds = {one["key"].removeprefix("node.kubernetes.io/"): one["tolerationSeconds"] for one in tolerations}
    assert seconds == {"not-ready": 10, "unreachable": 10}
    assert "tolerations" not in prod.one("Deployment", BEAT).spec["template"]["spec"]


def test_the_load_balancer_alone_chooses_a_gateway_and_checks_it_often(stack: Recording, prod: Recording) -> None:
    service = stack.one("Service", "scan-api", "scan")
    assert service.spec["externalTrafficPolicy"] == "Local"
    assert service.metadata["annotations"]["service.beta.kubernetes.io/aws-load-balancer-healthcheck-interval"] == "5"
    assert "externalTrafficPolicy" not in prod.one("Service", "scan-api", "scan").spec


def test_workers_get_the_addresses_of_all_pods_of_the_built_in_model(stack: Recording) -> None:
    [container] = stack.one("Deployment", "scan-worker").spec["template"]["spec"]["containers"]
    assert {"name": "MODEL_BASE_URL", "value": "http://builtin-model-pods.scan.svc:8000/v1"} in container["env"]
    assert stack.one("Service", "builtin-model-pods").spec["clusterIP"] == "None"


def test_a_pod_that_clients_find_by_dns_outlasts_their_cached_answers(stack: Recording) -> None:
    for name in ("scan-api", "character", "builtin-model"):
        [container] = stack.one("Deployment", name).spec["template"]["spec"]["containers"]
        assert container["lifecycle"]["preStop"]["sleep"]["seconds"] > 30, name


def test_a_pod_that_starts_beside_all_others_of_a_drained_node_has_minutes(stack: Recording) -> None:
    [container] = stack.one("Deployment", "scan-worker").spec["template"]["spec"]["containers"]
    assert container["startupProbe"]["failureThreshold"] * container["startupProbe"]["periodSeconds"] == 300
