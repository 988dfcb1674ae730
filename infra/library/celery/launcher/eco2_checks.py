"""Logs a warning for each app setting that cannot work, when a worker or beat starts.

These are not errors, because the rest of the app still works, and an affected send raises its own error.
``eco2_probes`` also serves them, for `eco2 deploy`, `eco2 rollback` and `eco2 doctor`.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator
from typing import Any

import celery
import eco2_sending  # type: ignore[import-not-found]
import eco2_settings  # type: ignore[import-not-found]
from celery import bootsteps, signals
from celery.app.routes import MapRoute
from kombu import serialization

NEWEST_TESTED_CELERY = (5, 7)

WARNINGS: list[str] = []
UNROUTABLE: dict[str, str] = {}
"""The queue of each task whose route leads to no workers. A route that no task uses is only a warning."""

log = logging.getLogger("eco2.settings")


def install_config_checks(app: Any, python_loads_hook: bool) -> None:
    own_queues: set[str] = set()

    class Checks(bootsteps.StartStopStep):  # type: ignore[misc]
        """Starts after the logging is set up and the app's signal handlers have run, and before the consumer."""

        def start(self, _: Any) -> None:
            _log_warnings(
                _check_celery_version(),
                _drop_added_queues(app, own_queues),
                _check_time_limits(app),
                _check_routes(app),
                _check_settings(app),
            )
            if not python_loads_hook:
                _log_warnings(_missing_hook_warning())

    app.steps["worker"].add(Checks)
    signals.worker_init.connect(lambda **_: own_queues.update(app.amqp.queues.consume_from), weak=False)
    signals.beat_init.connect(
        lambda sender, **_: _log_warnings(_check_celery_version(), _check_schedule(sender.scheduler)), weak=False
    )


def _log_warnings(*problems: Iterator[str]) -> None:
    for warnings in problems:
        try:
            for warning in warnings:
                _warn(warning)
        except Exception as error:  # An unusual value must not stop an app that Celery itself would run.
            _warn(f"Some of the app's settings could not be checked: {error!r}")


def _warn(warning: str) -> None:
    WARNINGS.append(warning)
    log.warning("%s", warning)


def _check_celery_version() -> Iterator[str]:
    if celery.VERSION[:2] > NEWEST_TESTED_CELERY:
        tested = ".".join(map(str, NEWEST_TESTED_CELERY))
        yield (
            f"The image has Celery {celery.__version__}, but Eco2 changes Celery's internals and is tested only up to "
            f"{tested}: install Celery {tested}, or update Eco2."
        )


def _drop_added_queues(app: Any, own_queues: set[str]) -> Iterator[str]:
    """Removes queues that the app's signal handlers have added. The broker would otherwise refuse the whole worker."""
    queues = app.amqp.queues
    for name in sorted(queues.consume_from.keys() - own_queues):
        queues.deselect(name)
        yield f"This worker does not consume the queue {name!r}, which the app has added: add it to a Worker's queues."
    for name in queues.keys() - eco2_settings.QUEUES.keys():
        del queues[name]


def _check_time_limits(app: Any) -> Iterator[str]:
    longest = int(os.environ["ECO2_LONGEST_TASK_SECONDS"])
    limits = {"task_time_limit": app.conf.task_time_limit, "task_soft_time_limit": app.conf.task_soft_time_limit}
    for name, task in _list_app_tasks(app).items():
        if _get_task_queue(app, name, task) in (None, *app.amqp.queues.consume_from):
            limits[f"The time_limit of {name}"] = task.time_limit
            limits[f"The soft_time_limit of {name}"] = task.soft_time_limit
    for source, seconds in limits.items():
        if seconds and seconds > longest:
            yield (
                f"{source} is {seconds:g} s, but this Worker's longest_task is {longest} s: raise longest_task, "
                "or a longer task can be killed by an update or start again while it runs."
            )


