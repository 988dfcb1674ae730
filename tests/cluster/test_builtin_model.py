"""A running stack is switched to the built-in model, and back to the stand-in."""

import pytest

from lab.clients.shell import Shell
from tests.cluster.lab_settings import run_lab
from tests.cluster.monitoring import Prometheus
from tests.cluster.outages import Lab
from tests.cluster.reachability import running_pods
from tests.common.clients import ROOT, Json, Scans, wait_for
from tests.common.collector import SETTINGS as TRACING

pytestmark = pytest.mark.long

DOCUMENTED_COMMAND = "eco2 lab up --set model=builtin"
MODEL = "builtin-model"
WORKER = "scan-worker"
STAND_IN = "[모의 모델]"
RECOGNISED = f'builtin_model_photos_total{{job="{MODEL}", outcome="recognised"}} > 0'


def switch(lab: Lab, command: str) -> None:
    def old_workers_have_ended() -> bool:
        return all("deletionTimestamp" not in pod["metadata"] for pod in lab.shell.list_all_pods("scan", WORKER))

    run_lab(*command.split()[2:], *(f"--set={key}={value}" for key, value in TRACING.items()))
    wait_for("the end of the old workers", old_workers_have_ended, 120)
    lab.wait_until_healthy()


def result_for_a_can(scans: Scans) -> Json:
    state = scans.finish(scans.submit(ROOT / "tests" / "data" / "can.jpg"), 120)
    assert state["status"] == "completed", state
    return dict(state["result"])


def clients_of_the_model(shell: Shell) -> set[str]:
    pods = running_pods(shell.get("pods")["items"])
    [server] = [pod for pod in pods if pod.kind == f"scan/{MODEL}"]
    return {pod.kind for pod in pods if pod is not server and any(pod.reaches([(server.address, 8000)]))}


def test_builtin_model_serves_only_workers_and_exports_metrics(
    shell: Shell, lab: Lab, scans: Scans, prometheus: Prometheus
) -> None:
    try:
        switch(lab, DOCUMENTED_COMMAND)
        result = result_for_a_can(scans)
        assert result["classification"]["middle_category"] == "금속류"
        assert STAND_IN not in result["answer"]
        assert "model" not in {secret["metadata"]["name"] for secret in shell.get("secrets", namespace="scan")["items"]}
        assert clients_of_the_model(shell) == {f"scan/{WORKER}"}
        wait_for("Prometheus to count the photo", lambda: prometheus.values(RECOGNISED), 300, every_seconds=2)
    finally:
        switch(lab, "eco2 lab up")
    assert STAND_IN in result_for_a_can(scans)["answer"]
    assert not shell.list_pods("scan", MODEL)
