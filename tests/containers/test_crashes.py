"""A worker that dies at any point of a scan, or cannot publish, only delays it; results are stored once."""

import time
from collections.abc import Iterable, Iterator
from uuid import uuid4

import pytest
import redis

from app import topology
from app.messaging.confirms import CONFIRM_SECONDS
from app.state.record import WORKER_STEPS, Step, step_key, task_key
from app.steps.chain import ANSWER_FORM, CLASSIFICATION_FORM
from tests.common.clients import Broker, Event, ModelControl, Scans, wait_for
from tests.common.processes import frozen
from tests.containers.support.application import WORKER, Application
from tests.containers.support.fault_hooks import Action, Point
from tests.containers.support.faults import CAN, Faults, fault_url

STEP_POINTS = (Point.BEGUN, Point.ANSWERED, Point.STORED, Point.PUBLISHED)
TIMEOUT_SECONDS = 90


@pytest.fixture(scope="module")
def state(application: Application) -> Iterator[redis.Redis]:
    with application.redis() as client:
        yield client


@pytest.fixture(scope="module")
def faults(scans: Scans, state: redis.Redis) -> Faults:
    return Faults(scans, state)


def follow(scans: Scans, task_id: str) -> list[Event]:
    """Returns all events until the scan ends, reconnecting as needed."""
    events: list[Event] = []
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        last = {"Last-Event-ID": str(events[-1].version)} if events else {}
        events += scans.events(task_id, **last)
        if events and events[-1].data["status"] in ("completed", "failed"):
            return events
    raise AssertionError(f"{task_id} did not finish; last event: {events[-1:]}")


def assert_completed_cleanly(scans: Scans, state: redis.Redis, task_ids: Iterable[str]) -> None:
    """Asserts that each scan completed, its stream never went backwards, and each step stored one output."""
    for task_id in task_ids:
        events = follow(scans, task_id)
        assert events[-1].data["status"] == "completed"
        progress = [event.data["progress"] for event in events]
        versions = [event.version for event in events]
        assert progress == sorted(progress), "progress decreased"
        assert versions == sorted(set(versions))
        scans.settle(task_id, TIMEOUT_SECONDS)
        after = int(state.hget(task_key(task_id), "version")) - events[-1].version
        assert after in (0, 1), "the scan was updated more than once after its final event"
        for step in WORKER_STEPS:
            assert state.hexists(step_key(task_id, step), "output")


def calls_for(marker: str, model: ModelControl) -> dict[str, int]:
    """Counts the model calls that contain ``marker``, by requested schema."""
    found: dict[str, int] = model.read_counters()["counters"]["markers"].get(marker, {})
    return found


def submit_and_wait_for_call(form: str, marker: str, scans: Scans, model: ModelControl) -> str:
    """Submits a scan with ``marker`` in its text, and waits for its model call for ``form``, which never returns."""
    with model.set(fault="hang", fault_calls=1, fault_marker=marker, fault_schema=form):
        accepted = scans.post_url(CAN, user_input=marker)
        wait_for("the model call", lambda: form in calls_for(marker, model))
    return str(accepted.json()["task_id"])


def test_worker_crash_at_any_point_only_delays_scan(
    scans: Scans, model: ModelControl, application: Application, state: redis.Redis, faults: Faults
) -> None:
    """One kill covers all cases: a scan is paused at each point of each step, and two wait for the model."""
    called = {form: f"marker-{uuid4().hex}" for form in (CLASSIFICATION_FORM, ANSWER_FORM)}
    with application.healthy_afterwards():
        tasks = faults.pause_at(*(f"{step}.{point}" for step in WORKER_STEPS for point in STEP_POINTS))
        tasks += [submit_and_wait_for_call(form, marker, scans, model) for form, marker in called.items()]
        application.kill(WORKER)
        assert_completed_cleanly(scans, state, tasks)
    for form, marker in called.items():
        assert calls_for(marker, model) == {CLASSIFICATION_FORM: 1, ANSWER_FORM: 1} | {form: 2}


