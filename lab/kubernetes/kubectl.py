"""Runs the kubectl commands that the lab needs to start its cluster."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from eco2._base.processes import run

_REQUEST_SECONDS = 30
_COMMAND_SECONDS = 90


@dataclass(frozen=True)
class Kubectl:
    """Runs kubectl as the cluster's administrator."""

    program: Path
    kubeconfig: Path

    def apply(self, manifests: str) -> None:
        """Apply the manifests server-side."""
        arguments = ["apply", "--server-side", "--force-conflicts", "--field-manager=eco2-lab", "--filename=-"]
        run([*self._command, *arguments], stdin=manifests)

    def taint_node(self, node: str, taint: Mapping[str, str]) -> None:
        """Give a node a taint, unless it has it."""
        run([*self._command, "taint", "--overwrite", "node", node, "{key}={value}:{effect}".format_map(taint)])

    def execute_in_pod(self, namespace: str, target: str, command: Sequence[str], stdin: str) -> str:
        """Run a command in a pod; returns what it printed."""
        argv = [*self._command, "exec", "--stdin", f"--namespace={namespace}", target, "--", *command]
        return run(argv, stdin=stdin, timeout_seconds=_COMMAND_SECONDS)

    def list_objects(self, *kinds: str) -> list[dict[str, Any]]:
        """Return all objects of these kinds, in all namespaces."""
        answer = run([*self._command, "get", ",".join(kinds), "--all-namespaces", "--output=json"])
        items: list[dict[str, Any]] = json.loads(answer)["items"]
        return items

    @property
    def _command(self) -> list[str]:
        return [str(self.program), f"--kubeconfig={self.kubeconfig}", f"--request-timeout={_REQUEST_SECONDS}s"]


def find_unready_components(objects: Iterable[Mapping[str, Any]], nodes: Iterable[str]) -> list[str]:
    """Return one line for each part of the cluster that is not ready.

    ``objects`` are Nodes, Deployments, Pods and APIServices. All ``nodes`` must be Ready, all Deployments complete, and
    all APIServices available.
    """
    by_kind: dict[str, list[Mapping[str, Any]]] = {"Node": [], "Deployment": [], "Pod": [], "APIService": []}
    for obj in objects:
        by_kind[obj["kind"]].append(obj)
    ready = {node["metadata"]["name"]: _condition_problem(node, "Ready") for node in by_kind["Node"]}
    reasons = {name: ready.get(name, "not registered yet") for name in nodes}
    lines = [f"node {name} is not Ready: {reason}" for name, reason in reasons.items() if reason]
    for deployment in by_kind["Deployment"]:
        wanted = deployment["spec"]["replicas"]
        status = deployment["status"]
        current = status.get("observedGeneration") == deployment["metadata"]["generation"]
        if not current or min(status.get("updatedReplicas", 0), status.get("availableReplicas", 0)) < wanted:
            namespace = deployment["metadata"]["namespace"]
            name = deployment["metadata"]["name"]
            pods = [_get_waiting_reason(pod) for pod in by_kind["Pod"] if _belongs_to_deployment(pod, namespace, name)]
            lines.append(f"{namespace}/{name} is not available: {', '.join(filter(None, pods)) or 'no pod yet'}")
    apis = {service["metadata"]["name"]: _condition_problem(service, "Available") for service in by_kind["APIService"]}
    return lines + [f"the API {name} is not available: {reason}" for name, reason in apis.items() if reason]


def _condition_problem(obj: Mapping[str, Any], kind: str) -> str:
    """Return why a condition is not true, or "" if it is."""
    for condition in obj.get("status", {}).get("conditions", []):
        if condition["type"] == kind:
            return "" if condition["status"] == "True" else str(condition.get("message", condition["status"]))
    return "no such condition yet"


def _belongs_to_deployment(pod: Mapping[str, Any], namespace: str, deployment: str) -> bool:
    return bool(pod["metadata"]["namespace"] == namespace and pod["metadata"]["name"].startswith(f"{deployment}-"))


def _get_waiting_reason(pod: Mapping[str, Any]) -> str:
    """Return the pod's reason for not being ready."""
    for container in pod["status"].get("containerStatuses", []):
        if waiting := container["state"].get("waiting"):
            return f"{waiting['reason']} {waiting.get('message', '')}".strip()
    return _condition_problem(pod, "PodScheduled") or str(pod["status"]["phase"])
