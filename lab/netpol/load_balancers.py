"""Gives each Service of the type LoadBalancer an address: that of a node with one of its ready pods.

kube-proxy on that node then forwards the Service's ports, and enforces its source ranges.
"""

from collections.abc import Iterable, Iterator, Sequence

from lab.kubernetes.nodes import Node
from lab.netpol.watch import Object


def list_address_patches(
    node: Node, pods: Sequence[Object], services: Iterable[Object]
) -> Iterator[tuple[str, Object]]:
    """Yields the path and the new status of each Service that must move to this node."""
    for service in services:
        if service["spec"].get("type") != "LoadBalancer":
            continue
        hosts = {pod["status"]["hostIP"] for pod in pods if _serves(pod, service)}
        current = {entry.get("ip") for entry in service.get("status", {}).get("loadBalancer", {}).get("ingress", ())}
        if hosts and hosts.isdisjoint(current) and min(hosts) == node.address:
            metadata = service["metadata"]
            path = f"/api/v1/namespaces/{metadata['namespace']}/services/{metadata['name']}/status"
            yield path, {"status": {"loadBalancer": {"ingress": [{"ip": node.address}]}}}


def _serves(pod: Object, service: Object) -> bool:
    metadata = pod["metadata"]
    selector = service["spec"].get("selector")
    conditions = {(entry["type"], entry["status"]) for entry in pod.get("status", {}).get("conditions", ())}
    is_selected = bool(selector) and selector.items() <= metadata.get("labels", {}).items()
    return is_selected and metadata["namespace"] == service["metadata"]["namespace"] and ("Ready", "True") in conditions