def stop_before_publishing(faults: Faults, model: ModelControl) -> list[str]:
    """Pauses scans between a failure and its retry, and between a result and the next step's message."""
    with model.set(fault="error500", fault_calls=1):
        failed = faults.pause_at(f"{Step.VISION}.{Point.RELEASED}")
    return [*failed, *faults.pause_at(f"{Step.VISION}.{Point.STORED}")]


def raise_disk_alarm(application: Application, seconds: float) -> None:
    """Raises the broker's disk alarm for ``seconds``, which blocks publishers.

    The broker clears the alarm itself, because a second rabbitmqctl call would take seconds.
    """
    monitor = "rabbit_disk_monitor"
    milliseconds = int(seconds * 1000)
    application.rabbitmqctl(
        "eval",
        f"Limit = {monitor}:get_disk_free_limit(), "
        f'{monitor}:set_disk_free_limit("100000GB"), '
        f"{{ok, _}} = timer:apply_after({milliseconds}, {monitor}, set_disk_free_limit, [Limit]).",
    )


def test_disk_alarm_before_publish_loses_no_scan(
    scans: Scans, model: ModelControl, application: Application, state: redis.Redis, faults: Faults, broker: Broker
) -> None:
    task_ids = stop_before_publishing(faults, model)
    raise_disk_alarm(application, CONFIRM_SECONDS + 2)
    faults.resume(task_ids)

    def is_over() -> bool:
        steps = {scans.status(task_id)["step"] for task_id in task_ids}
        is_on = broker.http.get("/api/health/checks/local-alarms").status_code == 503
        assert steps == {Step.VISION} or not is_on, "a scan advanced although the alarm blocks publishing"
        return not is_on

    assert not is_over()
    wait_for("the alarm's end", is_over)
    assert_completed_cleanly(scans, state, task_ids)


def test_connection_loss_before_publish_loses_no_scan(
    scans: Scans, model: ModelControl, application: Application, state: redis.Redis, faults: Faults
) -> None:
    task_ids = stop_before_publishing(faults, model)
    application.cut_off(WORKER)
    faults.resume(task_ids)
    assert_completed_cleanly(scans, state, task_ids)


def test_concurrent_redelivery_gives_one_result(
    scans: Scans, model: ModelControl, application: Application, state: redis.Redis, faults: Faults
) -> None:
    point = f"{Step.VISION}.{Point.ANSWERED}"
    [task_id] = faults.pause_at(point)
    application.cut_off(WORKER)

    def is_there_twice() -> bool:
        return any(task_id[:8] in line and "another copy" in line for line in application.logs(WORKER).splitlines())

    wait_for("a second copy", is_there_twice)
    faults.resume([task_id])
    assert_completed_cleanly(scans, state, [task_id])
    assert faults.times_seen(task_id, point) == 1, "the model was not called exactly once"


def test_poison_scan_fails_without_affecting_others(
    scans: Scans, model: ModelControl, application: Application, state: redis.Redis, faults: Faults, broker: Broker
) -> None:
    """Each scan's count of lost workers starts near the limit, because a worker takes seconds to restart."""
    deaths = 2
    begun = f"{Step.VISION}.{Point.BEGUN}"
    with application.healthy_afterwards(), application.quick_retries(0.25), model.set(vision_seconds=0.2):
        with frozen(application.processes(WORKER)):
            innocents = [scans.submit_url(CAN) for _ in range(4)]
            killer = scans.submit_url(fault_url(begun, Action.KILL, times=100))
            innocents += [scans.submit_url(CAN) for _ in range(4)]
            for task_id in (killer, *innocents):
                state.hset(step_key(task_id, Step.VISION), "losses", topology.WORK_DELIVERY_LIMIT - deaths)
        end = scans.finish(killer, TIMEOUT_SECONDS)
        ends = [scans.finish(innocent, TIMEOUT_SECONDS) for innocent in innocents]
    assert end["status"] == "failed"
    assert end["error"]["code"] == "workers_lost"
    assert faults.times_seen(killer, begun) == deaths
    assert [state["status"] for state in ends] == ["completed"] * len(innocents), (
        "the poison scan made other scans fail"
    )
    dead = wait_for("the dead letter", lambda: broker.messages(topology.dead_letter_queue(topology.VISION.queue)))
    assert killer in [item["properties"]["headers"]["root_id"] for item in dead]
