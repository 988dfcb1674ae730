from contextlib import suppress
from dataclasses import replace
from unittest.mock import Mock

import pytest
from celery.exceptions import Ignore
from redis.exceptions import ConnectionError

from app import topology
from app.messaging.failures import PermanentFailure, Postponed, ScanFailed, TemporaryFailure, Waiting
from app.model_client.errors import (
    BUSY,
    RETRY,
    Cause,
)
from app.state.record import WORKER_STEPS, FinishResult, Reason, Step, encode_error_field
from app.state.steps import LeaseResult
from app.steps.running import ScanStep, StepFailed, StepOutcome, run_step
from app.topology import WORK_DELIVERY_LIMIT
from tests.common.app.fakes import STEP_INPUT, FakeSteps

RETRYABLE = StepFailed(Reason.MODEL_UNAVAILABLE, "500", RETRY)
FINAL = StepFailed(Reason.INPUT_EXPIRED, "photo")
OUTPUT = {"seen": "can"}


def fake_step(failure: Exception | None = None, name: str = Step.VISION, **shown: object) -> ScanStep:
    """Returns a step that succeeds, or raises ``failure``."""
    return ScanStep(name=name, work=Mock(side_effect=failure, return_value=StepOutcome(output=OUTPUT, **shown)))


def test_completed_step_is_stored_and_advances_to_the_next_step() -> None:
    store = FakeSteps()
    assert run_step(fake_step(partial_result={"a": 1}), store, "id", may_retry=True) == (OUTPUT, True)
    following = fake_step(name=WORKER_STEPS[WORKER_STEPS.index(Step.VISION) + 1])
    assert store.stored == [(OUTPUT, [{"progress": following.progress, "partial_result": '{"a": 1}'}], False)]


@pytest.mark.parametrize("failure", [None, FINAL])
@pytest.mark.parametrize("beginning", [LeaseResult.GONE, LeaseResult.BEGUN])
def test_erased_scan_message_is_not_dead_lettered(beginning: LeaseResult, failure: Exception | None) -> None:
    store = FakeSteps(beginning=beginning, ending=FinishResult.GONE, erased=True)
    with pytest.raises(Ignore):
        run_step(fake_step(failure), store, "id", may_retry=True)


def test_result_completes_scan_with_pending_reward_and_drops_input() -> None:
    store = FakeSteps()
    run_step(fake_step(name=Step.ANSWER, result={"a": 1}), store, "id", may_retry=True)
    [(_, [advance, completion], drops_input)] = store.stored
    assert drops_input
    assert advance["progress"] < completion["progress"] == 100
    assert (completion["status"], completion["result"], completion["reward"]) == (
        "completed",
        '{"a": 1}',
        '{"status": "pending"}',
    )


def test_step_does_not_run_without_the_expired_question() -> None:
    step = fake_step(name=Step.ANSWER)
    store = FakeSteps(has_input_expired=True, ending=FinishResult.FAILED)
    with pytest.raises(PermanentFailure):
        run_step(step, store, "id", may_retry=True)
    assert [error["code"] for error in store.errors] == ["input_expired"]
    step.work.assert_not_called()


def test_duplicate_of_finished_step_returns_stored_output() -> None:
    step = fake_step()
    store = FakeSteps(beginning=LeaseResult.DONE, outputs={step.name: OUTPUT})
    assert run_step(step, store, "id", may_retry=True) == (OUTPUT, False)
    step.work.assert_not_called()


@pytest.mark.parametrize(
    ("beginning", "expected"),
    [
        (LeaseResult.DONE, PermanentFailure("the scan's state has expired")),
        (LeaseResult.BUSY, Postponed("another copy of the message runs the step")),
        (LeaseResult.SUSPECT, Postponed("this step is delayed because workers died while running it", 4)),
        (LeaseResult.FAILED, PermanentFailure("the scan has failed")),
        (LeaseResult.GONE, PermanentFailure("the scan's state has expired")),
    ],
)
def test_duplicate_message_does_not_run_step(beginning: LeaseResult, expected: Exception) -> None:
    step = fake_step()
    with pytest.raises(type(expected)) as raised:
        run_step(step, FakeSteps(beginning=beginning), "id", may_retry=True)
    assert (repr(raised.value), vars(raised.value)) == (repr(expected), vars(expected))
    step.work.assert_not_called()


@pytest.mark.parametrize("failure", [RETRYABLE, ValueError("a fault of ours")])
def test_transient_failure_is_retried(failure: Exception) -> None:
    store = FakeSteps()
    with pytest.raises(TemporaryFailure):
        run_step(fake_step(failure), store, "id", may_retry=True)
    assert (store.released, store.errors) == (1, []), "the lease was not released, or the scan was failed"


@pytest.mark.parametrize(("failure", "may_retry"), [(RETRYABLE, False), (FINAL, True)])
def test_permanent_failure_fails_scan_and_rejects_message(failure: StepFailed, may_retry: bool) -> None:
    store = FakeSteps()
    with pytest.raises(ScanFailed):
        run_step(fake_step(failure), store, "id", may_retry=may_retry)
    assert store.errors == [encode_error_field(failure.reason)]


