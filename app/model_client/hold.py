"""Holds back the calls to a model that refuses all of them, so that a backlog does not keep calling it.

During a hold, one scan at a time makes its call as a trial. The others fail as the latest trial did, without a call.
"""

import itertools
import math
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from app.model_client.errors import MISCONFIGURATIONS, OUTAGES, Action, CallFailed, Cause, Decision

REFUSED_SCANS = 10
"""A hold starts when the calls of this many scans in a row were refused."""

PAUSE_SECONDS = 2.1
"""The pause after each refused request of a hold. It keeps a process below 30 requests per minute."""

TRIAL_SECONDS = 3
"""A refusal is quick, so a trial that runs for this long ends the hold. Other calls wait for a trial until then."""

_COMMON_CAUSES = (MISCONFIGURATIONS | OUTAGES).keys() - {Cause.IMAGE_URL}
"""The causes that do not depend on the scan. A rate limit is not one of them, because it lets some calls pass."""

Key = tuple[str, str]
"""A model and a form. A model without vision, for example, refuses only the calls of one form."""


@dataclass
class _Hold:
    """How held calls fail, and the monotonic times of the trials."""

    decision: Decision
    detail: str
    next_trial: float
    trial_end: float | None = None
    """When the running trial ends the hold, unless it is refused before."""


@dataclass
class _Calls:
    """The calls with one key. They are numbered in the order of their starts."""

    running: set[int] = field(default_factory=set)
    refused: dict[str | None, int] = field(default_factory=dict)
    """The first refused call of each scan, since a call last ended in another way."""
    hold: _Hold | None = None

    @property
    def are_all_refused(self) -> bool:
        """Refusals are quicker than answers, so they count only when all earlier calls have ended."""
        oldest = min(self.running, default=math.inf)
        return sum(number < oldest for number in self.refused.values()) >= REFUSED_SCANS


class _Attempt(threading.local):
    requests = 0


class Holds:
    """The holds of a process, for all its threads."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._calls: dict[Key, _Calls] = {}
        self._numbers = itertools.count()
        self._attempt = _Attempt()

    @contextmanager
    def admit(self, key: Key, scan_id: str | None) -> Iterator[None]:
        """Lets the block make its call, and records how that ends. Raises ``CallFailed`` if the call is held."""
        with self._changed:
            calls = self._calls.setdefault(key, _Calls())
            self._wait_for_trial(calls)
            self.raise_if_held(key)
            if calls.hold:
                calls.hold.trial_end = time.monotonic() + TRIAL_SECONDS
            calls.running.add(number := next(self._numbers))
        self._attempt.requests = 0
        failure = None
        try:
            yield
        except CallFailed as error:
            failure = error
            raise
        finally:
            with self._changed:
                calls.running.remove(number)
                if failure and failure.decision.cause in _COMMON_CAUSES:
                    self._record_refusal(calls, failure, scan_id, number)
                else:
                    self._end_hold(calls)

    def raise_if_held(self, key: Key) -> None:
        """Raises ``CallFailed`` during the pause between two trials."""
        calls = self._calls.get(key)
        if calls and (hold := calls.hold) and time.monotonic() < hold.next_trial:
            raise CallFailed(hold.decision, hold.detail)

    def count_request(self) -> None:
        """Counts a request of this thread's call, which may also send probes or try several formats."""
        self._attempt.requests += 1

    def _wait_for_trial(self, calls: _Calls) -> None:
        while calls.hold and calls.hold.trial_end is not None:
            if (seconds := calls.hold.trial_end - time.monotonic()) > 0:
                self._changed.wait(seconds)
            else:
                self._end_hold(calls)

    def _record_refusal(self, calls: _Calls, failure: CallFailed, scan_id: str | None, number: int) -> None:
        if calls.hold is None:
            # One photo can interrupt many calls. If the server stays down, their probes will show it.
            if failure.decision.action is not Action.INTERRUPT:
                calls.refused.setdefault(scan_id, number)
            if not calls.are_all_refused:
                return
        holds = 1 + sum(other.hold is not None for other in self._calls.values() if other is not calls)
        next_trial = time.monotonic() + PAUSE_SECONDS * self._attempt.requests * holds
        calls.hold = _Hold(failure.decision._replace(action=Action.HOLD), failure.detail, next_trial)
        self._changed.notify_all()

    def _end_hold(self, calls: _Calls) -> None:
        calls.refused.clear()
        calls.hold = None
        self._changed.notify_all()
