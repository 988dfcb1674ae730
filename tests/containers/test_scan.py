"""The main use case: a photo is scanned from end to end."""

import uuid
from pathlib import Path

import pytest

from app.state.record import STAGES, photo_key, task_key
from lab.model.answers import VISION_SCHEMA
from tests.common.clients import ROOT, Json, ModelControl, Scans
from tests.containers.support.application import Application

STATUSES = ["queued", "processing", "completed"]
GOOD_PHOTOS = sorted((ROOT / "tests" / "data").glob("*.jpg"))


def assert_moves_forward(history: list[Json]) -> None:
    progress = [state["progress"] for state in history]
    assert progress == sorted(progress), f"progress decreased: {progress}"
    for field, order in (("step", STAGES), ("status", STATUSES)):
        positions = [order.index(state[field]) for state in history]
        assert positions == sorted(positions), f"{field} went back: {[state[field] for state in history]}"


@pytest.mark.parametrize("photo", GOOD_PHOTOS, ids=[path.stem for path in GOOD_PHOTOS])
def test_photo_gets_a_korean_answer_step_by_step(photo: Path, scans: Scans, model: ModelControl) -> None:
    accepted = scans.post(photo)
    assert accepted.status_code == 202
    task_id = accepted.json()["task_id"]
    assert accepted.headers["location"] == accepted.json()["status_url"] == f"/task/{task_id}/status"

    history = scans.history(task_id)

    assert_moves_forward(history)
    assert {state["step"] for state in history} >= {"scan", "answer", "complete"}
    middle = [state for state in history if state["step"] in ("analyze", "answer")]
    assert middle[-1]["partial_result"]["classification"], "the partial result has no classification"
    last = history[-1]
    assert (last["status"], last["step"], last["progress"]) == ("completed", "complete", 100)
    assert last["result"]["classification"]["major_category"] == "재활용폐기물"
    assert last["result"]["disposal_steps"]
    assert any("가" <= letter <= "힣" for letter in last["result"]["answer"]), "the answer is not Korean"


def test_scan_by_url_completes(scans: Scans, model: ModelControl) -> None:
    state = scans.finish(scans.submit_url("https://photos.example.com/paper-box.jpg"))
    assert state["status"] == "completed"
    assert state["result"]["classification"]["middle_category"] == "종이"


def test_state_expires_in_an_hour_and_photo_is_deleted(
    photo: Path, scans: Scans, model: ModelControl, application: Application
) -> None:
    task_id = scans.submit(photo)
    scans.finish(task_id)
    with application.redis() as store:
        assert 3500 < store.ttl(task_key(task_id)) <= 3600
        assert not store.exists(photo_key(task_id)), "an answered scan's photo must not be kept"


def test_same_idempotency_key_starts_one_scan(photo: Path, scans: Scans, model: ModelControl) -> None:
    headers = {"Idempotency-Key": str(uuid.uuid4())}
    first = scans.post(photo, **headers)
    second = scans.post(photo, **headers)
    assert second.status_code == 202
    assert first.json()["task_id"] == second.json()["task_id"]
    other = scans.http.post(
        "/classify/async", json={"image_url": "https://x.example.com/a.jpg"}, headers={"X-User-ID": "tester", **headers}
    )
    assert other.status_code == 422, "the key was not rejected for a different body"


@pytest.mark.usefixtures("clean_queues")
def test_scan_keeps_its_language_in_failures_and_rewards(
    application: Application, scans: Scans, model: ModelControl
) -> None:
    def in_english() -> Json:
        headers = {"X-User-ID": f"english-{uuid.uuid4()}", "Accept-Language": "en-GB,en;q=0.9"}
        accepted = scans.http.post(
            "/classify/async", json={"image_url": "https://example.com/can.jpg"}, headers=headers
        )
        return scans.settle(accepted.json()["task_id"])

    result = in_english()["result"]
    assert (result["language"], result["rule"]) == ("en", "재활용폐기물_금속류")
    assert result["answer"].startswith("[stand-in model] This belongs with cans")
    assert (result["reward"]["character"]["code"], result["reward"]["character"]["name"]) == ("char-metal", "Metally")
    with model.set(fault="error500", fault_schema=VISION_SCHEMA), application.quick_retries():
        assert in_english()["error"]["message"] == "No answer is available right now. Try again in a moment."
