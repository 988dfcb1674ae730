"""Keeps one test's unfinished work and dead letters away from the tests that use the application after it."""

from collections.abc import Iterator
from contextlib import contextmanager

from app import topology
from app.deadletters.broker import ConfirmingPublisher
from app.deadletters.replay import LOCK
from app.state.record import OUTBOX
from tests.common.clients import wait_for
from tests.containers.application import REWARDS, WEBHOOKS, WELL_SECONDS, WORKER, Application


@contextmanager
def no_replay(application: Application) -> Iterator[None]:
    """Waits for a running replay to end, and prevents new ones during the block.

    While a replay holds dead letters, other clients can neither see nor purge them.
    """
    with application.redis() as store, store.lock(LOCK, timeout=120, blocking_timeout=60):
        yield


def remove_leftovers(application: Application) -> None:
    """Waits until the workers are idle, and deletes all pending retries, dead letters and archived letters."""
    started: float | None = None

    def of_workers(metric: str) -> float:
        return sum(application.metric(worker, metric) for worker in (WORKER, REWARDS, WEBHOOKS))

    def filled(*queues: topology.Queue) -> list[str]:
        return [queue.name for queue in queues if ConfirmingPublisher(connection).count(queue.name)[0]]

    def is_clean() -> bool:
        """A message on its way to a worker is in no count, so no task may have started since the previous call."""
        nonlocal started
        unwanted = filled(*topology.RETRY_QUEUES, *topology.DEAD_LETTER_QUEUES, *topology.ARCHIVES)
        for queue in unwanted:
            application.broker.purge(queue)
        busy = store.xlen(OUTBOX) or filled(*topology.WORK_QUEUES) or of_workers("scan_tasks_in_flight")
        before = started
        started = None if busy else of_workers("scan_tasks_started_total")
        return not busy and not unwanted and started == before

    application.suspend_search_for_lost_messages()  # The test may have emptied Redis.
    with application.amqp() as connection, application.redis() as store:
        wait_for("idle workers and empty queues", is_clean, WELL_SECONDS, every_seconds=0.1)
