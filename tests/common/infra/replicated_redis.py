"""Reads the recorded objects of a replicated Redis."""

from typing import Any

from tests.common.recording import RecordedResource, Recording


def pod(resource: RecordedResource) -> dict[str, Any]:
    spec: dict[str, Any] = resource.spec["template"]["spec"]
    return spec


def env(resource: RecordedResource) -> dict[str, str]:
    return {variable["name"]: variable.get("value", "") for variable in pod(resource)["containers"][0].get("env", ())}


def allowed_ingress(stack: Recording, policy: str) -> set[tuple[str, int]]:
    return {
        (peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"], port["port"])
        for rule in stack.one("NetworkPolicy", policy).spec["ingress"]
        for peer in rule["from"]
        for port in rule["ports"]
    }
