"""An operator cancels waiting scans, and the API fails those that wait for too long."""

import pytest

from app import topology
from app.state.record import task_key
from app.state.resuming import SEARCH_LOCK
from tests.common.clients import wait_for
from tests.containers.support.application import API, WORKER

pytestmark = pytest.mark.usefixtures("clean_queues")

DRY_RUN = "kubectl -n scan exec deploy/scan-api -- python -m app.cancellation --all"
CANCEL = "kubectl -n scan exec deploy/scan-api -- python -m app.cancellation --user minji --yes"


def run(application, command):
    return application.exec(API, *command.partition(" -- ")[2].split()).stdout.splitlines()


def test_cancelled_scans_make_no_model_call_and_leave_no_dead_letter(application, scans, model, broker, photo):
    def count_calls():
        return sum(model.read_counters()["counters"]["calls"].values())

    before = count_calls()
    with application.healthy_afterwards(), application.without(WORKER):
        *flood, other = [scans.submit(photo, user) for user in ("minji", "minji", "jun")]
        assert run(application, DRY_RUN)[-1].startswith("would cancel 3 scans")
        with scans.stream(flood[0]) as events:
            assert next(events).data["status"] == "queued"
            assert run(application, CANCEL)[-1] == "cancelled 2 scans"
            assert [event.data["error"]["code"] for event in events] == ["cancelled"]
    assert scans.finish(other)["status"] == "completed"
    wait_for("the dropped messages", lambda: application.metric(WORKER, "scan_tasks_ended_total", "dropped") >= 2)
    assert count_calls() - before == 2
    assert not broker.messages(topology.dead_letter_queue(topology.VISION.queue))


@pytest.mark.long
def test_overdue_scan_ends_its_stream_without_a_broker(application, scans, photo):
    with application.healthy_afterwards(), application.without("rabbitmq"), application.redis() as store:
        task_id = scans.submit(photo)
        with scans.stream(task_id) as events:
            store.hincrby(task_key(task_id), "updated_at", -3_600_000)
            store.delete(SEARCH_LOCK)
            *_, last = events
    assert last.data["error"]["code"] == "waited_too_long"
