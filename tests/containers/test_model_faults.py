"""Tests the worst behaviour of model providers.

Transient errors are retried after the retry ladder's delays without occupying a worker, and finally fail the scan. A
scan waits if the provider tells it to, and all scans wait while the model is misconfigured.
"""

import time
from collections.abc import Iterator
from uuid import uuid4

import pytest

from app import topology
from app.state.steps import MAX_INTERRUPTIONS
from lab.model.answers import VISION_SCHEMA
from tests.common.clients import Broker, Json, ModelControl, Scans, wait_for
from tests.common.pages import is_korean
from tests.common.rewards import CAN
from tests.containers.support.application import WORKER, Application

pytestmark = pytest.mark.usefixtures("clean_queues")

TRIES = 1 + len(topology.SCAN_LADDER)
DELAYS_SECONDS = [retry_queue.delay.total_seconds() for retry_queue in topology.SCAN_LADDER]
FAULTS = ("error500", "download_timeout", "hang", "nonsense", "huge")
DEAD_VISION = topology.dead_letter_queue(topology.VISION.queue)
SLOTS = 4


@pytest.fixture(scope="module")
def short_model_timeout(application: Application) -> Iterator[None]:
    """Gives the worker a one-second model timeout instead of a minute, and few slots, so that occupied slots show."""
    with application.env(WORKER, MODEL_TIMEOUT_SECONDS="1", WORKER_CONCURRENCY=str(SLOTS)):
        yield


def submit(scans: Scans, name: str) -> tuple[str, str]:
    """Submits a scan, and returns it with the marker that identifies its first step to the model stand-in."""
    marker = f"marker-{name}-{uuid4().hex}"
    return scans.submit_url(f"{CAN}?{marker}"), marker


def calls(model: ModelControl, marker: str) -> int:
    """Counts the model calls of a scan's first step."""
    return int(model.read_counters()["counters"]["markers"].get(marker, {}).get("waste_classification", 0))


def dead_letter_headers(broker: Broker, task_id: str) -> Json:
    """Waits for the headers of the scan's dead letter, which arrives some time after the scan fails."""

    def found() -> list[Json]:
        dead = [item["properties"]["headers"] for item in broker.messages(DEAD_VISION)]
        return [headers for headers in dead if headers["root_id"] == task_id]

    [headers] = wait_for("the dead letter", found)
    return dict(headers)


def test_transient_model_fault_is_retried_with_backoff(scans: Scans, model: ModelControl) -> None:
    with model.set(vision_seconds=0.1, fault="error500", fault_calls=2, fault_marker="marker-once"):
        start = time.monotonic()
        task_id, marker = submit(scans, "once")
        assert scans.finish(task_id)["status"] == "completed"
        assert time.monotonic() - start >= sum(DELAYS_SECONDS[:2]), "the retries ran before their delays had passed"
    assert calls(model, marker) == 3


@pytest.mark.long
def test_rate_limited_scan_reports_waiting_and_completes(
    scans: Scans, model: ModelControl, application: Application
) -> None:
    busy = {"fault": "error429", "retry_after_seconds": 60}
    with application.quick_retries(0.5), model.set(vision_seconds=0.1, answer_seconds=0.1, **busy):
        task_id, marker = submit(scans, "busy")
        wait_for("more calls than a scan has tries", lambda: calls(model, marker) > TRIES)
        waiting = scans.status(task_id)["waiting"]
        with scans.stream(task_id) as events:
            present = next(events)
            model.call_control_api(fault=None)
            *_, last = events
    assert is_korean(waiting["message"])
    assert (present.data["status"], present.data["waiting"]) == ("processing", waiting)
    assert (last.data["status"], last.data["waiting"]) == ("completed", None)


@pytest.mark.long
def test_waiting_scan_fails_at_deadline(scans: Scans, model: ModelControl, application: Application) -> None:
    with application.env(WORKER, STATE_TTL_SECONDS="9"), model.set(fault="error429", retry_after_seconds=1):
        task_id, marker = submit(scans, "late")
        end = scans.finish(task_id)
    assert (end["status"], end["error"]["code"], end["waiting"]) == ("failed", "model_unavailable", None)
    assert calls(model, marker) > 1


