"""Workers of the last release that bypassed Celery's tracer share the queues with current workers."""

import re
import uuid

import pytest

from app import topology
from tests.common.additions import ADDED_STEPS
from tests.common.clients import ROOT, wait_for
from tests.common.load import Load
from tests.common.releases import RELEASES
from tests.common.rewards import CAN
from tests.containers.support.application import API, REWARDS, WORKER
from tests.containers.support.celery_shop import install_lock_file
from tests.containers.support.local_services import run_locally

pytestmark = [
    pytest.mark.usefixtures("clean_queues"),
    pytest.mark.skipif(bool(ADDED_STEPS), reason="the workers of that release reject unknown steps"),
]

[RELEASE] = (release for release in RELEASES if str(release) == "fe6e5cd")


@pytest.fixture
def old_decoder(tmp_path) -> str:
    """Installs the release's HEIC decoder, which the current version has replaced. Returns its folder."""
    [entry] = re.findall(r"(?m)^pi-heif==.*\n(?: .*\n)+", (RELEASE.root / "app" / "requirements.lock").read_text())
    lock = tmp_path / "decoder.lock"
    lock.write_text(entry)
    return str(install_lock_file(lock, tmp_path / "decoder"))


def test_old_and_new_services_share_a_load(application, scans, model, old_decoder):
    with (
        run_locally(application, API, RELEASE.root, "app.api", PYTHONPATH=old_decoder) as api,
        run_locally(application, WORKER, RELEASE.root) as steps,
        run_locally(application, REWARDS, RELEASE.root) as rewards,
    ):
        before = application.metric(WORKER, "scan_tasks_ended_total")
        with Load(scans, per_second=10, seconds=3) as load:
            pass
        assert not load.refused
        assert {scans.settle(post.task_id)["status"] for post in load.accepted} == {"completed"}
        for task in topology.CHAIN:
            assert f"{task.name} is done" in steps.log + rewards.log
        assert application.metric(WORKER, "scan_tasks_ended_total") > before
        # On Python 3.11, the shutdown of this release can hang. tests/unit/app/api/test_shutdown.py covers the fix.
        api.process.kill()


def test_retries_pass_between_old_and_new_workers(application, scans, model):
    """Each worker gets SIGTERM during a model call that then times out, so the next worker receives its retry."""
    marker = f"marker-{uuid.uuid4().hex}"

    def model_calls():
        return sum(model.read_counters()["counters"]["markers"].get(marker, {}).values())

    with application.healthy_afterwards(), application.without(WORKER):
        scan_id = scans.post_url(CAN, user_input=marker).json()["task_id"]
        with model.set(fault="hang", fault_marker=marker):
            for attempt, root in enumerate((ROOT, RELEASE.root, ROOT), start=1):
                with run_locally(application, WORKER, root, MODEL_TIMEOUT_SECONDS="4") as worker:
                    wait_for("the model call", lambda attempt=attempt: model_calls() == attempt)
                    assert worker.stop() == 0
                    assert f"retry {attempt} of {topology.VISION.name}" in worker.log
        with run_locally(application, WORKER, RELEASE.root):
            assert scans.settle(scan_id)["status"] == "completed"
