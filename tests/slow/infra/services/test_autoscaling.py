"""Tests that an autoscaler has sole control of the replica count, and can read the metrics that it needs."""

import re
from typing import Any

import pytest

from app import topology
from infra.library.engine.errors import SettingsError
from tests.common.infra import variants
from tests.common.infra.network import peers_and_ports
from tests.common.infra.settings import load
from tests.common.recording import RecordedResource, Recording
from tests.common.stacks import run_stack

CPU = ("scan-api", "scan-worker")
KINDS = ("HorizontalPodAutoscaler", "ScaledObject", "TriggerAuthentication")


@pytest.fixture
def hpa_stack() -> Recording:
    return run_stack("dev", **variants.TRACED_AND_AUTOSCALED)


@pytest.fixture
def keda_stack() -> Recording:
    return run_stack("prod", **variants.KEDA)


def deployment(stack: Recording, name: str) -> RecordedResource:
    return stack.one("Deployment", name)


def trigger(stack: Recording) -> dict[str, Any]:
    (found,) = stack.one("ScaledObject", "scan-worker").spec["triggers"]
    metadata: dict[str, Any] = found["metadata"]
    return metadata


def management_clients(stack: Recording) -> list[Any]:
    """Returns the peers that may connect to the brokers' management API."""
    policy = stack.one("NetworkPolicy", "rabbitmq", "rabbitmq")
    return [peer for peer, ports in peers_and_ports(policy.spec, "Ingress") if ports == (15672,)]


def test_autoscaling_is_off_by_default(each_stack: Recording) -> None:
    assert not [resource for kind in KINDS for resource in each_stack.of_kind(kind)]
    assert len(management_clients(each_stack)) == 1, "only the topology operator may reach the management API"
    assert all("replicas" in resource.spec for resource in each_stack.of_kind("Deployment"))


@pytest.mark.parametrize("name", CPU)
def test_hpa_deployment_omits_replicas(name: str, hpa_stack: Recording) -> None:
    assert "replicas" not in deployment(hpa_stack, name).spec, "each update would reset the autoscaler's replica count"
    assert "replicas" in deployment(hpa_stack, "reward-worker").spec


def test_keda_deployment_omits_replicas(keda_stack: Recording) -> None:
    assert "replicas" not in deployment(keda_stack, "scan-worker").spec
    assert deployment(keda_stack, "scan-api").spec["replicas"] == 2, "worker autoscaling changed the API's replicas"


@pytest.mark.parametrize(("name", "least", "most"), [("scan-api", 1, 3), ("scan-worker", 2, 5)])
def test_hpa_bounds_follow_settings(name: str, least: int, most: int, hpa_stack: Recording) -> None:
    scaler = hpa_stack.one("HorizontalPodAutoscaler", name, "scan")
    assert scaler.spec["scaleTargetRef"] == {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    assert (scaler.spec["minReplicas"], scaler.spec["maxReplicas"]) == (least, most)
    (metric,) = scaler.spec["metrics"]
    assert metric["resource"] == {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 70}}
    (container,) = deployment(hpa_stack, name).spec["template"]["spec"]["containers"]
    assert "cpu" in container["resources"]["requests"], "a CPU utilization target requires a CPU request"
    assert deployment(hpa_stack, name) in hpa_stack.dependencies_of(scaler)


@pytest.mark.parametrize("name", CPU)
def test_keda_can_replace_hpa_in_one_update(name: str, hpa_stack: Recording) -> None:
    """Pulumi deletes the old autoscaler last. Until then, KEDA would reject a ScaledObject for the same Deployment."""
    annotations = hpa_stack.one("HorizontalPodAutoscaler", name, "scan").metadata["annotations"]
    assert annotations == {"validations.keda.sh/hpa-ownership": "false"}


@pytest.mark.parametrize("name", CPU)
def test_autoscaled_pods_have_spread_and_disruption_budget(name: str, hpa_stack: Recording) -> None:
    assert deployment(hpa_stack, name).spec["template"]["spec"]["topologySpreadConstraints"]
    assert hpa_stack.one("PodDisruptionBudget", name, "scan").spec["maxUnavailable"] == 1