@pytest.mark.long
@pytest.mark.parametrize(
    ("fault", "cause"),
    [("error401", "key"), ("error403", "permission"), ("error404", "address"), ("quota", "quota")],
)
def test_model_misconfiguration_delays_scans_and_alerts_once(
    fault: str, cause: str, scans: Scans, model: ModelControl, application: Application
) -> None:
    def count_logged() -> int:
        return application.logs(WORKER).count("cannot be used, and its scans wait")

    def alarm() -> float:
        return application.metric(WORKER, "scan_model_misconfigured", f'"{cause}"')

    before = count_logged()
    with application.quick_retries(0.5), model.set(vision_seconds=0.1, answer_seconds=0.1, fault=fault):
        submitted = [submit(scans, fault) for _ in range(5)]
        for _, marker in submitted:
            wait_for("more calls than a scan has tries", lambda marker=marker: calls(model, marker) > TRIES)
        assert (count_logged() - before, alarm()) == (1, 1)
        model.call_control_api(fault=None)
        assert {scans.finish(task_id)["status"] for task_id, _ in submitted} == {"completed"}
    assert alarm() == 0


@pytest.mark.parametrize(
    ("fault", "status", "code", "paid"),
    [
        ("unknown_fields", "completed", None, 1),
        ("length", "completed", None, 2),
        ("content_filter", "failed", "model_rejected", 1),
    ],
)
def test_unusual_model_response_causes_no_extra_calls(
    fault: str, status: str, code: str | None, paid: int, scans: Scans, model: ModelControl
) -> None:
    with model.set(vision_seconds=0.1, answer_seconds=0.1, fault=fault):
        task_id, marker = submit(scans, fault)
        end = scans.finish(task_id)
    assert (end["status"], (end["error"] or {}).get("code")) == (status, code)
    assert calls(model, marker) == paid


def test_dropped_responses_fail_scan_as_interrupted(
    scans: Scans, model: ModelControl, application: Application
) -> None:
    with application.quick_retries(), model.set(vision_seconds=0.1, fault="close_mid_body", fault_marker="marker-cut"):
        task_id, marker = submit(scans, "cut")
        end = scans.finish(task_id)
    assert (end["error"]["code"], calls(model, marker)) == ("model_interrupted", MAX_INTERRUPTIONS)


@pytest.mark.usefixtures("short_model_timeout")
@pytest.mark.parametrize("fault", FAULTS)
def test_persistent_model_fault_fails_scan_after_retries(
    fault: str, scans: Scans, model: ModelControl, broker: Broker, application: Application
) -> None:
    with application.quick_retries(), model.set(vision_seconds=0.1, fault=fault, fault_schema=VISION_SCHEMA):
        task_id, marker = submit(scans, fault)
        end = scans.finish(task_id)

    assert end["status"] == "failed"
    assert end["error"]["code"] == "model_unavailable"
    assert calls(model, marker) == TRIES
    dead = dead_letter_headers(broker, task_id)
    assert dead["retries"] == len(topology.SCAN_LADDER)
    # Each retry is a new message, so the broker's x-death history starts with the last one.
    assert [(death["queue"], death["reason"]) for death in dead["x-death"]] == [
        (topology.VISION.queue, "rejected"),
        (topology.SCAN_LADDER[-1].name, "expired"),
    ], "x-death does not record the last retry and the rejection"


@pytest.mark.long
@pytest.mark.usefixtures("short_model_timeout")
def test_pending_retries_do_not_block_other_scans(scans: Scans, model: ModelControl) -> None:
    count = 10 * SLOTS
    rate_limit = {"fault": "error429", "retry_after_seconds": DELAYS_SECONDS[-1]}
    fault = {**rate_limit, "fault_marker": "marker-wait", "fault_calls": count}
    with model.set(vision_seconds=0.1, answer_seconds=0.1, **fault):
        start = time.monotonic()
        waiting = [submit(scans, "wait")[0] for _ in range(count)]
        others = [scans.submit_url(CAN) for _ in range(10)]
        all_slots_held_seconds = count / SLOTS * DELAYS_SECONDS[-1]  # if each wait occupied a slot
        ends = [scans.finish(task_id, timeout_seconds=0.75 * all_slots_held_seconds) for task_id in others]
        assert {end["status"] for end in ends} == {"completed"}
        assert {scans.finish(task_id)["status"] for task_id in waiting} == {"completed"}
        assert time.monotonic() - start >= DELAYS_SECONDS[-1], "the retry ran before its delay had passed"
