"""Loads the user's app, and makes it fit quorum queues that it may not declare."""

from __future__ import annotations

import json
import os
import re
import sys
from typing import Any

from celery import bootsteps, signals
from celery.app import base, defaults
from celery.app.utils import find_app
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
    # RabbitMQ 4.3 refuses queues that are neither durable nor exclusive.
    "control_queue_exclusive": True,
    "event_queue_exclusive": True,
}
"""They take the place of Celery's defaults, so the app's own settings win."""

_DELAY = re.compile(rf"^([01]\.){{{delays.MAX_NUMBER_OF_BITS_TO_USE}}}")
"""The routing key of a delayed task begins with the binary digits of its seconds."""


def load(name: str) -> Any:
    """The app that ``celery --app`` finds by this name."""
    # Before the import: a task that is used while its module loads keeps the settings of that moment.
    limit = os.environ.get("ECO2_LONGEST_TASK_SECONDS")
    _change_defaults({**DEFAULTS, "task_time_limit": int(limit) if limit else None})
    sys.path.insert(0, os.getcwd())
    app = find_app(name)
    _impose(app, json.loads(os.environ["ECO2_CELERY_SETTINGS"]))
    if os.environ.get("CELERY_RESULT_BACKEND", "").startswith("sentinel://"):
        _retry_during_failover()
    app.steps["consumer"].add(_Delays)
    base.calculate_routing_key = _delayed_routing_key
    signals.task_received.connect(_forget_the_way)
    return app


def _change_defaults(changed: dict[str, Any]) -> None:
    defaults.DEFAULTS.update(changed)
    # For apps that use the names of Celery 3.
    old_names = defaults._TO_OLD_KEY
    defaults._OLD_DEFAULTS.update({old_names.get(key, key): value for key, value in changed.items()})


def _impose(app: Any, settings: dict[str, Any]) -> None:
    """``settings`` say what the broker has, so they win over the app's own."""
    for options in {"broker_transport_options", "result_backend_transport_options"} & settings.keys():
        settings[options] = {**app.conf[options], **settings[options]}
    app.conf.update(settings)
    if app.namespace:
        app.conf.update({f"{app.namespace}_{key}".upper(): value for key, value in settings.items()})
    # It may have been made of the former settings already.
    vars(app).pop("amqp", None)
    for queue in app.amqp.queues.values():
        # Older versions of kombu do not read this from the settings.
        queue.no_declare = True


def _retry_during_failover() -> None:
    """A primary without replicas refuses writes, and a replica without a primary refuses reads.

    Celery would give the result up. After an error of the connection it asks the Sentinels and tries again.
    """
    from redis import connection, exceptions

    refusals = dict.fromkeys(("NOREPLICAS", "MASTERDOWN"), exceptions.ConnectionError)
    connection.DefaultParser.EXCEPTION_CLASSES.update(refusals)


class _Delays(bootsteps.StartStopStep):  # type: ignore[misc]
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


def _delayed_routing_key(countdown: int, routing_key: str) -> str:
    """The broker delays by whole seconds, and kombu refuses less than one: ``retry(countdown=0.5)`` would fail."""
    return str(delays.calculate_routing_key(max(countdown, 1), routing_key))


def _forget_the_way(request: Any, **_: Any) -> None:
    """Makes a task look as if it had been sent straight to its queue, which is where its retries then go.

    Otherwise Celery sends a delayed retry to the default queue, and the broker drops one that has been delayed before.
    """
    way = request.delivery_info
    way.update(exchange="", routing_key=_DELAY.sub("", way["routing_key"]))
    request.request_dict.pop("x-death", None)
