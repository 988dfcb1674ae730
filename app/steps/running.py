"""What a step is, how it is run under its lease, and what then happens to the message that asked for it.

Nothing here knows Celery: app/worker/tasks.py carries the decisions out on the broker.
"""

import logging
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from redis import RedisError

from app.state.record import STEP_OF_QUEUE, Ending, Reason, Step, error_of, waiting_notice
from app.state.steps import Beginning, Change, Given, Lease, StepStore
from app.topology import SCAN_LADDER, SCAN_WAITS, WORK_DELIVERY_LIMIT, Task

logger = logging.getLogger(__name__)

_LONGEST_WAIT_SECONDS = SCAN_WAITS[-1].delay.total_seconds()
"""Who is told to wait for longer asks again after this time."""

_OUTAGE_SECONDS = SCAN_LADDER[-1].delay.total_seconds()
"""For a message that can do nothing for a while, rather than for the time of one step."""


class StepFailed(Exception):
    """A step cannot go on. ``retryable`` tells whether another try may help.

    ``retry_after_seconds`` is above 0 if the step was told to wait for so long, which does not count as a try.
    """

    def __init__(self, reason: Reason, detail: str, *, retryable: bool, retry_after_seconds: float = 0) -> None:
        super().__init__(f"{reason}: {detail}")
        self.reason = reason
        self.retryable = retryable
        self.retry_after_seconds = retry_after_seconds


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """What a step leaves: its stored output, which is JSON, and the changes that clients see, in their order."""

    output: Mapping[str, Any]
    changes: Sequence[Change]


class ScanStep(ABC):
    """The work of one of the scan's tasks."""

    task: Task
    progress: int
    """The scan's progress when the step starts."""
    ends_scan = False
    """The answer is there, and the photo is needed no more. The next task may come when the scan's state is gone: it is
    given the step's output in place of the scan's id."""

    @property
    def step(self) -> Step:
        return STEP_OF_QUEUE[self.task.queue]

    @abstractmethod
    def run(self, task_id: str, given: Given) -> Outcome:
        """Raises ``StepFailed``."""


@dataclass(frozen=True)
class Succeeded:
    """The step is done: publish the next task with ``argument``, then acknowledge."""

    is_news: bool
    """False for a copy of a message whose step was done before."""
    argument: Any = None

    @property
    def end(self) -> str:
        """What metrics and spans call the decision."""
        return "succeeded" if self.is_news else "repeated"


@dataclass(frozen=True)
class Duplicate:
    """Acknowledge; another copy of this message does the work, or none is left to do."""

    reason: str = "another copy has the step"
    end: ClassVar[str] = "dropped"


@dataclass(frozen=True)
class Defer:
    """Come again after so many seconds, as often as it takes: this does not count as a try."""

    reason: str
    seconds: float = 0
    end: ClassVar[str] = "stepped_back"


class Wait(Defer):
    """The same for a step that the model has told to wait."""

    end = "told_to_wait"


class WaitForSlot(Defer):
    """The same for a webhook whose user or receiver has its share of the worker's slots."""

    end = "waited_for_slot"


@dataclass(frozen=True)
class Retry:
    """Come again after the next delay of the ladder."""

    reason: str
    end: ClassVar[str] = "retried"


@dataclass(frozen=True)
class Reject:
    """Dead-letter the message; its scan has failed or is gone."""

    reason: str
    is_news: bool = False
    """The scan has failed now, by this message."""
    end: ClassVar[str] = "failed"


Decision = Succeeded | Duplicate | Defer | Retry | Reject

_EXPIRED = Reject("the scan's state has expired")


def run_step(step: ScanStep, store: StepStore, task_id: str, retries_left: int) -> Decision:
    """Runs ``step`` of the scan ``task_id`` if it is this message's turn."""
    try:
        with store.lease(task_id, step.step, step.progress) as lease:
            if isinstance(lease, Beginning):
                decision = _without_lease(lease, step, task_id, store)
            else:
                decision = _with_lease(step, lease, store, retries_left)
        if isinstance(decision, Reject) and not decision.is_news and store.is_erased(task_id):
            return Duplicate("the scan was erased")
        return decision
    except RedisError as error:
        return Defer(f"Redis: {error!r}", _OUTAGE_SECONDS)


def _without_lease(beginning: Beginning, step: ScanStep, task_id: str, store: StepStore) -> Decision:
    match beginning:
        case Beginning.DONE if step.ends_scan:
            output = store.output(task_id, step.step)
            return _EXPIRED if output is None else Succeeded(is_news=False, argument=output)
        case Beginning.DONE:
            return Succeeded(is_news=False, argument=task_id)
        case Beginning.BUSY:
            return Defer("another copy of the message runs the step")
        case Beginning.SUSPECT:
            return Defer("workers were lost with this step: it waits for its turn", _OUTAGE_SECONDS)
        case Beginning.FAILED:
            return Reject("the scan has failed")
        case _:
            return _EXPIRED


def _with_lease(step: ScanStep, lease: Lease, store: StepStore, retries_left: int) -> Decision:
    if lease.losses >= WORK_DELIVERY_LIMIT:
        # The broker's own count starts anew with each copy that waits for a dead worker's lease to end.
        killer = StepFailed(Reason.WORKERS_LOST, f"{lease.losses} workers were lost with it", retryable=False)
        return _after_failure(killer, lease, store, retries_left)
    try:
        outcome = step.run(lease.task_id, lease.given)
    except StepFailed as failure:
        return _after_failure(failure, lease, store, retries_left)
    except RedisError:
        raise
    except Exception as error:
        logger.exception("step %s has a fault", step.step)
        return _after_failure(StepFailed(Reason.INTERNAL, repr(error), retryable=True), lease, store, retries_left)
    return _after_success(step, outcome, lease, store)


def _after_success(step: ScanStep, outcome: Outcome, lease: Lease, store: StepStore) -> Decision:
    ending = store.finish(lease, outcome.output, outcome.changes, drops_photo=step.ends_scan)
    match ending:
        case Ending.STORED:
            return Succeeded(is_news=True, argument=outcome.output if step.ends_scan else lease.task_id)
        case Ending.LOST:
            return Duplicate()
        case _:
            return Reject(f"its output came too late: {ending}")


def _after_failure(failure: StepFailed, lease: Lease, store: StepStore, retries_left: int) -> Decision:
    if failure.retry_after_seconds > 0:
        seconds = min(failure.retry_after_seconds, _LONGEST_WAIT_SECONDS)
        ending = store.wait(lease, seconds, waiting_notice(lease.given.language))
        if ending is not Ending.LATE:
            return Duplicate() if ending is Ending.LOST else Wait(str(failure), seconds)
    elif failure.retryable and retries_left > 0:
        store.release(lease)
        return Retry(str(failure))
    ending = store.fail(lease, error_of(failure.reason, lease.given.language))
    return Duplicate() if ending is Ending.LOST else Reject(str(failure), is_news=ending is Ending.FAILED)