@pytest.mark.parametrize("kind", ["HorizontalPodAutoscaler", "ScaledObject"])
def test_scale_down_removes_one_pod_at_a_time(kind: str, hpa_stack: Recording, keda_stack: Recording) -> None:
    for resource in (*hpa_stack.of_kind(kind), *keda_stack.of_kind(kind)):
        config = resource.spec.get("advanced", {}).get("horizontalPodAutoscalerConfig", resource.spec)
        down = config["behavior"]["scaleDown"]
        assert [policy["value"] for policy in down["policies"]] == [1]
        assert down["stabilizationWindowSeconds"] >= 60


def test_keda_counts_unacknowledged_messages(keda_stack: Recording) -> None:
    """Workers may have prefetched every message. Over AMQP, or without unacknowledged messages, queues look empty."""
    assert (trigger(keda_stack)["protocol"], trigger(keda_stack)["excludeUnacknowledged"]) == ("http", "false")
    assert trigger(keda_stack)["mode"] == "QueueLength"


def test_keda_sums_only_worker_queues(keda_stack: Recording) -> None:
    metadata = trigger(keda_stack)
    counted = [queue.name for queue in topology.QUEUES if re.search(metadata["queueName"], queue.name)]
    assert sorted(counted) == sorted(task.queue for task in topology.SCAN_TASKS if task.worker == "scan-worker")
    assert (metadata["useRegex"], metadata["operation"]) == ("true", "sum")
    assert (metadata["vhostName"], metadata["value"]) == ("eco2", "400")


def test_keda_bounds_and_target_follow_settings(keda_stack: Recording) -> None:
    scaler = keda_stack.one("ScaledObject", "scan-worker", "scan")
    assert scaler.spec["scaleTargetRef"] == {"name": "scan-worker"}
    assert (scaler.spec["minReplicaCount"], scaler.spec["maxReplicaCount"]) == (2, 8)
    assert "fallback" not in scaler.spec, "a fallback would scale the workers down while the broker restarts"
    assert deployment(keda_stack, "scan-worker") in keda_stack.dependencies_of(scaler)
    assert scaler.metadata["annotations"]["pulumi.com/waitFor"] == "condition=Ready"


def test_keda_user_has_monitoring_access_only(keda_stack: Recording) -> None:
    scaler = keda_stack.one("ScaledObject", "scan-worker")
    (wanted,) = (trigger["authenticationRef"]["name"] for trigger in scaler.spec["triggers"])
    login = keda_stack.one("TriggerAuthentication", wanted, "scan")
    sources = {ref["parameter"]: (ref["name"], ref["key"]) for ref in login.spec["secretTargetRef"]}
    secret = "scan-worker-scaler-user-credentials"
    assert sources == {"username": (secret, "username"), "password": (secret, "password")}
    user = keda_stack.one("User", "scan-worker-scaler", "scan")
    assert user.spec["tags"] == ["management"]
    permission = keda_stack.one("Permission", "scan-worker-scaler", "scan")
    assert set(permission.spec["permissions"].values()) == {"^$"}
    needed = keda_stack.dependencies_of(scaler)
    assert all(resource in needed for resource in (user, permission, login))


def test_app_users_have_no_management_tags(each_stack: Recording) -> None:
    assert not [resource.name for resource in each_stack.of_kind("User") if "tags" in resource.spec]


def test_keda_can_reach_management_api(keda_stack: Recording) -> None:
    host = trigger(keda_stack)["host"]
    assert host == "http://eco2-rabbitmq.rabbitmq.svc:15672/"
    peers = [peer for peer in management_clients(keda_stack) if "podSelector" not in peer]
    assert peers == [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "scalers"}}}]


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"apiScaling": "keda"}, "apiScaling must be one of none, hpa"),
        ({"workerScaling": "cpu"}, "workerScaling must be one of none, hpa, keda"),
        ({"apiScaling": "hpa", "apiMaxReplicas": 1}, r"apiMaxReplicas \(1\) must be above apiReplicas \(1\)"),
        ({"workerScaling": "keda", "workerMaxReplicas": 2}, r"workerMaxReplicas \(2\) must be above"),
        ({"workerScaling": "keda", "workerConcurrency": 100}, r"\(400\) must be at most workerConcurrency \(100\)"),
        ({"workerMessagesPerPod": 0}, "1 or more"),
        ({"apiCpuTarget": 0}, "1 or more"),
    ],
)
def test_invalid_scaling_settings_are_rejected(values: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        load(**values)


def test_scaling_bounds_are_ignored_without_autoscaler() -> None:
    load(workerReplicas=9, workerMaxReplicas=6, workerConcurrency=100)
