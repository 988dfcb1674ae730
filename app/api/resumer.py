"""Resumes scans whose message the broker has lost, for example with its volume or because a queue was purged.

Redis knows which scans should have a message in each work queue, and the broker knows how many messages are there. A
queue delivers in order, so the messages that are left belong to the newest of these scans. The other scans are missing
their message. In a backlog, however long, the two numbers agree.

A message is also outside its queue while a worker holds it or while it waits for a retry. Workers report that within
seconds (app/worker/absences.py). A scan is therefore resumed only if it is still missing its message, and has not
moved, half a minute later. It then passes through the outbox and its whole chain again, in which finished steps are
skipped.

A scan fails if it loses its message too often, or if its status has not changed for as long as a scan is kept. Every
scan therefore ends, even without a broker or workers.

A lost retry resumes when it would have been due, which takes up to seven minutes for a reward's last retry. A scan can
be resumed needlessly if its worker was killed, or could not reach Redis for half a minute.
"""

import logging
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping

from amqp.exceptions import AMQPError
from kombu import Connection
from kombu.exceptions import OperationalError
from prometheus_client import Counter
from redis import RedisError

from app import topology
from app.deadletters.broker import BrokerUnavailable, ConfirmingPublisher, NoSuchQueue, NotAllowed
from app.messaging.broker import open_connection
from app.state.ending import EndingStore
from app.state.record import Reason
from app.state.resuming import QueuedScan, ResumeResult, ResumingStore

logger = logging.getLogger(__name__)

RESUMED = Counter("scans_resumed_total", "Scans that were resumed, by the queue that lost their message.", ["queue"])
ABANDONED = Counter("scans_abandoned_total", "Scans that the API failed, because they were overdue or lost too often.")
for _task in topology.CHAIN:
    # Each series starts at 0, because Prometheus would not count its first event as an increase.
    RESUMED.labels(_task.queue)

_SEARCH_SECONDS = 60
_CLAIM_SECONDS = 5
"""How often each API process asks whether the next search is due. One of them gets it."""
_CONFIRM_SECONDS = 30
_PUBLISH_SECONDS = 1
"""The time for a step that has just stored its output to publish the next message."""

_UNAVAILABLE = (RedisError, BrokerUnavailable, NoSuchQueue, NotAllowed, OperationalError, AMQPError, OSError)

CountQueue = Callable[[str], tuple[int, int]]
"""Returns a queue's numbers of ready messages and consumers."""


class Resumer:
    """Searches for overdue scans and lost messages in its own thread."""

    def __init__(self, store: ResumingStore, endings: EndingStore, connection: Connection) -> None:
        self._store = store
        self._endings = endings
        self._connection = connection
        self._stopping = threading.Event()

    def start(self) -> None:
        threading.Thread(target=self._search_until_stopped, name="resumer", daemon=True).start()

    def stop(self) -> None:
        self._stopping.set()

    def _search_until_stopped(self) -> None:
        while not self._stopping.wait(_CLAIM_SECONDS):
            try:
                if self._store.claim_search(_SEARCH_SECONDS):
                    self.search()
            except _UNAVAILABLE as error:
                logger.warning("cannot tell whether scans have lost their message, will retry: %r", error)
            except Exception:
                logger.exception("the search for lost messages failed and will be retried")

    def search(self) -> None:
        """Runs one search. Overdue scans come first, because failing them needs no broker."""
        self._fail_overdue_scans()
        self._resume_lost_scans()

    def _fail_overdue_scans(self) -> None:
        reasons = {
            scan.task_id: Reason.MODEL_UNAVAILABLE if scan.waits_for_model else Reason.WAITED_TOO_LONG
            for scan in self._endings.list_unfinished()
            if scan.is_overdue
        }
        self._abandon(reasons, "its status has not changed for too long")

    def _resume_lost_scans(self) -> None:
        suspects = self._find_missing()
        if not suspects or self._stopping.wait(_CONFIRM_SECONDS):
            return
        exhausted = {}
        for scan, result in self._store.resume_each(sorted(suspects & self._find_missing())):
            if result is ResumeResult.RESUMED:
                RESUMED.labels(scan.queue).inc()
                logger.warning("resumed scan %s, because its message in %s was lost", scan.task_id, scan.queue)
            elif result is ResumeResult.EXHAUSTED:
                exhausted[scan.task_id] = Reason.UNDELIVERABLE
        self._abandon(exhausted, "its message was lost too often")

    def _abandon(self, reasons: Mapping[str, Reason], cause: str) -> None:
        for task_id in self._endings.fail_each(reasons):
            ABANDONED.inc()
            logger.error("scan %s has failed as %s: %s", task_id, reasons[task_id], cause)

    def _find_missing(self) -> set[QueuedScan]:
        queued = self._store.list_queued()
        if not queued or self._stopping.wait(_PUBLISH_SECONDS):
            return set()
        with open_connection(self._connection) as connection:
            return select_missing(queued, ConfirmingPublisher(connection).count)


def select_missing(oldest_first: Iterable[QueuedScan], count: CountQueue) -> set[QueuedScan]:
    """Returns the scans for which their queue has no message."""
    by_queue = defaultdict(list)
    for scan in oldest_first:
        by_queue[scan.queue].append(scan)
    missing = set()
    for queue, scans in by_queue.items():
        ready, consumers = count(queue)
        # RabbitMQ also reports two zeros for a quorum queue whose leader does not answer.
        if ready or consumers:
            missing.update(scans[: max(0, len(scans) - ready)])
    return missing
