from typing import Any

from lab.kubernetes.kubectl import find_unready_components

NAMES = ["control"]


def node(ready: str = "True", message: str = "") -> dict[str, Any]:
    condition = {"type": "Ready", "status": ready, "message": message}
    return {"kind": "Node", "metadata": {"name": "control"}, "status": {"conditions": [condition]}}


def deployment(available: int, observed: int = 1) -> dict[str, Any]:
    return {
        "kind": "Deployment",
        "metadata": {"namespace": "model", "name": "model", "generation": 1},
        "spec": {"replicas": 1},
        "status": {"observedGeneration": observed, "updatedReplicas": 1, "availableReplicas": available},
    }


def pod(state: dict[str, Any]) -> dict[str, Any]:
    return {
        "kind": "Pod",
        "metadata": {"namespace": "model", "name": "model-5d-x"},
        "status": {"phase": "Pending", "containerStatuses": [{"state": state}]},
    }


def test_complete_cluster_is_ready() -> None:
    assert find_unready_components([node(), deployment(1)], NAMES) == []


def test_unregistered_node_is_reported() -> None:
    assert find_unready_components([], NAMES) == ["node control is not Ready: not registered yet"]


def test_unready_node_reports_reason() -> None:
    assert find_unready_components([node("False", "cni plugin not initialized")], NAMES) == [
        "node control is not Ready: cni plugin not initialized"
    ]


def test_waiting_container_reports_reason() -> None:
    waiting = {"waiting": {"reason": "ErrImageNeverPull", "message": "image is not present"}}
    (line,) = find_unready_components([node(), deployment(0), pod(waiting)], NAMES)
    assert line == "model/model is not available: ErrImageNeverPull image is not present"


def test_deployment_with_unobserved_generation_is_not_ready() -> None:
    assert find_unready_components([node(), deployment(1, observed=0)], NAMES), (
        "an unobserved Deployment counts as ready"
    )
