"""Reads the recorded NetworkPolicies."""

from collections.abc import Iterator
from typing import Any

from infra.library.kubernetes.flows import Flow
from infra.services.flows import flows
from tests.common.infra.settings import load
from tests.common.recording import Recording

Policy = dict[str, Any]


def flow_table(**overlay: object) -> tuple[Flow, ...]:
    """Returns the flows of the dev stack, with ``overlay`` overriding its file."""
    return flows(load(**overlay), backup_url="")


def policies(stack: Recording, namespace: str) -> dict[str, Policy]:
    found = [resource for resource in stack.of_kind("NetworkPolicy") if resource.metadata["namespace"] == namespace]
    return {resource.metadata["name"]: resource.spec for resource in found}


def peers_and_ports(spec: Policy, side: str) -> Iterator[tuple[dict[str, Any], tuple[int, ...]]]:
    for rule in spec.get(side.lower(), ()):
        for peer in rule["from" if side == "Ingress" else "to"]:
            yield peer, tuple(port["port"] for port in rule["ports"])
