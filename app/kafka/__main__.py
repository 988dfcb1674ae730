"""Runs events-worker, which grants rewards and saves users' data from the events in Kafka."""

import argparse
import signal
import sys
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed

from app import topology
from app.character.reward_step import create_reward_step
from app.db.database import create_database
from app.domain.rewards import RewardRequest
from app.events import ScanCompleted
from app.events.batch import Outage, Save
from app.events.my import save_my
from app.events.saving import save_ownerships, with_tracing
from app.kafka.consumer import TopicConsumer
from app.messaging.failures import PermanentFailure, TemporaryFailure
from app.runtime import startup
from app.runtime.health import serve
from app.settings import EventsWorkerSettings
from app.tracing import close as close_tracing

_DATABASE_CONNECTIONS = 2


class WorkerHealth:
    """The combined health of several consumers. All of them must be healthy."""

    def __init__(self, consumers: Sequence[TopicConsumer]) -> None:
        self._parts = [consumer.health for consumer in consumers]

    @property
    def is_alive(self) -> bool:
        return all(part.is_alive for part in self._parts)

    @property
    def is_ready(self) -> bool:
        return all(part.is_ready for part in self._parts)

    @property
    def complaint(self) -> str:
        return "kafka: not connected" if self.is_alive else "a loop stands still"


def make_reward_saver(run: Callable[[object], object], threads: int) -> Save:
    """Returns a ``Save`` function that rewards scans in ``threads`` threads. ``run`` is ``RewardStep.run``."""
    pool = ThreadPoolExecutor(threads, thread_name_prefix="reward")

    def reward_scan(scan: ScanCompleted) -> None:
        try:
            run({name: getattr(scan, name) for name in RewardRequest.model_fields})
        except TemporaryFailure as failure:
            raise Outage(str(failure)) from failure
        except PermanentFailure as failure:
            raise ValueError(str(failure)) from failure

    def reward_scans(scans: Sequence[ScanCompleted]) -> None:
        list(pool.map(reward_scan, scans))

    return reward_scans


def main() -> int:
    """Runs until SIGTERM."""
    argparse.ArgumentParser(prog="python -m app.kafka", description=__doc__).parse_args()
    settings = EventsWorkerSettings()
    startup.configure_process("events-worker", settings)
    database = create_database(settings, connections=_DATABASE_CONNECTIONS)
    # Character has already written the event together with its decision.
    step = create_reward_step(settings, publish=lambda _: None)
    completed = topology.SCAN_COMPLETED.name
    granted = topology.REWARD_GRANTED.name
    reward, ownership, my = topology.EVENT_GROUPS
    rewards = make_reward_saver(step.run, settings.worker_concurrency)
    subscriptions: tuple[tuple[str, list[str], Save, float], ...] = (
        (reward, [completed], rewards, 0),
        (ownership, [granted], save_ownerships(database), settings.batch_seconds),
        (my, [completed, granted], save_my(database), settings.batch_seconds),
    )
    consumers = [
        TopicConsumer(
            settings.kafka,
            group,
            topics,
            with_tracing(group, save, system="kafka"),
            size=settings.batch_size,
            seconds=seconds,
        )
        for group, topics, save, seconds in subscriptions
    ]

    def stop_consumers(*_: object) -> None:
        for consumer in consumers:
            consumer.stop()

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, stop_consumers)
    serve(WorkerHealth(consumers), settings.metrics_port)
    startup.freeze_gc()
    with ThreadPoolExecutor(len(consumers), thread_name_prefix="consumer") as threads:
        for ended in as_completed([threads.submit(consumer.run) for consumer in consumers]):
            # If one consumer fails, stop the others too, so that the process restarts.
            stop_consumers()
            ended.result()
    close_tracing()
    return 0


if __name__ == "__main__":
    sys.exit(main())
