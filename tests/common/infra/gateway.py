"""Reads the recorded gateway."""

import json
from typing import Any

from tests.common.recording import RecordedResource, Recording

ISSUER = {
    "authIssuer": "https://issuer.example",
    "authAudience": "eco2",
    "authJwksUri": "https://issuer.example/jwks.json",
}


def public_service(stack: Recording) -> RecordedResource:
    return stack.one("Service", "scan-api", "scan")


def pod(stack: Recording) -> dict[str, Any]:
    found: dict[str, Any] = stack.one("Deployment", "gateway").spec["template"]
    return found


def configuration(stack: Recording) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(stack.one("ConfigMap", "gateway").inputs["data"]["envoy.json"])
    return found


def upstreams(stack: Recording) -> dict[str, tuple[str, int]]:
    """Returns the host and port of each Envoy cluster."""
    found = {}
    for cluster in configuration(stack)["static_resources"]["clusters"]:
        address = cluster["load_assignment"]["endpoints"][0]["lb_endpoints"][0]["endpoint"]["address"]
        if "socket_address" in address:
            found[cluster["name"]] = (address["socket_address"]["address"], address["socket_address"]["port_value"])
    return found
