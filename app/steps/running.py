"""Runs a step of a scan under its lease, so that it takes effect once however often its message is delivered.

One crashing photo can interrupt a harmless scan three times, so a restart or a second such photo during its last
attempt fails it. Such a photo, or three restarts in a row, can leave up to 32 steps to run one at a time. Steps with
two interruptions wait behind them.

If a failover loses an earlier step's output, as on ElastiCache, the scan can fail as ``input_expired``.
"""

import json
import logging
import random
from collections.abc import Callable, Mapping
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, NamedTuple, NoReturn

from celery.exceptions import Ignore, Reject, Retry
from redis import RedisError

from app.messaging.failures import PermanentFailure, Postponed, ScanFailed, TemporaryFailure, Waiting
from app.model_client.errors import FAIL, MISCONFIGURATIONS, RETRY, Action, Cause, Decision
from app.state.record import (
    REWARD_PENDING,
    WORKER_STEPS,
    FinishResult,
    Reason,
    Status,
    Step,
    WaitCause,
    encode_error_field,
    encode_waiting_notice,
)
from app.state.steps import MAX_INTERRUPTIONS, Change, Lease, LeaseResult, StepInput, StepStore
from app.topology import SCAN_LADDER, SCAN_WAITS, WORK_DELIVERY_LIMIT

logger = logging.getLogger(__name__)

_LONGEST_WAIT_SECONDS = SCAN_WAITS[-1].delay.total_seconds()
"""A step that is told to wait longer is retried after this time."""

_OUTAGE_SECONDS = SCAN_LADDER[-1].delay.total_seconds()
"""The delay for a message that is blocked by an outage, and not just by another copy."""

_WAIT_CAUSES = dict.fromkeys(MISCONFIGURATIONS, WaitCause.MISCONFIGURED) | {Cause.UNREACHABLE: WaitCause.UNREACHABLE}

_PROGRESS_PER_STEP = 99 // len(WORKER_STEPS)

must_probe: ContextVar[bool] = ContextVar("must_probe", default=False)
"""Whether the running step has to probe before its call. This way, added steps need not pass it on."""


class StepFailed(Exception):
    """An attempt has failed. ``decision`` says what follows, and ``reason`` is the error code if the scan fails."""

    def __init__(self, reason: Reason, detail: str, decision: Decision = FAIL) -> None:
        super().__init__(f"{reason}: {detail}")
        self.reason = reason
        self.decision = decision


@dataclass(frozen=True, kw_only=True)
class StepOutcome:
    """What a step has found out. All values must be JSON."""

    output: dict[str, Any]
    """The data for later steps."""
    partial_result: Mapping[str, Any] | None = None
    """What clients see while the scan is running."""
    result: Mapping[str, Any] | None = None
    """The answer. It completes the scan and deletes the photo and the question, so only the last step sets it."""


Work = Callable[[str, StepInput], StepOutcome]
"""Does a step's work for the scan with this ID. It raises ``StepFailed``. Any other exception is retried."""


@dataclass(frozen=True, kw_only=True)
class ScanStep:
    name: str
    """The step's name in the scan's status."""
    work: Work
    needs_photo: bool = False
    max_retries: int | None = None
    """The limit for all messages of a scan together. Celery's own count starts again when a scan is resumed."""

    @property
    def progress(self) -> int:
        """The scan's progress when the step starts."""
        return WORKER_STEPS.index(self.name) * _PROGRESS_PER_STEP

    @property
    def is_last(self) -> bool:
        return self.name == WORKER_STEPS[-1]


class StoredOutput(NamedTuple):
    output: dict[str, Any]
    is_new: bool
    """False if another copy of the message had already done the step."""


def run_step(step: ScanStep, store: StepStore, scan_id: str, *, may_retry: bool) -> StoredOutput:
    """Runs the step unless it is done or has to be deferred.

    Raises an exception of app/messaging/failures.py, or Celery's ``Ignore`` if the scan was erased or cancelled.
    """
    try:
        return _run_unless_erased(step, store, scan_id, may_retry)
    except RedisError as error:
        raise Postponed(f"Redis: {error!r}", _OUTAGE_SECONDS) from error


def _run_unless_erased(step: ScanStep, store: StepStore, scan_id: str, may_retry: bool) -> StoredOutput:
    try:
        with store.lease(scan_id, step.name, step.progress, with_photo=step.needs_photo) as lease:
            if isinstance(lease, LeaseResult):
                return StoredOutput(_read_output(lease, step, store, scan_id), is_new=False)
            return StoredOutput(_run_with_lease(lease, step, store, may_retry), is_new=True)
    except PermanentFailure as failure:
        if not isinstance(failure, ScanFailed) and store.is_erased(scan_id):
            raise Ignore("the scan was erased or cancelled") from None
        raise


