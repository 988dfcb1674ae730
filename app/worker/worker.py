"""Celery's worker, with the application's settings, health checks and a shutdown timeout.

A shutdown waits for one model call. If a slow probe precedes or follows the call, another worker may have to repeat it.
"""

import logging
import os
import threading
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from celery import signals
from celery.apps import worker

from app import clients, tracing
from app.messaging import command_line
from app.messaging.configuration import build_broker_config, check_config
from app.messaging.publishing import WorkerPublisher
from app.messaging.start_checks import check_application
from app.photos.health import DecodingHealth
from app.runtime import startup
from app.runtime.health import Health, serve
from app.settings import ImageDownloader, ScanWorkerSettings
from app.worker.absences import CHAIN_TASKS, AbsenceReporter
from app.worker.consumer import ReportingConsumer
from app.worker.kinds import choose_kind_and_queues
from app.worker.pool import DrainingPool
from app.worker.subscriptions import WorkerHealth

logger = logging.getLogger(__name__)


class Worker(worker.Worker):
    """The worker of ``celery -A app worker``. Its options override the corresponding environment variables."""

    def __init__(self, **options: Any) -> None:
        explicit = command_line.drop_defaults(options)
        self.kind, queues = choose_kind_and_queues(
            self.app.settings.rabbitmq_username, explicit.get("queues"), explicit.get("exclude_queues", ())
        )
        self.settings = self.kind.settings(**command_line.options_to_settings(explicit))
        self.health = WorkerHealth()
        startup.configure_process(self.kind.service, self.settings)
        self.app.settings = self.settings
        self.app.use_publisher(WorkerPublisher(self.settings, waits_for_room=self.kind.waits_for_room))
        super().__init__(
            hostname=explicit.get("hostname"),
            queues=queues,
            concurrency=self.settings.worker_concurrency,
            loglevel=self.settings.log_level,
            pool_cls=DrainingPool,
            consumer_cls=ReportingConsumer,
            # These need exchanges that no service may declare. Mingle would retry forever instead of consuming.
            without_gossip=True,
            without_mingle=True,
            without_heartbeat=True,
            quiet=True,
        )
        check_application(self.app)
        check_config(self.app.conf, build_broker_config(self.settings))
        self.own_tasks = self.kind.select_tasks(self.app.tasks)
        for create_client in self.kind.preloads:
            create_client()

    def start(self) -> None:
        """Runs until SIGTERM."""
        serve(self._choose_probed_health(), self.settings.metrics_port)
        signals.worker_shutting_down.connect(self._start_shutdown_timer, weak=False)
        startup.freeze_gc()
        with self._report_absences():
            super().start()
        tracing.close()

    def _choose_probed_health(self) -> Health:
        settings = self.settings
        if isinstance(settings, ScanWorkerSettings) and settings.image_url_downloader is ImageDownloader.WORKER:
            return DecodingHealth(self.health, clients.photo_decoders())
        return self.health

    def _report_absences(self) -> AbstractContextManager[object]:
        if CHAIN_TASKS.isdisjoint(task.name for task in self.own_tasks):
            return nullcontext()
        return AbsenceReporter(clients.resuming_store(), self.pool.list_requests)

    def _start_shutdown_timer(self, **_: Any) -> None:
        """Limits the shutdown time. On SIGTERM, Celery stops consuming and would wait forever for a hung thread."""
        self.health.going_down()
        self.app.publisher.going_down.set()
        timer = threading.Timer(self.settings.shutdown_seconds, _force_exit)
        timer.daemon = True
        timer.start()


def _force_exit() -> None:
    logger.error("shutdown timed out while tasks are still running; the broker will redeliver their messages")
    os._exit(1)
