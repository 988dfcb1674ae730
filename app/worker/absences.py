"""Tells Redis about the messages of scans that are outside their work queue for a good reason.

Such a message waits or runs in this worker, waits in a retry queue, or was the last one of its scan. The API would
otherwise take it for lost (app/api/resumer.py). A background thread sends the reports in batches, so no task waits for
them.
"""

import logging
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from celery import Task, signals
from celery.exceptions import Reject
from redis import RedisError

from app import topology
from app.state.resuming import ResumingStore, ScanMessage
from app.worker.telemetry import get_scan_id

logger = logging.getLogger(__name__)

_REPORT_SECONDS = 5
_HELD_SECONDS = 3 * _REPORT_SECONDS
"""How long a report of a held message stays valid."""
_FOREVER_SECONDS = 10**9

_POSITIONS = {task.name: position for position, task in enumerate(topology.CHAIN, start=1)}
CHAIN_TASKS = frozenset(_POSITIONS)

Requests = Iterable[Mapping[str, Any]]


class AbsenceReporter:
    """Reports while it is entered. ``list_held`` returns the requests that wait or run in the worker."""

    def __init__(self, store: ResumingStore, list_held: Callable[[], Requests]) -> None:
        self._store = store
        self._list_held = list_held
        self._held_before: set[ScanMessage] = set()
        self._lock = threading.Lock()
        self._due: dict[ScanMessage, float] = {}
        """When each message is due in its work queue, in monotonic seconds. Reported ones are removed."""
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._report_until_stopped, name="absences", daemon=True)

    def __enter__(self) -> None:
        signals.task_postrun.connect(self.record_attempt)
        self._thread.start()

    def __exit__(self, *_: object) -> None:
        """Sends the last report."""
        self._stopping.set()
        self._thread.join(_REPORT_SECONDS)

    def record_attempt(self, task: Task, retval: object, **_: Any) -> None:
        """Notes where the message has gone after an attempt of its task."""
        message = _identify_message(task.name, task.request.args)
        if message is None:
            return
        if seconds := task.request.get("resent_after_seconds"):
            self._postpone({message: time.monotonic() + seconds})
        elif task.name == topology.REWARD_TASK.name and not (isinstance(retval, Reject) and retval.requeue):
            # The reward may still be pending, but then Kafka or the replay of dead letters is responsible for it.
            self._postpone({message: time.monotonic() + _FOREVER_SECONDS})

    def _report_until_stopped(self) -> None:
        while not self._stopping.wait(_REPORT_SECONDS):
            self.report()
        self.report()

    def report(self) -> None:
        """Reports the noted messages, and those that the worker has held since the previous call."""
        now = time.monotonic()
        held = {
            message for request in self._list_held() if (message := _identify_message(request["task"], request["args"]))
        }
        self._postpone(dict.fromkeys(held & self._held_before, now + _HELD_SECONDS))
        self._held_before = held
        with self._lock:
            due = {message: moment for message, moment in self._due.items() if moment > now}
            self._due = {}
        if not due:
            return
        try:
            self._store.report_absences({message: moment - now for message, moment in due.items()})
        except RedisError as error:
            logger.debug("cannot report the worker's messages to Redis, will retry: %r", error)
            self._postpone(due)

    def _postpone(self, due: Mapping[ScanMessage, float]) -> None:
        with self._lock:
            for message, moment in due.items():
                self._due[message] = max(moment, self._due.get(message, moment))


def _identify_message(task_name: str, args: Any) -> ScanMessage | None:
    scan_id = get_scan_id(args[0]) if args and task_name in CHAIN_TASKS else None
    return ScanMessage(scan_id, _POSITIONS[task_name]) if scan_id else None
