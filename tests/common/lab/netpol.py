"""Objects for the NetworkPolicy enforcer."""

from typing import Any

from lab.kubernetes.nodes import Node
from lab.netpol.policies import (
    Object,
)

NODE = Node(name="control", index=0)


def pod(name: str, address: str, namespace: str = "shop", **changes: Any) -> Object:
    """Returns a running pod on NODE, with its name as its ``app`` label."""
    changes = {"phase": "Running", "created": "2026-01-01T00:00:00Z", "ports": [], "node": NODE.name} | changes
    return {
        "metadata": {
            "namespace": namespace,
            "name": name,
            "uid": f"{namespace} {name} {address}",
            "labels": {"app": name},
            "annotations": changes.get("annotations"),
            "creationTimestamp": changes["created"],
        },
        "spec": {
            "nodeName": changes["node"],
            "hostNetwork": changes.get("hostNetwork", False),
            "containers": [{"name": "one", "ports": changes["ports"]}],
            "initContainers": changes.get("initContainers", []),
        },
        "status": {"phase": changes["phase"], "podIP": address},
    }


def policy(spec: Object, namespace: str = "shop") -> Object:
    return {"metadata": {"namespace": namespace, "name": "policy"}, "spec": spec}


def namespace(name: str) -> Object:
    return {"metadata": {"name": name, "labels": {"kubernetes.io/metadata.name": name}}}
