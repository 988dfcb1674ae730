"""Keeps one test's unfinished work and dead letters away from the tests that use the application after it."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

from redis import Redis

from app import topology
from app.deadletters.broker import ConfirmingPublisher
from app.deadletters.replay import LOCK
from app.state.ending import EndingStore
from app.state.record import OUTBOX, REWARD_PENDING, task_key
from tests.common.clients import wait_for
from tests.containers.support.application import REWARDS, WEBHOOKS, WELL_SECONDS, WORKER, Application


@contextmanager
def no_replay(application: Application) -> Iterator[None]:
    """Waits for a running replay to end, and prevents new ones during the block.

    While a replay holds dead letters, other clients can neither see nor purge them.
    """
    with application.redis() as store, store.lock(LOCK, timeout=120, blocking_timeout=60):
        yield


def remove_leftovers(application: Application) -> None:
    """Waits until the workers are idle, cancels unfinished scans, and deletes retries, dead letters and archives."""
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
        busy = busy or _cancel_unfinished_scans(store)
        before = started
        started = None if busy else of_workers("scan_tasks_started_total")
        return not busy and not unwanted and started == before

    with application.amqp() as connection, application.redis(binary=True) as store:
        wait_for("idle workers and empty queues", is_clean, WELL_SECONDS, every_seconds=0.1)
        _delete_scans_with_pending_rewards(store)


def _cancel_unfinished_scans(store: Redis) -> int:
    """Returns their number. The API would otherwise resume them during a later test."""
    endings = EndingStore(store, ttl_seconds=3600)
    return len(list(endings.cancel_each(scan.task_id for scan in endings.list_unfinished())))


def _delete_scans_with_pending_rewards(store: Redis) -> None:
    """These scans have completed, so they cannot be cancelled, but the API would resume them for their rewards."""
    records = list(store.scan_iter(task_key("*"), count=1000))
    pipeline = store.pipeline(transaction=False)
    for record in records:
        pipeline.hget(record, "reward")
    for record, reward in zip(records, pipeline.execute(), strict=True):
        if reward and json.loads(reward) == REWARD_PENDING:
            store.delete(record)
