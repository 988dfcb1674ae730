"""Eco² with real autoscalers: the API scales on CPU (metrics-server), and the workers on queue length (KEDA)."""

import json
import time
from collections import Counter
from collections.abc import Iterator

import pytest
from prometheus_client.parser import text_string_to_metric_families

from app import topology
from lab.clients.health import API, WORKER
from lab.clients.rewards import RewardRows
from lab.clients.shell import Shell
from lab.model.answers import VISION_SCHEMA
from tests.cluster.clients import Stack, metrics
from tests.cluster.scaling import SCALING_SECONDS, Autoscaled, deliveries, install_autoscalers
from tests.common.clients import Json, ModelControl, Scans, wait_for
from tests.common.rewards import CAN, submit

pytestmark = [pytest.mark.long, pytest.mark.high_availability, pytest.mark.usefixtures("autoscalers")]

LEAST = 2
MOST = 3
SLOTS = 4
CPU_PERCENT = 30
SETTINGS = {
    "apiScaling": "hpa",
    "apiReplicas": LEAST,
    "apiMaxReplicas": MOST,
    "apiCpuTarget": CPU_PERCENT,
    "workerScaling": "keda",
    "workerReplicas": LEAST,
    "workerMaxReplicas": MOST,
    "workerConcurrency": SLOTS,
    "workerMessagesPerPod": SLOTS,
    "workerCpuRequest": "100m",
}
BACKLOG, BACKLOG_SECONDS = 80, 15
"""The minimum number of workers would need 2.5 minutes for this backlog."""
LAST_SCANS, LAST_SECONDS = 6, 50
"""Few enough scans for the minimum number of workers, and long enough for the autoscaler to notice."""


@pytest.fixture(scope="module")
def autoscalers(shell: Shell, stack: Stack, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    def deploy(wanted: Stack) -> None:
        wanted.update()
        shell.kubectl("rollout", "status", "deployment", API, WORKER, "--namespace=scan")

    settings = {key: str(value) for key, value in SETTINGS.items()}
    install_autoscalers(**settings)
    file = tmp_path_factory.mktemp("scaling") / stack.config_file.name
    try:
        deploy(stack.with_settings(file, **settings))
        yield
    finally:
        deploy(stack)
    assert [Autoscaled(shell, "scan", name).replicas for name in (API, WORKER)] == [LEAST, LEAST]


def cpu_percent(shell: Shell) -> int | None:
    """Returns the CPU utilisation that the API's autoscaler last observed."""
    status = json.loads(shell.kubectl("get", "hpa", API, "--namespace=scan", "--output=json"))["status"]
    measured = [metric["resource"] for metric in status.get("currentMetrics") or () if "resource" in metric]
    return int(measured[0]["current"]["averageUtilization"]) if measured else None


def test_api_scales_up_on_cpu_load(shell: Shell, scans: Scans) -> None:
    api = Autoscaled(shell, "scan", API)

    def is_idle() -> bool:
        percent = cpu_percent(shell)
        return percent is not None and percent < CPU_PERCENT

    wait_for("a figure below the target", is_idle, SCALING_SECONDS, every_seconds=5)
    api.wait_for_pods(LEAST)
    task = scans.submit_url(CAN)

    def has_grown_under_load() -> bool:
        end = time.monotonic() + 2
        while time.monotonic() < end:
            scans.status(task)
        return api.replicas == MOST

    wait_for("the autoscaler to ask for a pod", has_grown_under_load, SCALING_SECONDS, every_seconds=0)
    wait_for("a figure above the target", lambda: (cpu_percent(shell) or 0) > CPU_PERCENT, 10, every_seconds=1)
    api.wait_for_pods(MOST)


def running_tasks(pod: Json) -> int:
    families = text_string_to_metric_families(metrics(pod))
    return int(
        sum(sample.value for family in families if family.name == "scan_tasks_in_flight" for sample in family.samples)
    )


def test_workers_scale_with_backlog_without_interrupting_scans(
    shell: Shell, scans: Scans, model: ModelControl, rows: RewardRows
) -> None:
    def counts() -> Counter[str]:
        queues = [task.queue for task in topology.SCAN_TASKS]
        looks = model.read_counters()["counters"]["calls"].get(VISION_SCHEMA, 0)
        return deliveries(shell.list_pods("rabbitmq", "rabbitmq"), topology.VHOST, queues) + Counter(looks=looks)

    def assert_completed(tasks: list[str]) -> None:
        assert {scans.finish(task, 120)["status"] for task in tasks} == {"completed"}

    workers = Autoscaled(shell, "scan", WORKER)
    workers.wait_for_pods(LEAST)
    before = counts()

    with model.set(vision_seconds=BACKLOG_SECONDS):
        backlog = submit(scans, rows, BACKLOG)
        pods = workers.wait_for_pods(MOST)
        wait_for("every worker to take a part", lambda: all(map(running_tasks, pods)), every_seconds=1)
    assert_completed(backlog)

    with model.set(vision_seconds=LAST_SECONDS):
        last = submit(scans, rows, LAST_SCANS, first=BACKLOG)
        wait_for("every worker to hold a scan", lambda: all(map(running_tasks, pods)), every_seconds=1)
        ending = workers.scale_down_at_once()
        assert running_tasks(ending), "the worker's scans finished before the scale-down began"
    workers.wait_for_end_of(ending)
    assert_completed(last)

    total = BACKLOG + LAST_SCANS
    steps = total * len(topology.SCAN_TASKS)
    wait_for("the last acknowledgements", lambda: (counts() - before)["acknowledged"] >= steps, every_seconds=1)
    assert counts() - before == Counter(delivered=steps, acknowledged=steps, redelivered=0, looks=total)
    assert workers.replicas == LEAST
