"""Resumes scans whose message the broker has lost, for example with its volume or because a queue was purged.

Redis knows which scans should have a message in each work queue, and the broker knows how many messages are there. A
queue delivers in order, so the messages that are left belong to the newest of these scans. The other scans are missing
their message. In a backlog, however long, the two numbers agree.

A message is also outside its queue while a worker holds it or while it waits for a retry. Workers report that within
seconds (app/worker/_absences.py). A scan is therefore resumed only if it is still missing its message, and has not
moved, half a minute later. It then passes through the outbox and its whole chain again, in which finished steps are
skipped.
"""

import logging
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable

from amqp.exceptions import AMQPError
from kombu import Connection
from kombu.exceptions import OperationalError
from redis import RedisError

from app.api.metrics import RESUMED
from app.deadletters.broker import BrokerUnavailable, ConfirmingPublisher, NoSuchQueue, NotAllowed
from app.messaging.broker import open_connection
from app.state._resuming import QueuedScan, ResumingStore

logger = logging.getLogger(__name__)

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
    """Searches for lost messages in its own thread."""

    def __init__(self, store: ResumingStore, connection: Connection) -> None:
        self._store = store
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
                    self._resume_lost_scans()
            except _UNAVAILABLE as error:
                logger.warning("cannot tell whether scans have lost their message, will retry: %r", error)
            except Exception:
                logger.exception("the search for lost messages failed and will be retried")

    def _resume_lost_scans(self) -> None:
        suspects = self._find_missing()
        if not suspects or self._stopping.wait(_CONFIRM_SECONDS):
            return
        for scan in sorted(suspects & self._find_missing()):
            if self._store.resume(scan):
                RESUMED.labels(scan.queue).inc()
                logger.warning("resumed scan %s, because its message in %s was lost", scan.task_id, scan.queue)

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
