"""Tests which scans are resumed or failed. The container tests cover the Redis scripts."""

from itertools import chain, repeat
from unittest.mock import MagicMock, Mock, create_autospec

import pytest
from prometheus_client import REGISTRY
from redis import RedisError

from app import topology
from app.api import resumer as resumer_module
from app.api.resumer import Resumer, select_missing
from app.state.ending import EndingStore, UnfinishedScan
from app.state.resuming import QueuedScan, ResumeResult, ResumingStore
from tests.common.clients import wait_for

VISION = [QueuedScan(since_ms=number, position=1, task_id=f"vision-{number}") for number in range(4)]
REWARD = [QueuedScan(since_ms=2, position=len(topology.CHAIN), task_id="reward")]


@pytest.mark.parametrize(
    ("ready", "consumers", "missing"),
    [
        pytest.param(4, 1, [], id="backlog"),
        pytest.param(4, 0, [], id="backlog without workers"),
        pytest.param(9, 1, [], id="messages of ended scans"),
        pytest.param(0, 1, VISION, id="purged"),
        pytest.param(1, 0, VISION[:3], id="purged before the newest scan"),
        pytest.param(0, 0, [], id="the leader may not have answered"),
    ],
)
def test_oldest_scans_beyond_the_queue_length_are_missing(ready, consumers, missing):
    assert select_missing(VISION, lambda _: (ready, consumers)) == set(missing)


def test_backlog_in_one_queue_does_not_hide_a_loss_in_another():
    counts = {topology.VISION.queue: (100, 1), topology.REWARD_TASK.queue: (0, 1)}
    assert select_missing(sorted(VISION + REWARD), counts.__getitem__) == set(REWARD)


@pytest.fixture
def store():
    return create_autospec(ResumingStore, instance=True)


@pytest.fixture
def endings():
    return create_autospec(EndingStore, instance=True)


@pytest.fixture
def resumer(store, endings, monkeypatch):
    """Provides a resumer that does not pause. All queues are empty, and have a consumer."""
    for pause in ("_CLAIM_SECONDS", "_CONFIRM_SECONDS", "_PUBLISH_SECONDS"):
        monkeypatch.setattr(resumer_module, pause, 0.001)
    monkeypatch.setattr(resumer_module, "open_connection", MagicMock())
    monkeypatch.setattr(resumer_module, "ConfirmingPublisher", lambda _: Mock(count=lambda _: (0, 1)))
    resumer = Resumer(store, endings, Mock())
    yield resumer
    resumer.stop()


def test_scan_resumes_only_if_it_is_missing_twice_without_moving(resumer, store):
    found, lost, moved, new = VISION
    store.list_queued.side_effect = [[found, lost, moved], [lost, new, moved._replace(since_ms=9)]]
    resumer.search()
    store.resume_each.assert_called_once_with([lost])


def test_workers_get_time_to_publish_and_to_report_before_a_scan_resumes(resumer, store, monkeypatch):
    steps = []
    monkeypatch.setattr(resumer_module, "_PUBLISH_SECONDS", "publish")
    monkeypatch.setattr(resumer_module, "_CONFIRM_SECONDS", "report")
    monkeypatch.setattr(resumer._stopping, "wait", steps.append)
    store.list_queued.side_effect = lambda: steps.append("list") or VISION[:1]
    store.resume_each.side_effect = lambda _: steps.append("resume") or []
    resumer.search()
    assert steps == ["list", "publish", "report", "list", "publish", "resume"]


def test_stopped_resumer_resumes_nothing(resumer, store):
    store.list_queued.return_value = VISION
    resumer.stop()
    resumer.search()
    store.resume_each.assert_not_called()


def test_idle_search_does_not_connect_to_the_broker(resumer, store):
    store.list_queued.return_value = []
    resumer.search()
    store.list_queued.assert_called_once()
    resumer_module.open_connection.assert_not_called()


@pytest.mark.parametrize("has_failed", [True, False])
def test_scan_counts_as_abandoned_only_if_it_has_not_ended_meanwhile(resumer, store, endings, has_failed):
    before = REGISTRY.get_sample_value("scans_abandoned_total")
    store.list_queued.return_value = []
    endings.list_unfinished.return_value = [UnfinishedScan("old", "u1", is_overdue=True, waits_for_model=False)]
    endings.fail_each.return_value = ["old"] if has_failed else []
    resumer.search()
    assert REGISTRY.get_sample_value("scans_abandoned_total") - before == has_failed


@pytest.mark.parametrize("result", ResumeResult)
def test_lost_scan_is_counted_if_resumed_and_failed_if_exhausted(resumer, store, endings, result):
    def count_resumed():
        return REGISTRY.get_sample_value("scans_resumed_total", {"queue": VISION[0].queue})

    before = count_resumed()
    store.list_queued.return_value = VISION[:1]
    store.resume_each.return_value = [(VISION[0], result)]
    resumer.search()
    assert count_resumed() - before == (result is ResumeResult.RESUMED)
    endings.fail_each.assert_called_with({"vision-0": "undeliverable"} if result is ResumeResult.EXHAUSTED else {})


def test_overdue_scans_fail_while_the_broker_is_unavailable(resumer, store, endings):
    endings.list_unfinished.return_value = [
        UnfinishedScan("recent", "u1", is_overdue=False, waits_for_model=True),
        UnfinishedScan("queued", "u1", is_overdue=True, waits_for_model=False),
        UnfinishedScan("waiting", "u1", is_overdue=True, waits_for_model=True),
    ]
    store.list_queued.return_value = VISION
    resumer_module.open_connection.side_effect = ConnectionRefusedError
    with pytest.raises(ConnectionRefusedError):
        resumer.search()
    endings.fail_each.assert_called_once_with({"queued": "waited_too_long", "waiting": "model_unavailable"})
    store.resume_each.assert_not_called()


def test_thread_survives_errors_and_searches_only_with_the_claim(resumer, store, endings):
    store.claim_search.side_effect = chain([RedisError(), KeyError(), False, True], repeat(False))
    resumer.start()
    wait_for("five claims", lambda: store.claim_search.call_count >= 5, 20, every_seconds=0.01)
    endings.list_unfinished.assert_called_once()