def _read_output(refusal: LeaseResult, step: ScanStep, store: StepStore, scan_id: str) -> dict[str, Any]:
    """Returns the output of a step that is already done, or raises the reason why it cannot start."""
    match refusal:
        case LeaseResult.DONE if (output := store.output(scan_id, step.name)) is not None:
            return output
        case LeaseResult.BUSY:
            raise Postponed("another copy of the message runs the step")
        case LeaseResult.SUSPECT:
            raise Postponed("this step is delayed because workers died while running it", _OUTAGE_SECONDS)
        case LeaseResult.NOT_ITS_TURN:
            raise Postponed("the step was interrupted, and waits for other interrupted steps", _OUTAGE_SECONDS)
        case LeaseResult.FAILED:
            raise PermanentFailure("the scan has failed")
    raise PermanentFailure("the scan's state has expired")


def _run_with_lease(lease: Lease, step: ScanStep, store: StepStore, may_retry: bool) -> dict[str, Any]:
    may_retry = may_retry and (step.max_retries is None or lease.retries < step.max_retries)
    try:
        if lease.losses >= WORK_DELIVERY_LIMIT:
            # The broker's delivery count cannot detect this: it restarts whenever a message is deferred for a dead
            # worker's lease.
            raise StepFailed(Reason.WORKERS_LOST, f"{lease.losses} workers were lost with it")
        if lease.has_input_expired:
            raise StepFailed(Reason.INPUT_EXPIRED, "the photo and the question have expired")
        outcome = _call_work(step, lease)
        if step.is_last and outcome.result is None:
            raise StepFailed(Reason.INTERNAL, "the last step must set the result of its outcome")
        changes = list_changes(step, outcome)
        ending = store.finish(lease, outcome.output, changes, drops_input=outcome.result is not None)
    except StepFailed as failure:
        _record_failure(failure, lease, store, may_retry)
    except RedisError:
        raise
    except (Retry, Reject, Ignore, Postponed):
        # The work has already decided what happens to its message, for example by calling self.retry().
        with suppress(RedisError):
            store.release(lease)
        raise
    except Exception as error:
        logger.exception("unhandled error in step %s", step.name)
        decision = FAIL if isinstance(error, PermanentFailure) else RETRY
        _record_failure(StepFailed(Reason.INTERNAL, repr(error), decision), lease, store, may_retry)
    _postpone_if_lease_is_lost(ending)
    if ending is not FinishResult.STORED:
        raise PermanentFailure(f"its output came too late: {ending}")
    return outcome.output


def _call_work(step: ScanStep, lease: Lease) -> StepOutcome:
    token = must_probe.set(lease.interruptions > lease.probed)
    try:
        return step.work(lease.task_id, lease.given)
    finally:
        must_probe.reset(token)


def list_changes(step: ScanStep, outcome: StepOutcome) -> list[Change]:
    """Returns the changes to the scan's record that clients see after the step, in order."""
    advance: dict[str, str | int] = {"progress": step.progress + _PROGRESS_PER_STEP}
    if outcome.partial_result is not None:
        advance["partial_result"] = json.dumps(outcome.partial_result, ensure_ascii=False)
    if outcome.result is None:
        return [advance]
    completion: Change = {
        "status": Status.COMPLETED,
        "step": Step.COMPLETE,
        "progress": 100,
        "result": json.dumps(outcome.result, ensure_ascii=False),
        "reward": json.dumps(REWARD_PENDING),
    }
    return [advance, completion]


def _record_failure(failure: StepFailed, lease: Lease, store: StepStore, may_retry: bool) -> NoReturn:
    """Ends the lease, and raises whether the step waits, is retried, or has failed its scan."""
    action, cause, least_seconds = failure.decision
    if action is Action.INTERRUPT and lease.interruptions + 1 >= MAX_INTERRUPTIONS:
        detail = f"{MAX_INTERRUPTIONS} calls were interrupted, the last with {failure}"
        failure = StepFailed(Reason.MODEL_INTERRUPTED, detail)
    elif action in (Action.WAIT, Action.HOLD, Action.INTERRUPT):
        seconds = min(max(least_seconds, _draw_backoff(lease.waits)), _LONGEST_WAIT_SECONDS)
        notice = encode_waiting_notice(lease.given.language, _WAIT_CAUSES.get(cause, WaitCause.BUSY))
        ending = store.wait(
            lease, seconds, notice, has_called=action is not Action.HOLD, is_interrupted=action is Action.INTERRUPT
        )
        _postpone_if_lease_is_lost(ending)
        if ending is not FinishResult.LATE:
            raise Waiting(str(failure), seconds)
    elif action is Action.RETRY and may_retry:
        store.release(lease, uses_retry=True)
        raise TemporaryFailure(str(failure))
    ending = store.fail(lease, encode_error_field(failure.reason, lease.given.language))
    _postpone_if_lease_is_lost(ending)
    if ending is FinishResult.FAILED:
        raise ScanFailed(str(failure))
    raise PermanentFailure(str(failure))


def _draw_backoff(waits: int) -> float:
    """Returns random seconds, so that steps which were refused together do not return together.

    The first 40 waits stay within 4 s, which keeps a model with few slots busy. Later ones grow to a minute.
    """
    return random.uniform(0, min(max(4, waits - 35), 60))


def _postpone_if_lease_is_lost(ending: FinishResult) -> None:
    """Keeps the message, because the lease may have no other holder: Redis can lose writes."""
    if ending is FinishResult.LOST:
        raise Postponed("another copy has the step, or Redis has lost its lease")
