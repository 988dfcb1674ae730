"""Loads the user's app for the launcher, and adds what workers and beat need beyond ``eco2_settings``."""

from __future__ import annotations

import logging
import os
import re
import sys
from typing import Any

import eco2_settings  # type: ignore[import-not-found]
from celery import bootsteps, concurrency, signals
from celery.app.utils import find_app
from celery.apps import worker as worker_command
from celery.concurrency import solo
from celery.worker import control
from celery.worker.consumer import Consumer
from kombu.transport import native_delayed_delivery as delays

DEFAULTS = {
    "task_acks_late": True,
    "task_reject_on_worker_lost": True,
    "broker_connection_retry_on_startup": True,
    "broker_connection_max_retries": None,
    # While a broker starts, it refuses consumers of the queues that have no leader yet.
    "broker_channel_error_retry": True,
    # A task that sends the next one outlasts a broker's restart, instead of failing after three quick tries.
    "task_publish_retry_policy": {"max_retries": 60, "interval_start": 0, "interval_step": 0.5, "interval_max": 2},
    "result_backend_always_retry": True,
}
"""These values replace Celery's defaults, so the app's own settings override them."""

_DELAY = re.compile(rf"^([01]\.){{{delays.MAX_NUMBER_OF_BITS_TO_USE}}}")
"""The routing key of a delayed task begins with the binary digits of its seconds."""

log = logging.getLogger("eco2.worker")


def load_app(name: str) -> Any:
    """Returns the app that ``celery --app`` finds by this name."""
    # Before the import: a task that is used while its module loads keeps the settings of that moment.
    limit = os.environ.get("ECO2_LONGEST_TASK_SECONDS")
    eco2_settings.change_defaults({**DEFAULTS, "task_time_limit": int(limit) if limit else None})
    # A task that sends the next one waits for the end of a broker's alarm. An error would break its chain.
    eco2_settings.OPTION_DEFAULTS["broker_transport_options"].clear()
    sys.path.insert(0, os.getcwd())
    app = find_app(name)
    if os.environ.get("CELERY_RESULT_BACKEND", "").startswith("sentinel://"):
        _retry_during_failover()
    if os.geteuid() != 0:
        # Celery mistakes a group without a name for root's group, and refuses to start if the app accepts pickle.
        worker_command.check_privileges = lambda *_, **__: None
    app.steps["consumer"].add(_DeclareDelayQueues)
    signals.task_received.connect(_reset_delivery_info)
    signals.worker_init.connect(_prepare_worker)
    return app


def is_solo(worker: Any) -> bool:
    return issubclass(concurrency.get_implementation(worker.pool_cls), solo.TaskPool)


def _prepare_worker(sender: Any, **_: Any) -> None:
    _refuse_other_queues(list(sender.app.amqp.queues.consume_from))
    Consumer.on_decode_error = _reject_undecodable
    if is_solo(sender):
        # No heartbeat is sent while a task runs. The broker would close the connection and deliver the task again.
        eco2_settings.OVERRIDES["broker_heartbeat"] = 0


def _refuse_other_queues(own_queues: list[str]) -> None:
    """Rejects ``add_consumer`` for other queues. The broker would close the channel after every reconnection."""

    def add_consumer(state: Any, queue: str, *_: Any, **__: Any) -> Any:
        if queue not in own_queues:
            return control.nok(
                f"This worker may consume only {', '.join(own_queues)}: add {queue!r} to a Worker's queues."
            )
        return subscribe(state, queue)

    subscribe = control.Panel.data["add_consumer"]
    control.Panel.data["add_consumer"] = add_consumer


def _reject_undecodable(_: Any, message: Any, error: Exception) -> None:
    """Makes the message a dead letter. Celery would acknowledge it, which deletes it."""
    log.error("A message cannot be decoded and becomes a dead letter: %r", error)
    message.reject()


def _retry_during_failover() -> None:
    """Makes Redis' refusals during a failover count as connection errors.

    A primary without replicas refuses writes, and a replica without a primary refuses reads. Celery would drop the
    result. After a connection error, it asks the Sentinels again and retries.
    """
    from redis import connection, exceptions

    refusals = dict.fromkeys(("NOREPLICAS", "MASTERDOWN"), exceptions.ConnectionError)
    connection.DefaultParser.EXCEPTION_CLASSES.update(refusals)


class _DeclareDelayQueues(bootsteps.StartStopStep):  # type: ignore[misc]
    """Declares the queues in which delayed tasks wait, before the worker consumes.

    Celery does the same, but only logs a failure. A task with a countdown would then be confirmed and dropped.
    """

    requires = ("celery.worker.consumer.tasks:Tasks",)

    def start(self, consumer: Any) -> None:
        app = consumer.app
        with app.connection_for_write() as connection:
            connection.connect()
            delays.declare_native_delayed_delivery_exchanges_and_queues(connection, "quorum")
            for queue in app.amqp.queues.values():
                delays.bind_queue_to_native_delayed_delivery_exchange(connection, queue)


def _reset_delivery_info(request: Any, **_: Any) -> None:
    """Makes a task look as if it had been sent straight to its queue, which is where its retries then go.

    Otherwise Celery sends a delayed retry to the default queue, and the broker drops one that has been delayed before.
    """
    delivery_info = request.delivery_info
    delivery_info.update(exchange="", routing_key=_DELAY.sub("", delivery_info["routing_key"]))
    request.request_dict.pop("x-death", None)
