"""Tests the stack's policies with the lab's enforcer, both before and after Service address translation."""

from collections.abc import Iterator
from ipaddress import IPv4Address
from typing import Any

import pytest

from lab.netpol.policies import BEFORE_TRANSLATION, EGRESS, Allowance, Cluster, Direction, allowances
from tests.unit.conftest import Made, Recording

Json = dict[str, Any]
TOLD = ("RABBITMQ", "REDIS", "POSTGRES", "CHARACTER")
"""The prefixes of the environment variables that give pods a server's host and port."""
BROKER_PORTS = [{"port": port, "targetPort": port} for port in (5672, 15672, 15692)]
"""The ports of the brokers' Service, which the cluster operator creates (internal/resource/service.go)."""


def workloads(stack: Recording) -> list[Made]:
    return [made for kind in ("Deployment", "StatefulSet", "Job") for made in stack.of_kind(kind)]


def pods(stack: Recording) -> Iterator[Json]:
    """Yields one pod for each workload, named after the workload."""
    found = [(made.metadata, made.spec["template"]["metadata"]["labels"], made) for made in workloads(stack)]
    for number, (metadata, labels, made) in enumerate(found, start=2):
        yield pod(metadata, labels, made.spec["template"]["spec"]["containers"], f"10.244.0.{number}")
    (cluster,) = stack.of_kind("RabbitmqCluster")
    name = cluster.metadata["name"]
    labels = {"app.kubernetes.io/name": name, "app.kubernetes.io/component": "rabbitmq"}
    yield pod(cluster.metadata, labels, [{}], "10.244.1.2")


def pod(metadata: Json, labels: Json, containers: list[Json], address: str) -> Json:
    named = {"namespace": metadata["namespace"], "name": metadata["name"], "uid": address, "labels": labels}
    return {"metadata": named, "spec": {"containers": containers}, "status": {"podIP": address}}


def services(stack: Recording) -> Iterator[Json]:
    """Yields the Services that have a cluster IP."""
    for number, made in enumerate(stack.of_kind("Service"), start=2):
        if made.spec.get("clusterIP") != "None":
            yield {"metadata": made.metadata, "spec": {**made.spec, "clusterIP": f"10.96.0.{number}"}}
    (cluster,) = stack.of_kind("RabbitmqCluster")
    selector = {"app.kubernetes.io/name": cluster.metadata["name"]}
    yield {
        "metadata": cluster.metadata,
        "spec": {"clusterIP": "10.96.1.2", "selector": selector, "ports": BROKER_PORTS},
    }


def judged(stack: Recording, *, before: bool) -> Cluster:
    spaces = [{"metadata": made.metadata} for made in stack.of_kind("Namespace")]
    for space in spaces:
        space["metadata"]["labels"] |= {"kubernetes.io/metadata.name": space["metadata"]["name"]}
    system = {"metadata": {"name": "kube-system", "labels": {EGRESS: BEFORE_TRANSLATION} if before else {}}}
    policies = [{"metadata": made.metadata, "spec": made.spec} for made in stack.of_kind("NetworkPolicy")]
    return Cluster.of(pods(stack), [*spaces, system], policies, services(stack))


def told(stack: Recording) -> Iterator[tuple[str, str, str, int]]:
    """Yields each client with the namespace, name and port of each Service that it is configured to use."""
    for made in workloads(stack):
        entries = made.spec["template"]["spec"]["containers"][0].get("env", ())
        env = {entry["name"]: entry.get("value", "") for entry in entries}
        for server in TOLD:
            if host := env.get(f"{server}_HOST"):
                name, namespace, _ = host.split(".")
                yield made.metadata["name"], namespace, name, int(env[f"{server}_PORT"])


def lets(allowed: list[Allowance] | None, address: IPv4Address, port: int) -> bool:
    return allowed is None or any(
        (one.peers is None or any(address in peer for peer in one.peers))
        and one.protocol in (None, "TCP")
        and (one.ports is None or one.ports[0] <= port <= one.ports[1])
        for one in allowed
    )


@pytest.mark.parametrize("before", [False, True], ids=["after", "before"])
def test_every_pod_reaches_the_services_that_it_is_told_of(before: bool, dev: Recording) -> None:
    """These Services use the same ports as their pods, so a client's policies match before and after translation."""
    cluster = judged(dev, before=before)
    by_name = {one.name: one for one in cluster.pods}
    addresses = {(one["metadata"]["namespace"], one["metadata"]["name"]): one["spec"] for one in services(dev)}
    rows = list(told(dev))
    assert {namespace for _, namespace, _, _ in rows} == {"rabbitmq", "redis", "postgres", "character"}
    for name, namespace, service, port in rows:
        client, server = by_name[name], by_name[service]
        translated = before and (namespace, service) in addresses
        called = IPv4Address(addresses[namespace, service]["clusterIP"]) if translated else server.address
        assert lets(allowances(client, Direction.EGRESS, cluster), called, port), f"{name} may not call {service}"
        assert lets(allowances(server, Direction.INGRESS, cluster), client.address, port), f"{service} refuses {name}"
