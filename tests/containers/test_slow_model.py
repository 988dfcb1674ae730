"""A slow or restarting model server makes scans wait, and fails none."""

from pathlib import Path

from eco2._cli.containers import variables
from tests.common import manual
from tests.common.clients import ModelControl, Scans, wait_for
from tests.common.rewards import CAN
from tests.containers.support.application import WORKER, Application

SCANS = 20


def test_twenty_scans_complete_against_one_slot_with_the_manuals_settings(
    application: Application, scans: Scans, model: ModelControl, tmp_path: Path
) -> None:
    (tmp_path / variables.NAME).write_text(manual.local_model_settings())
    settings = variables.read_variables(tmp_path / variables.NAME)
    del settings["MODEL_BASE_URL"]
    model.http.delete("/control").raise_for_status()  # The counters include the calls of earlier tests.
    with application.env(WORKER, **settings), model.set(has_one_slot=True, vision_seconds=0.1, answer_seconds=0.1):
        submitted = [scans.submit_url(CAN) for _ in range(SCANS)]
        assert [scans.finish(task_id)["status"] for task_id in submitted] == ["completed"] * SCANS
        counters = model.read_counters()["counters"]
        assert application.metric(WORKER, "scan_model_tokens_total", 'kind="prompt"') > 0
    assert counters["most_in_flight"] == 1, "calls queued in the server, where a slower one would let them time out"
    assert sum(counters["calls"].values()) == 2 * SCANS


def test_scan_waits_for_a_restarting_model_server(application: Application, scans: Scans) -> None:
    with application.quick_retries(0.5):
        with application.without("model"):
            task_id = scans.post_url(CAN, language="en").json()["task_id"]
            waiting = wait_for("the scan to wait", lambda: scans.status(task_id)["waiting"])
        assert "cannot be reached" in waiting["message"]
        assert scans.finish(task_id)["status"] == "completed"
