"""The product's Celery setup (configuration, pool, consumer and confirmed publishes) with empty steps."""

import os

from celery import chain

from app import topology
from app.celery import app
from app.messaging.publishing import Publisher
from app.settings import ScanWorkerSettings
from app.worker.kinds import KINDS, WorkerKind
from tests.bench.chain.celery_defaults import register
from tests.bench.chain.common import Config, main, publish_at_rate

TASKS = topology.SCAN_TASKS
DEFAULTS = {name: field.default for name, field in ScanWorkerSettings.model_fields.items()}


def register_empty_steps(config: Config) -> None:
    app.conf.include = []
    for step, task in enumerate(TASKS):
        register(app, config, step, task.name)


def work() -> None:
    register_empty_steps(Config.from_environment())
    os.environ.update(METRICS_PORT="9900", SHUTDOWN_SECONDS="10")
    # The empty steps need neither Redis nor a model. The worker still creates a Redis client, to report the scans that
    # it holds. That client never connects, because these messages have no scan ID.
    os.environ.update(REDIS_HOST="localhost", REDIS_PASSWORD="unused")
    KINDS["scan"] = WorkerKind("scan-worker")
    app.Worker(queues=KINDS["scan"].queues, concurrency=DEFAULTS["worker_concurrency"], loglevel="WARNING").start()


def drive(count: int, per_second: float) -> None:
    config = Config.from_environment()
    register_empty_steps(config)
    app.use_publisher(Publisher(app.settings, DEFAULTS["broker_pool_size"]))
    first, *others = (
        app.signature(task.name, exchange=task.exchange, routing_key=task.queue) for task in TASKS[: config.last + 1]
    )
    publish_at_rate(count, per_second, lambda sent: chain(first.clone([[sent]]), *others).apply_async())


if __name__ == "__main__":
    main(work, drive)
