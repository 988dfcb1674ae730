"""Tests what a worker reports about messages that are outside their work queues."""

from unittest.mock import Mock

import pytest
from celery import signals
from celery.exceptions import Reject
from redis import RedisError

from app import clients, tasks, topology
from app.messaging.failures import PermanentFailure, TemporaryFailure
from app.state.resuming import ScanMessage
from app.steps.running import StepOutcome
from app.worker.absences import AbsenceReporter
from tests.common.app.brokers import FakeBroker, work
from tests.common.app.fakes import FakeSteps

SCAN = "f3f1a4c2-7b1e-4c0b-9a55-0d7d7f0f5f10"
VISION, REWARD = ScanMessage(SCAN, 1), ScanMessage(SCAN, len(topology.CHAIN))
DAY_SECONDS = 86400


@pytest.fixture
def store():
    return Mock()


@pytest.fixture
def held():
    return []


@pytest.fixture
def reporter(store, held):
    reporter = AbsenceReporter(store, lambda: held)
    signals.task_postrun.connect(reporter.record_attempt)
    yield reporter
    signals.task_postrun.disconnect(reporter.record_attempt)


@pytest.fixture
def run_reward(celery, monkeypatch):
    broker = FakeBroker().serve(monkeypatch)

    def run(error):
        monkeypatch.setattr(clients, "rewards", lambda: Mock(run=Mock(side_effect=error)))
        tasks.reward_grant.delay({"task_id": SCAN})
        work(celery, broker.sent.pop().delivered())

    return run


def report(reporter, store):
    store.reset_mock()
    reporter.report()
    return store.report_absences.call_args.args[0] if store.report_absences.called else {}


def test_held_message_is_reported_from_the_second_report_on(reporter, store, held):
    held += [{"task": topology.VISION.name, "args": [SCAN]}, {"task": topology.REPLAY_TASK.name, "args": []}]
    assert report(reporter, store) == {}
    assert report(reporter, store).keys() == {VISION}
    held.clear()
    assert report(reporter, store) == {}


def test_retry_is_reported_once_with_its_delay(reporter, store, run_reward):
    run_reward(TemporaryFailure("Character is unavailable"))
    assert 0 < report(reporter, store)[REWARD] <= topology.REWARD_LADDER[0].delay.total_seconds()
    assert report(reporter, store) == {}


@pytest.mark.parametrize("error", [None, PermanentFailure("refused")], ids=["handed to Kafka", "dead-lettered"])
def test_settled_reward_is_never_due_again(reporter, store, run_reward, error):
    run_reward(error)
    assert report(reporter, store)[REWARD] > DAY_SECONDS


def test_requeued_reward_is_not_reported(reporter, store, run_reward):
    run_reward(Reject("the worker is shutting down", requeue=True))
    assert report(reporter, store) == {}


def test_report_is_repeated_after_a_redis_outage(reporter, store, run_reward):
    run_reward(None)
    store.report_absences.side_effect = [RedisError(), None]
    assert report(reporter, store).keys() == report(reporter, store).keys() == {REWARD}
    assert report(reporter, store) == {}


def test_stopping_worker_sends_its_last_report(store, run_reward):
    reporter = AbsenceReporter(store, list)
    with reporter:
        run_reward(None)
    signals.task_postrun.disconnect(reporter.record_attempt)
    assert store.report_absences.call_args.args[0].keys() == {REWARD}


def test_held_message_does_not_shorten_a_longer_absence(reporter, store, held, run_reward):
    held.append({"task": topology.REWARD_TASK.name, "args": [{"task_id": SCAN}]})
    report(reporter, store)
    run_reward(None)
    assert report(reporter, store)[REWARD] > DAY_SECONDS


def test_only_tasks_of_the_chain_are_reported(reporter, store, held):
    held.append({"task": "scan.webhook", "args": [{"task_id": SCAN}]})
    assert report(reporter, store) == report(reporter, store) == {}


def test_finished_step_leaves_its_successor_due(celery, reporter, store, monkeypatch):
    broker = FakeBroker().serve(monkeypatch)
    monkeypatch.setattr(clients, "step_store", FakeSteps)
    monkeypatch.setattr(tasks, "classify_photo", lambda *_: StepOutcome(output={}))
    tasks.scan_chain(SCAN).delay()
    assert work(celery, broker.sent.pop().delivered()) == "acknowledged"
    assert report(reporter, store) == {}
