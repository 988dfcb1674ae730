"""Runs the lab's tools, and reads its Kubernetes objects."""

import os
import subprocess
from base64 import b64decode
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

import httpx

from eco2._base.paths import Checkout
from lab.clients.apis import Json
from lab.clients.kubernetes import api_path, connect_api_server

ROOT = Checkout.locate_current().root


@dataclass(frozen=True)
class Shell:
    """Runs the tools of the lab with the environment that the lab wrote for them."""

    environment: dict[str, str]

    def __call__(
        self,
        *command: str,
        stdin: str | None = None,
        check: bool = True,
        timeout_seconds: float = 300,
        cwd: Path = ROOT,
    ) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            command,
            cwd=cwd,
            env={**os.environ, **self.environment},
            input=stdin,
            capture_output=True,
            text=True,
            timeout=timeout_seconds,
            check=False,
        )
        if check and done.returncode != 0:
            raise AssertionError(f"{' '.join(command)}: exit {done.returncode}\n{done.stdout}\n{done.stderr}")
        return done

    def kubectl(self, *arguments: str, stdin: str | None = None) -> str:
        """Run kubectl at a low priority, so that polling does not slow down the stack."""
        return self("nice", "--adjustment=10", "kubectl", *arguments, stdin=stdin).stdout

    @cached_property
    def _api_server(self) -> httpx.Client:
        return connect_api_server(Path(self.environment["KUBECONFIG"]))

    def get(self, kind: str, name: str = "", *, namespace: str = "", selector: str = "") -> Json:
        """Return one object or, without a name, a list with ``items`` for the namespace or the cluster."""
        answer = self._api_server.get(api_path(kind, name, namespace), params={"labelSelector": selector})
        answer.raise_for_status()
        found: Json = answer.json()
        return found

    def read_secret(self, namespace: str, name: str) -> dict[str, str]:
        data = self.get("secrets", name, namespace=namespace)["data"]
        return {key: b64decode(value).decode() for key, value in data.items()}

    def get_cluster_ip(self, namespace: str, service: str) -> str:
        return str(self.get("services", service, namespace=namespace)["spec"]["clusterIP"])

    def list_all_pods(self, namespace: str, component: str) -> list[Json]:
        """Return a component's pods, including terminating ones."""
        selector = f"app.kubernetes.io/component={component}"
        items: list[Json] = self.get("pods", namespace=namespace, selector=selector)["items"]
        return items

    def list_pods(self, namespace: str, component: str) -> list[Json]:
        """Return a component's pods, except terminating ones."""
        return [pod for pod in self.list_all_pods(namespace, component) if "deletionTimestamp" not in pod["metadata"]]

    def ready_pods(self, namespace: str, component: str) -> list[Json]:
        def is_ready(pod: Json) -> bool:
            conditions = pod["status"].get("conditions", [])
            return any(item["type"] == "Ready" and item["status"] == "True" for item in conditions)

        return [pod for pod in self.list_pods(namespace, component) if is_ready(pod)]
