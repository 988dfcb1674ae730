"""During an update, the last release's services share the queues and Redis with the current ones."""

import uuid

import pytest

from app import topology
from tests.common.additions import ADDED_STEPS
from tests.common.clients import ROOT, wait_for
from tests.common.load import Load
from tests.common.releases import LAST_RELEASE
from tests.common.rewards import CAN
from tests.containers.support.application import API, REWARDS, WORKER
from tests.containers.support.local_services import run_locally

pytestmark = [
    pytest.mark.usefixtures("clean_queues"),
    pytest.mark.skipif(bool(ADDED_STEPS), reason="the workers of that release reject unknown steps"),
]


def test_old_and_new_services_share_a_load(application, scans, model):
    with (
        run_locally(application, API, LAST_RELEASE.root, "app.api"),
        run_locally(application, WORKER, LAST_RELEASE.root) as steps,
        run_locally(application, REWARDS, LAST_RELEASE.root) as rewards,
    ):
        before = application.metric(WORKER, "scan_tasks_ended_total")
        with Load(scans, per_second=10, seconds=3) as load:
            pass
        assert not load.refused
        assert {scans.settle(post.task_id)["status"] for post in load.accepted} == {"completed"}
        for task in topology.CHAIN:
            assert f"{task.name} is done" in steps.log + rewards.log
        assert application.metric(WORKER, "scan_tasks_ended_total") > before


def test_retries_pass_between_old_and_new_workers(application, scans, model):
    """Each worker gets SIGTERM during a model call that then times out, so the next worker receives its retry."""
    marker = f"marker-{uuid.uuid4().hex}"

    def model_calls():
        return sum(model.read_counters()["counters"]["markers"].get(marker, {}).values())

    with application.healthy_afterwards(), application.without(WORKER):
        scan_id = scans.post_url(CAN, user_input=marker).json()["task_id"]
        with model.set(fault="hang", fault_marker=marker):
            for attempt, root in enumerate((ROOT, LAST_RELEASE.root, ROOT), start=1):
                with run_locally(application, WORKER, root, MODEL_TIMEOUT_SECONDS="4") as worker:
                    wait_for("the model call", lambda attempt=attempt: model_calls() == attempt)
                    assert worker.stop() == 0
                    assert f"retry {attempt} of {topology.VISION.name}" in worker.log
        with run_locally(application, WORKER, LAST_RELEASE.root):
            assert scans.settle(scan_id)["status"] == "completed"
