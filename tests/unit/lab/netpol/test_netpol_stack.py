"""Tests the stack's policies with the lab's enforcer, both before and after Service address translation."""

from collections.abc import Iterator
from ipaddress import IPv4Address

import pytest

from lab.netpol.policies import Allowance, Direction, compute_allowed_traffic
from tests.common.lab.netpol_stack import enforcer_view, services, workloads
from tests.common.recording import Recording

SERVERS = ("RABBITMQ", "REDIS", "POSTGRES", "CHARACTER")
"""The prefixes of the environment variables that give pods a server's host and port."""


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
