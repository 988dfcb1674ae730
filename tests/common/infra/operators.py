"""Reads an operator's recorded container."""

from typing import Any

from tests.common.recording import Recording


def container(stack: Recording, operator: str) -> dict[str, Any]:
    found: dict[str, Any] = stack.one("Deployment", operator).spec["template"]["spec"]["containers"][0]
    return found


def env(stack: Recording, operator: str) -> dict[str, Any]:
    return {entry["name"]: entry.get("value") for entry in container(stack, operator)["env"]}
