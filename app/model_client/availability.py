"""Tells operators, through metrics and the log, when a model cannot be used."""

import logging
import threading
import time
from functools import partial
from typing import NamedTuple

from prometheus_client import Counter, Gauge

from app.model_client.errors import MISCONFIGURATIONS, OUTAGES, Action, CallFailed, Cause

_WAITING_SECONDS = 300
"""A waiting scan retries within this time."""
_RESTART_SECONDS = 120
"""A server that is unreachable for less than this is probably restarting, which is no reason for an alert."""
_LOG_SECONDS = 60
"""While a model answers no call, its latest error is logged at this interval."""

_ALARMS = {cause: cause for cause in MISCONFIGURATIONS | OUTAGES}
_ALARMS |= {Cause.FORMAT: Cause.REQUEST, Cause.NOT_READY: Cause.UNREACHABLE}
"""The causes for which no call can succeed, and their labels in the metric."""

MISCONFIGURED = Gauge(
    "scan_model_misconfigured",
    "1 while the model's endpoint refuses all calls because of a configuration error, or stays unreachable, by cause.",
    ["cause"],
)
for _cause in _ALARMS.values():
    MISCONFIGURED.labels(_cause).set(0)
CALLS = Counter(
    "scan_model_calls",
    "Attempts that the model has answered, or for which it was unavailable: the scan waits, or has timed out.",
    ["model", "outcome"],
)

logger = logging.getLogger(__name__)


class _Refusal(NamedTuple):
    """A run of calls that have failed for the same cause, with the monotonic times of the first and the last."""

    cause: Cause
    first: float
    last: float

    @property
    def is_current(self) -> bool:
        """Whether a scan may still wait for this cause. Otherwise, another worker may have seen the recovery."""
        return time.monotonic() - self.last < _WAITING_SECONDS

    @property
    def needs_alert(self) -> bool:
        is_restart = self.cause is Cause.UNREACHABLE and self.last - self.first < _RESTART_SECONDS
        return self.is_current and not is_restart


class Availability:
    """Records how the calls of a process end. It logs a problem for each model, not for every scan."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._refusals: dict[str, _Refusal] = {}
        """The current refusal of each model, by its name."""
        self._log_due: dict[str, float] = {}
        """When to log the next error, for each model that has been unavailable since its last answer."""
        for cause in _ALARMS.values():
            MISCONFIGURED.labels(cause).set_function(partial(self._has_alarm, cause))

    def record_answer(self, model: str, *, has_fetched: bool) -> None:
        CALLS.labels(model, "answered").inc()
        with self._lock:
            self._log_due.pop(model, None)
        self.clear_alarm(model, has_fetched=has_fetched)

    def record_failure(self, model: str, failure: CallFailed) -> None:
        action, cause, _ = failure.decision
        if action in (Action.RETRY, Action.FAIL) and cause is not Cause.TIMEOUT:
            return
        CALLS.labels(model, "unavailable").inc()
        CALLS.labels(model, "answered")  # Prometheus sees the first answer only as an increase from 0.
        now = time.monotonic()
        with self._lock:
            is_new_alarm = cause in _ALARMS and self._raise_alarm(model, _ALARMS[cause], now)
            is_due = now >= self._log_due.setdefault(model, now + _LOG_SECONDS)
            if is_due:
                self._log_due[model] = now + _LOG_SECONDS
        if is_new_alarm:
            logger.error("the model %s cannot be used, and its scans wait: %s", model, failure)
        if is_due:
            logger.warning("the model %s answers no calls of this worker: %s", model, failure)

    def clear_alarm(self, model: str, *, has_fetched: bool) -> None:
        """Clears the alarm. An alarm about image URLs stays while such scans wait, unless this call had a URL."""
        with self._lock:
            refusal = self._refusals.get(model)
            if refusal is None or (refusal.cause is Cause.IMAGE_URL and not has_fetched and refusal.is_current):
                return
            del self._refusals[model]
        logger.info("the model %s answers again", model)

    def _raise_alarm(self, model: str, cause: Cause, now: float) -> bool:
        """Returns whether the cause is new."""
        before = self._refusals.get(model)
        is_known = before is not None and before.cause is cause and before.is_current
        self._refusals[model] = _Refusal(cause, before.first if before and is_known else now, now)
        return not is_known

    def _has_alarm(self, cause: Cause) -> bool:
        with self._lock:
            return any(refusal.cause is cause and refusal.needs_alert for refusal in self._refusals.values())
