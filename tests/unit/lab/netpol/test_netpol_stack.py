"""Tests the stack's policies with the lab's enforcer, both before and after Service address translation."""

from collections.abc import Iterator
from ipaddress import IPv4Address
from typing import Any

import pytest

from lab.netpol.policies import BEFORE_TRANSLATION, EGRESS, Allowance, ClusterState, Direction, compute_allowed_traffic
from tests.unit.conftest import RecordedResource, Recording

Json = dict[str, Any]
SERVERS = ("RABBITMQ", "REDIS", "POSTGRES", "CHARACTER")
"""The prefixes of the environment variables that give pods a server's host and port."""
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


def configured_services(stack: Recording) -> Iterator[tuple[str, str, str, int]]:
    """Yields each client with the namespace, name and port of each Service that it is configured to use."""
    for resource in workloads(stack):
        entries = resource.spec["template"]["spec"]["containers"][0].get("env", ())
        env = {entry["name"]: entry.get("value", "") for entry in entries}
        for server in SERVERS:
            if host := env.get(f"{server}_HOST"):
                name, namespace, _ = host.split(".")
                yield resource.metadata["name"], namespace, name, int(env[f"{server}_PORT"])


def allows(allowed: list[Allowance] | None, address: IPv4Address, port: int) -> bool:
    return allowed is None or any(
        (allowance.peers is None or any(address in peer for peer in allowance.peers))
        and allowance.protocol in (None, "TCP")
        and (allowance.ports is None or allowance.ports[0] <= port <= allowance.ports[1])
        for allowance in allowed
    )


@pytest.mark.parametrize("before", [False, True], ids=["after", "before"])
def test_every_pod_reaches_its_configured_services(before: bool, dev: Recording) -> None:
    """These Services use the same ports as their pods, so a client's policies match before and after translation."""
    cluster = enforcer_view(dev, before=before)
    by_name = {pod.name: pod for pod in cluster.pods}
    addresses = {
        (service["metadata"]["namespace"], service["metadata"]["name"]): service["spec"] for service in services(dev)
    }
    rows = list(configured_services(dev))
    assert {namespace for _, namespace, _, _ in rows} == {"rabbitmq", "redis", "postgres", "character"}
    for name, namespace, service, port in rows:
        client = by_name[name]
        server = by_name[service]
        translated = before and (namespace, service) in addresses
        called = IPv4Address(addresses[namespace, service]["clusterIP"]) if translated else server.address
        assert allows(compute_allowed_traffic(client, Direction.EGRESS, cluster), called, port), (
            f"{name} may not call {service}"
        )
        assert allows(compute_allowed_traffic(server, Direction.INGRESS, cluster), client.address, port), (
            f"{service} refuses {name}"
        )
