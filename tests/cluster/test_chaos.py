"""Short `make chaos` faults under load: no accepted scan is lost or duplicated, and recovery is automatic."""

import pytest

from lab.chaos.faults import FAULTS, SHORT, WITH_REPLICAS
from lab.chaos.measuring import run_fault, wait_for_final_results
from lab.chaos.result import format_refusals
from tests.cluster.outages import Lab
from tests.common.clients import ModelControl

pytestmark = [pytest.mark.prod, pytest.mark.long]

PER_SECOND = 2
TESTED_ELSEWHERE = {
    "worker-pod-kill": "test_crashes.py and test_killed_pods.py",
    "api-pod-kill": "test_crashes.py and test_killed_pods.py",
    "redis-kill": "test_redis.py and test_killed_pods.py",
    "disk-alarm": "test_crashes.py and test_monitoring.py",
    "brokers-all-killed": "test_outages.py and test_killed_pods.py",
    "broker-leader-kill": "data-node-death, which takes the leader's node with it",
}
"""In prod, only `make chaos` runs these faults. The values say which other tests cover them."""
WITHOUT_ANSWERS_SECONDS = 30
"""The longest allowed gap between completed scans, and between accepted POSTs while the API is replaced."""
DETECTION_SECONDS = 20
"""RabbitMQ's net_ticktime: the time it takes to detect that a leader is partitioned."""


@pytest.mark.parametrize("name", [name for name in FAULTS if name not in {*TESTED_ELSEWHERE, *WITH_REPLICAS}])
def test_chaos_fault_recovers_without_loss_or_duplicates(name: str, lab: Lab, model_client: ModelControl) -> None:
    trial = run_fault(name, lab, model_client, SHORT, PER_SECOND, lab.shell.environment["API_URL"])
    assert not trial.failure, f"{trial.result()}"
    [result] = wait_for_final_results(trial)
    bad = [scan for scan in trial.scans if scan.task_id and scan.state != "completed"]
    assert not result.has_data_errors, f"{result}: {bad[:5]}"
    if name == "rolling-update-apps":  # the API itself is restarted
        assert result.post_gap_s <= WITHOUT_ANSWERS_SECONDS, f"{result}"
    else:
        assert result.accepted == result.attempted, format_refusals(result)
    unnoticed = DETECTION_SECONDS if name == "network-cut" else 0
    assert result.completion_gap_s <= unnoticed + WITHOUT_ANSWERS_SECONDS, f"{result}"
