"""Records metrics, a span and a log line for each attempt of a task, through Celery's signals."""

import logging
import re
import time
from contextlib import ExitStack
from typing import Any

from celery import signals, states
from celery.exceptions import Ignore, Reject, Retry
from prometheus_client import Counter, Gauge, Histogram

from app import topology
from app.messaging.failures import PermanentFailure, Postponed, ReceiverBusy, ScanFailed, TemporaryFailure, Waiting
from app.messaging.messages import DELIVERY_COUNT
from app.messaging.publishing import PUBLISHED_AT
from app.runtime.logs import current_task_id
from app.steps.base_tasks import BaseTask
from app.tracing import names
from app.tracing.messages import process_span
from app.tracing.spans import SpanBlock

logger = logging.getLogger(__name__)

EXPECTED_FAILURES = (PermanentFailure, TemporaryFailure)
"""These exceptions are logged without a traceback."""

_SCAN_ID = re.compile("[0-9a-f-]{36}")

REJECTED = Counter("scan_messages_buried_total", "Messages dead-lettered as invalid or after an unexpected error.")
STARTED = Counter("scan_tasks_started_total", "Messages whose task was started.", ["task"])
ENDED = Counter("scan_tasks_ended_total", "Messages whose task has ended, by outcome.", ["task", "end"])
IN_FLIGHT = Gauge("scan_tasks_in_flight", "Tasks that are running.", ["task"])
SECONDS = Histogram(
    "scan_task_seconds",
    "Time that a task took, including the publish of its next message.",
    ["task"],
    buckets=(0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1, 2.5, 5, 7.5, 10, 15, 30, 60),
)
WAIT_SECONDS = Histogram(
    "scan_task_wait_seconds",
    "Time from publishing a message to starting its task, for first attempts.",
    ["task"],
    buckets=(0.0025, 0.005, 0.0075, 0.01, 0.015, 0.02, 0.03, 0.05, 0.075, 0.1, 0.25, 0.5, 1, 5, 30, 120),
)
SCANS = Counter("scans_finished_total", "Scans that this process completed or failed.", ["status"])

for _task in topology.TASKS:
    # Start each series at 0. Otherwise, Prometheus would not see the first failure as an increase.
    ENDED.labels(_task.name, "failed")
    ENDED.labels(_task.name, "retried")


@signals.task_prerun.connect
def _start_attempt(task: BaseTask, **_: Any) -> None:
    request = task.request
    if request.is_eager:
        return
    scan_id = get_scan_id(request.args[0]) if request.args else None
    STARTED.labels(task.name).inc()
    published_at = request.headers.get(PUBLISHED_AT)
    if isinstance(published_at, int | float) and request.retries == 0:
        WAIT_SECONDS.labels(task.name).observe(max(0.0, time.time() - published_at))
    request.telemetry = ExitStack()
    request.telemetry.callback(current_task_id.reset, current_task_id.set(scan_id))
    request.telemetry.enter_context(IN_FLIGHT.labels(task.name).track_inprogress())
    request.telemetry.enter_context(SECONDS.labels(task.name).time())
    request.span = request.telemetry.enter_context(_create_attempt_span(task, scan_id))


@signals.task_postrun.connect
def _end_attempt(task: BaseTask, state: str | None, retval: object, **_: Any) -> None:
    if task.request.is_eager:
        return
    with task.request.telemetry:
        outcome = _log_success(task) if state == states.SUCCESS else _log_exception(task, retval)
        ENDED.labels(task.name, outcome).inc()
        task.request.span.set_outcome(outcome, is_fault=outcome in ("retried", "failed", "error"))
        if outcome == "succeeded" and task.name == topology.ANSWER.name:
            SCANS.labels("completed").inc()
        elif isinstance(retval, ScanFailed):
            SCANS.labels("failed").inc()


def _log_success(task: BaseTask) -> str:
    """Logs that the task has returned, and returns the outcome's name."""
    is_repeated = task.request.get("is_repeated")
    logger.info("%s is %s", task.name, "done already" if is_repeated else "done")
    return "repeated" if is_repeated else "succeeded"


def _log_exception(task: BaseTask, exception: object) -> str:
    """Logs what the task has raised, and returns the outcome's name."""
    match exception:
        case Retry() if exception.sig is not None:
            logger.warning("retry %d of %s: %s", task.request.retries + 1, task.name, exception.exc or exception)
            return "retried"
        case Ignore(__cause__=Postponed() as reason):
            # Many messages wait at once. Logging each would bury the line that names the cause.
            level = logging.DEBUG if isinstance(reason, Waiting | ReceiverBusy) else logging.INFO
            logger.log(level, "%s is deferred for %g s: %s", task.name, reason.seconds, reason)
            return reason.outcome
        case Ignore():
            logger.info("%s: %s", task.name, exception)
            return "dropped"
        case Reject(requeue=True):
            logger.info("%s is requeued: %s", task.name, exception.reason)
            return Postponed.outcome
        case _ if isinstance(exception, (Reject, *EXPECTED_FAILURES)):
            logger.error("%s failed permanently: %s", task.name, exception)
            return "failed"
    # SettlingRequest logs unexpected errors, because some occur after this signal.
    return "error"


def get_scan_id(argument: object) -> str | None:
    """Returns the scan ID in a task's first argument, or None. Any other text may be user data."""
    scan_id = argument.get("task_id") if isinstance(argument, dict) else argument
    return scan_id if isinstance(scan_id, str) and _SCAN_ID.fullmatch(scan_id) else None


def _create_attempt_span(task: BaseTask, scan_id: str | None) -> SpanBlock:
    """Returns the span of one attempt. Messages published during the attempt become its children."""
    deliveries_before = task.request.get(DELIVERY_COUNT, 0)
    attributes: dict[str, str | int] = {
        names.STEP: task.name,
        names.ATTEMPT: task.request.retries + 1,
        names.DELIVERY: deliveries_before + 1 if isinstance(deliveries_before, int) else 1,
    }
    if scan_id is not None:
        attributes[names.TASK_ID] = scan_id
    return process_span(task.route.exchange, task.route.queue, task.request.headers, attributes)