@pytest.mark.parametrize("failure", [None, FINAL])
def test_lost_lease_postpones_the_step(failure: StepFailed | None) -> None:
    with pytest.raises(Postponed):
        run_step(fake_step(failure), FakeSteps(ending=FinishResult.LOST), "id", may_retry=True)


def test_last_step_without_a_result_fails_its_scan() -> None:
    with pytest.raises(ScanFailed, match="must set the result"):
        run_step(fake_step(name=Step.ANSWER), FakeSteps(), "id", may_retry=True)


def test_permanent_failure_of_the_work_fails_its_scan_at_once() -> None:
    store = FakeSteps()
    with pytest.raises(ScanFailed):
        run_step(fake_step(PermanentFailure("no such item")), store, "id", may_retry=True)
    assert store.errors == [encode_error_field(Reason.INTERNAL)]


def test_lost_lease_postpones_a_wait() -> None:
    with pytest.raises(Postponed, match="another copy has the step"):
        run_step(rate_limited_step(60), FakeSteps(ending=FinishResult.LOST), "id", may_retry=True)


def test_outcome_for_failed_scan_is_rejected() -> None:
    with pytest.raises(PermanentFailure):
        run_step(fake_step(), FakeSteps(ending=FinishResult.FAILED), "id", may_retry=True)


def test_step_that_kills_its_workers_is_not_run_again() -> None:
    step = fake_step()
    store = FakeSteps(losses=WORK_DELIVERY_LIMIT)
    with pytest.raises(ScanFailed):
        run_step(step, store, "id", may_retry=True)
    assert (step.work.call_count, store.errors) == (0, [encode_error_field(Reason.WORKERS_LOST)])


def test_step_runs_below_worker_loss_limit() -> None:
    assert run_step(fake_step(), FakeSteps(losses=WORK_DELIVERY_LIMIT - 1), "id", may_retry=True).is_new


def rate_limited_step(seconds: float) -> ScanStep:
    return fake_step(StepFailed(Reason.MODEL_UNAVAILABLE, "429", BUSY._replace(delay_seconds=seconds)))


@pytest.mark.parametrize(("retry_after", "waited"), [(60, 60), (86_400, topology.SCAN_WAITS[-1].delay.total_seconds())])
def test_retry_after_waits_regardless_of_retries_left(retry_after: float, waited: float) -> None:
    store = FakeSteps()
    with pytest.raises(Waiting) as raised:
        run_step(rate_limited_step(retry_after), store, "id", may_retry=False)
    assert (raised.value.seconds, store.waits, store.errors) == (waited, [waited], [])


def test_waits_are_random_and_grow_to_a_minute() -> None:
    store = FakeSteps()
    for _ in range(300):
        with pytest.raises(Waiting):
            run_step(rate_limited_step(1), store, "id", may_retry=True)
    early, late = store.waits[:40], store.waits[100:]
    assert 1 <= min(early) < 2 < max(early) <= 4
    assert 1 <= min(late) < 30 < max(late) <= 60
    assert store.interruptions == 0


@pytest.mark.parametrize(
    ("cause", "words"),
    [
        (Cause.BUSY, "is busy"),
        (Cause.NOT_READY, "is busy"),
        (Cause.UNREACHABLE, "cannot be reached"),
        (Cause.ADDRESS, "not set up correctly"),
    ],
)
def test_user_reads_why_the_scan_waits(cause: Cause, words: str) -> None:
    store = FakeSteps(given=replace(STEP_INPUT, language="en"))
    failure = StepFailed(Reason.MODEL_UNAVAILABLE, "status", BUSY._replace(cause=cause))
    with pytest.raises(Waiting):
        run_step(fake_step(failure), store, "id", may_retry=True)
    assert words in store.notice["message"]


def test_waiting_scan_fails_at_deadline() -> None:
    store = FakeSteps(ending=FinishResult.LATE)
    with pytest.raises(PermanentFailure):
        run_step(rate_limited_step(60), store, "id", may_retry=True)
    assert store.errors == [encode_error_field(Reason.MODEL_UNAVAILABLE)]


def test_redis_outage_uses_no_retry() -> None:
    with pytest.raises(Postponed) as raised:
        run_step(fake_step(), FakeSteps(fault=ConnectionError()), "id", may_retry=False)
    assert raised.value.seconds > 1, "the delay is too short"


@pytest.mark.parametrize("store", [FakeSteps(), FakeSteps(fault=ConnectionError())])
@pytest.mark.parametrize("failure", [None, RETRYABLE])
def test_lease_is_always_released(store: FakeSteps, failure: Exception | None) -> None:
    before = store.ended
    with suppress(TemporaryFailure, Postponed):
        run_step(fake_step(failure), store, "id", may_retry=True)
    assert store.ended == before + 1