def _check_routes(app: Any) -> Iterator[str]:
    queue_by_source = {"task_default_queue": app.conf.task_default_queue}
    for route in _list_static_routes(app):
        for pattern, options in (*route.map.items(), *route.patterns.items()):
            queue = options if isinstance(options, str) else eco2_sending.route_queue_name(options, app.conf)
            if queue != app.conf.task_default_queue:
                queue_by_source[f"task_routes[{getattr(pattern, 'pattern', pattern)!r}]"] = queue
    queue_by_source.update(
        {
            f"The task {name}": queue
            for name, task in _list_app_tasks(app).items()
            if (queue := _get_queue_attribute(task))
        }
    )
    yield from _check_queues_have_workers(queue_by_source)
    for name, task in _list_app_tasks(app).items():
        # A task without a route of its own may get its queue with each send.
        if (queue := _get_task_queue(app, name, task)) != app.conf.task_default_queue:
            _record_if_unroutable(name, queue)


def _check_schedule(scheduler: Any) -> Iterator[str]:
    entries = scheduler.schedule
    queue_by_source = {f"The periodic task {name!r}": entry.options.get("queue") for name, entry in entries.items()}
    yield from _check_queues_have_workers(
        {source: getattr(queue, "name", queue) for source, queue in queue_by_source.items() if queue}
    )
    for entry in entries.values():
        queue = entry.options.get("queue")
        _record_if_unroutable(entry.task, getattr(queue, "name", queue))


def _record_if_unroutable(task: str, queue: str | None) -> None:
    if queue and queue not in eco2_settings.QUEUES:
        UNROUTABLE[task] = str(queue)


def _check_queues_have_workers(queue_by_source: dict[str, str]) -> Iterator[str]:
    for source, queue in queue_by_source.items():
        if queue not in eco2_settings.QUEUES:
            yield f"{source} names the queue {queue!r}, which has no workers: add it to a Worker, or sends to it fail."


def _check_settings(app: Any) -> Iterator[str]:
    conf = app.conf
    if conf.task_always_eager:
        yield "task_always_eager is on, so tasks run in the process that sends them: turn it off to use the workers."
    if str(conf.result_backend).startswith("rpc"):
        yield "The result backend rpc:// does not work, because it declares queues: use RedisResults or a database."
    content_type = serialization.registry.name_to_type.get(conf.task_serializer, conf.task_serializer)
    if not {conf.task_serializer, content_type} & set(conf.accept_content):
        yield f"accept_content lacks the serializer {conf.task_serializer!r}, so tasks become dead letters: add it."


def _missing_hook_warning() -> Iterator[str]:
    # Only pods that mount the hook have this variable.
    if "ECO2_BROKER_URL" in os.environ:
        yield (
            "This image's Python does not load the hook by itself, so only workers and beat can send tasks: "
            f"add {os.path.dirname(__file__)} to PYTHONPATH in the app's env."
        )


def _list_app_tasks(app: Any) -> dict[str, Any]:
    return {name: task for name, task in app.tasks.items() if not name.startswith("celery.")}


def _list_static_routes(app: Any) -> list[Any]:
    return [route for route in app.amqp.routes if isinstance(route, MapRoute)]


def _get_queue_attribute(task: Any) -> str | None:
    queue = getattr(task, "queue", None)
    return getattr(queue, "name", queue)


def _get_task_queue(app: Any, name: str, task: Any) -> str | None:
    """Returns the task's queue, or None if a router function decides it. Routers need the task's arguments."""
    if queue := _get_queue_attribute(task):
        return queue
    if len(_list_static_routes(app)) < len(app.amqp.routes):
        return None
    found: dict[str, Any] = next(filter(None, (route(name) for route in app.amqp.routes)), {})
    if key := getattr(task, "routing_key", None):
        found = {**found, "routing_key": key}
    return str(eco2_sending.route_queue_name(found, app.conf))
