"""Helpers for the autoscaling tests: a Deployment that KEDA scales, and the brokers' delivery counters."""

import json
import subprocess
import sys
from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime

import httpx
from prometheus_client.parser import text_string_to_metric_families

from infra.library.kubernetes.autoscaling import LAST_POD_SECONDS
from infra.library.monitoring.brokers import BROKER_METRICS_PORT
from lab.clients.shell import Shell
from tests.cluster.profiles import PROD_OPTIONS
from tests.common.clients import ROOT, Json, wait_for

SCALING_SECONDS = 180
"""The broker updates its counts every 5 s, KEDA and the autoscaler poll every 15 s, and a pod has to start."""
_COUNTS = {
    "rabbitmq_detailed_queue_messages_delivered_ack_total": "delivered",
    "rabbitmq_detailed_queue_messages_acked_total": "acknowledged",
    "rabbitmq_detailed_queue_messages_redelivered_total": "redelivered",
}


def install_autoscalers(**settings: str) -> None:
    """Installs the add-ons that these settings need, without changing the lab's stack."""
    asking = (*PROD_OPTIONS, "--no-deploy", *(f"--set={key}={value}" for key, value in settings.items()))
    subprocess.run([sys.executable, "-m", "eco2", "lab", "up", *asking], cwd=ROOT, check=True)


@dataclass(frozen=True)
class Autoscaled:
    """A Deployment whose autoscaler and component label have the same name as it does."""

    shell: Shell
    namespace: str
    name: str

    @property
    def replicas(self) -> int:
        return int(self.shell.get("deployments", self.name, namespace=self.namespace)["spec"]["replicas"])

    @property
    def pods(self) -> list[Json]:
        """Returns the pods, including terminating ones."""
        return self.shell.list_all_pods(self.namespace, self.name)

    def wait_for_pods(self, count: int) -> list[Json]:
        """Waits until there are exactly ``count`` pods, all ready."""

        def are_there() -> bool:
            return self.replicas == count == len(self.pods) == len(self.shell.ready_pods(self.namespace, self.name))

        wait_for(f"{count} pods of {self.name}", are_there, SCALING_SECONDS, every_seconds=1)
        return self.pods

    def wait_until_scale_up_has_settled(self) -> None:
        """Call this before ``scale_down_at_once`` if several pods were added.

        Kubernetes counts the one pod that it may remove from the replicas at the start of the policy's period.
        It can therefore remove all pods that were added within that period.
        """

        def is_over() -> bool:
            autoscaler = (f"hpa/keda-hpa-{self.name}", f"--namespace={self.namespace}")
            scaled_at = self.shell.kubectl("get", *autoscaler, "--output=jsonpath={.status.lastScaleTime}")
            age = datetime.now(UTC) - datetime.fromisoformat(scaled_at.strip())
            return age.total_seconds() > LAST_POD_SECONDS

        wait_for(f"the end of the policy period of {self.name}", is_over, SCALING_SECONDS, every_seconds=1)

    def scale_down_at_once(self) -> Json:
        """Removes the ScaledObject's five-minute stabilisation window, and returns the pod that is then terminated."""
        behavior = {"scaleDown": {"stabilizationWindowSeconds": 0}}
        self._patch({"advanced": {"horizontalPodAutoscalerConfig": {"behavior": behavior}}})

        def ending() -> list[Json]:
            return [pod for pod in self.pods if "deletionTimestamp" in pod["metadata"]]

        [pod] = wait_for(f"a pod of {self.name} to be told to end", ending, SCALING_SECONDS, every_seconds=0.5)
        return pod

    def scale_to_zero_at_once(self) -> None:
        """Use this only if the queue stays empty: KEDA acts on a message count that is several seconds old."""
        self._patch({"cooldownPeriod": 0})
        self.wait_for_pods(0)

    def _patch(self, spec: Json) -> None:
        patch = ("--type=merge", f"--patch={json.dumps({'spec': spec})}")
        self.shell.kubectl("patch", "scaledobject", self.name, f"--namespace={self.namespace}", *patch)

    def wait_for_end_of(self, pod: Json) -> None:
        def is_gone() -> bool:
            return all(current["metadata"]["uid"] != pod["metadata"]["uid"] for current in self.pods)

        wait_for(f"the end of {pod['metadata']['name']}", is_gone, SCALING_SECONDS, every_seconds=1)


def deliveries(brokers: Iterable[Json], vhost: str, queues: Collection[str]) -> Counter[str]:
    """Returns the numbers of delivered, redelivered and acknowledged messages for these queues."""
    counts: Counter[str] = Counter()
    for broker in brokers:
        url = f"http://{broker['status']['podIP']}:{BROKER_METRICS_PORT}/metrics/detailed"
        page = httpx.get(url, params={"family": "queue_delivery_metrics", "vhost": vhost}, timeout=30)
        for family in text_string_to_metric_families(page.raise_for_status().text):
            for sample in family.samples:
                if sample.name in _COUNTS and sample.labels["queue"] in queues:
                    counts[_COUNTS[sample.name]] += int(sample.value)
    return counts
