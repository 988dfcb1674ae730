"""Tests which node gives its address to a Service of the type LoadBalancer."""

import pytest

from lab.kubernetes.nodes import Node
from lab.netpol.load_balancers import list_address_patches

NODES = [Node(name=f"node-{index}", index=index) for index in range(3)]


def pod(node, ready="True", namespace="mq", app="mq"):
    status = {"hostIP": NODES[node].address, "conditions": [{"type": "Ready", "status": ready}]}
    return {"metadata": {"namespace": namespace, "labels": {"app": app}}, "status": status}


@pytest.mark.parametrize(
    ("pods", "current", "expected"),
    [
        ([pod(2), pod(1)], [], [1]),
        ([pod(2), pod(1)], [2], []),
        ([pod(2, ready="False"), pod(1)], [2], [1]),
        ([pod(0, namespace="other"), pod(1, app="other")], [], []),
    ],
)
def test_address_is_that_of_one_node_with_a_ready_pod(pods, current, expected) -> None:
    service = {
        "metadata": {"namespace": "mq", "name": "mq-amqps"},
        "spec": {"type": "LoadBalancer", "selector": {"app": "mq"}},
        "status": {"loadBalancer": {"ingress": [{"ip": NODES[index].address} for index in current]}},
    }
    assert [node.index for node in NODES if list(list_address_patches(node, pods, [service]))] == expected
