"""Converts a recorded stack for the NetworkPolicy enforcer."""

from collections.abc import Iterator
from typing import Any

from lab.netpol.policies import BEFORE_TRANSLATION, EGRESS, ClusterState
from tests.common.recording import RecordedResource, Recording

Json = dict[str, Any]
BROKER_PORTS = [{"port": port, "targetPort": port} for port in (5672, 15672, 15692)]
"""The ports of the brokers' Service, which the cluster operator creates (internal/resource/service.go)."""


def workloads(stack: Recording) -> list[RecordedResource]:
    return [resource for kind in ("Deployment", "StatefulSet", "Job") for resource in stack.of_kind(kind)]


def pods(stack: Recording) -> Iterator[Json]:
    """Yields one pod for each workload, named after the workload."""
    found = [
        (resource.metadata, resource.spec["template"]["metadata"]["labels"], resource) for resource in workloads(stack)
    ]
    for number, (metadata, labels, resource) in enumerate(found, start=2):
        yield pod(metadata, labels, resource.spec["template"]["spec"]["containers"], f"10.244.0.{number}")
    (cluster,) = stack.of_kind("RabbitmqCluster")
    name = cluster.metadata["name"]
    labels = {"app.kubernetes.io/name": name, "app.kubernetes.io/component": "rabbitmq"}
    yield pod(cluster.metadata, labels, [{}], "10.244.1.2")


def pod(metadata: Json, labels: Json, containers: list[Json], address: str) -> Json:
    named = {"namespace": metadata["namespace"], "name": metadata["name"], "uid": address, "labels": labels}
    return {"metadata": named, "spec": {"containers": containers}, "status": {"podIP": address}}


def services(stack: Recording) -> Iterator[Json]:
    """Yields the Services that have a cluster IP."""
    for number, resource in enumerate(stack.of_kind("Service"), start=2):
        if resource.spec.get("clusterIP") != "None":
            yield {"metadata": resource.metadata, "spec": {**resource.spec, "clusterIP": f"10.96.0.{number}"}}
    (cluster,) = stack.of_kind("RabbitmqCluster")
    selector = {"app.kubernetes.io/name": cluster.metadata["name"]}
    yield {
        "metadata": cluster.metadata,
        "spec": {"clusterIP": "10.96.1.2", "selector": selector, "ports": BROKER_PORTS},
    }


def enforcer_view(stack: Recording, *, before: bool) -> ClusterState:
    namespaces = [{"metadata": resource.metadata} for resource in stack.of_kind("Namespace")]
    for namespace in namespaces:
        namespace["metadata"]["labels"] |= {"kubernetes.io/metadata.name": namespace["metadata"]["name"]}
    system = {"metadata": {"name": "kube-system", "labels": {EGRESS: BEFORE_TRANSLATION} if before else {}}}
    policies = [{"metadata": resource.metadata, "spec": resource.spec} for resource in stack.of_kind("NetworkPolicy")]
    return ClusterState.from_api_objects(pods(stack), [*namespaces, system], policies, services(stack))
