"""Causes broker and Redis outages, and restores the lab afterwards."""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from app import topology
from lab.clients import health
from lab.clients.brokers import run_rabbitmqctl
from lab.clients.health import API, WORKER
from lab.clients.shell import Shell
from tests.common.clients import Broker, Json, Scans, wait_for


class Lab(health.Lab):
    """Adds the outages and changes that only tests cause."""

    broker: Broker

    def __init__(self, shell: Shell, scans: Scans, broker: Broker) -> None:
        super().__init__(shell, scans.http, broker)
        self.scans = scans

    @contextmanager
    def healthy_afterwards(self) -> Iterator[None]:
        """Restores the lab after the block, so that later tests find it healthy."""
        try:
            yield
        finally:
            self.wait_until_healthy()

    @contextmanager
    def without_workers(self) -> Iterator[None]:
        """Stops all workers during the block, so that messages stay in their queues."""
        before = len(self.shell.list_pods("scan", WORKER))
        try:
            self._scale("scan", f"deployment/{WORKER}", 0)
            # A worker that is still starting is not a consumer yet, but may take a message before it exits.
            wait_for("the workers to be gone", lambda: not self.shell.list_all_pods("scan", WORKER))
            yield
        finally:
            self._scale("scan", f"deployment/{WORKER}", before)
            self.wait_until_healthy()

    @contextmanager
    def without(self, namespace: str, deployment: str) -> Iterator[None]:
        """Scales a Deployment to zero during the block."""
        before = self.shell.get("deployments", deployment, namespace=namespace)["spec"]["replicas"]
        try:
            self._scale(namespace, f"deployment/{deployment}", 0)
            wait_for(f"{deployment} to be gone", lambda: not self.shell.list_all_pods(namespace, deployment))
            yield
        finally:
            self._scale(namespace, f"deployment/{deployment}", before)

    @contextmanager
    def env(self, *deployments: str, **values: str) -> Iterator[None]:
        """Overrides environment variables of these Deployments during the block."""
        before = {deployment: self._env(deployment) for deployment in deployments}
        try:
            self._set_env(dict.fromkeys(deployments, values))
            yield
        finally:
            self._set_env({previous: {name: had.get(name) for name in values} for previous, had in before.items()})

    def _env(self, deployment: str) -> dict[str, str]:
        pod = self.shell.get("deployments", deployment, namespace="scan")["spec"]["template"]["spec"]
        [container] = pod["containers"]
        return {variable["name"]: variable["value"] for variable in container["env"] if "value" in variable}

    def _set_env(self, wanted: Mapping[str, Mapping[str, str | None]]) -> None:
        """Sets variables for each Deployment. None removes a variable."""
        for deployment, values in wanted.items():
            words = [f"{name}-" if value is None else f"{name}={value}" for name, value in values.items()]
            self.shell.kubectl("set", "env", f"deployment/{deployment}", "--namespace=scan", *words)
        for deployment in wanted:
            self._wait_for_pods(deployment)

    @contextmanager
    def memory_alarm(self) -> Iterator[None]:
        """Raises the broker's memory alarm during the block, which blocks publishers."""
        share = run_rabbitmqctl(self.shell, "eval", "vm_memory_monitor:get_vm_memory_high_watermark().").strip()
        try:
            run_rabbitmqctl(self.shell, "set_vm_memory_high_watermark", "absolute", "1MB")
            yield
        finally:
            run_rabbitmqctl(self.shell, "set_vm_memory_high_watermark", share)

    @contextmanager
    def api_pods(self, count: int) -> Iterator[list[Json]]:
        """Runs ``count`` ready API pods during the block."""
        before = len(self.shell.list_pods("scan", API))
        try:
            self._scale_api(count)
            yield self.shell.ready_pods("scan", API)
        finally:
            self._scale_api(before)

    def _scale_api(self, replicas: int) -> None:
        self._scale("scan", f"deployment/{API}", replicas)
        self._wait_for_pods(API)

    def _scale(self, namespace: str, workload: str, replicas: int) -> None:
        self.shell.kubectl("scale", workload, f"--namespace={namespace}", f"--replicas={replicas}")

    def _wait_for_pods(self, component: str) -> None:
        """Waits until all pods are new and ready. Terminating pods must be gone, as they still serve and relay."""

        def are_there() -> bool:
            pods = self.shell.list_all_pods("scan", component)
            return component not in self.find_unready_workloads() and not any(
                "deletionTimestamp" in pod["metadata"] for pod in pods
            )

        wait_for(f"the pods of {component}", are_there, 120)

    def messages_in(self, queue: str) -> int:
        """Returns the queue's current message count. The management API's count may be several seconds old."""
        command = ("list_queues", f"--vhost={topology.VHOST}", "name", "messages", "--formatter=json")
        listed = run_rabbitmqctl(self.shell, *command)
        return {item["name"]: int(item["messages"]) for item in json.loads(listed)}[queue]

    def outbox_entries(self) -> float:
        """Returns the number of scans that wait for the broker, according to the API's metric."""
        pod = self.shell.ready_pods("scan", API)[0]
        lines = self.scans.http.get(f"http://{pod['status']['podIP']}:8000/metrics").text.splitlines()
        [value] = [line.split()[1] for line in lines if line.startswith("scan_outbox_entries ")]
        return float(value)
