"""Finds unsupported options when a process starts, instead of when it first sends or retries a task.

A task's options are its attributes, whether a decorator, a base class, an annotation or a setting set them.
"""

import logging
from collections.abc import Iterator, Mapping
from typing import Any

from celery import Celery, Task
from celery.app.task import extract_exec_options

from app.messaging.configuration import build_task_config, check_config
from app.messaging.messages import check_call, is_built_in
from app.messaging.routes import build_publish_options, find_route, may_publish
from app.messaging.unsupported import NO_RESULTS, Unsupported, check_options

logger = logging.getLogger(__name__)

_BEAT = "celery-beat"
_RETRY_ARGUMENTS = ("args", "kwargs", "throw", "countdown", "max_retries")
"""``retry()`` passes all other arguments to ``apply_async``."""

_REQUIRED_OPTIONS = {
    "acks_late": (True, "a crash would lose the message, so make the task safe to repeat instead"),
    "acks_on_failure": (False, "failures become dead letters, so catch an exception that does not matter"),
}
_THREADS = "Tasks run in threads, which cannot be stopped or replaced."
_IGNORED_SETTINGS = {
    "task_compression": "Messages are plain JSON.",
    "worker_max_tasks_per_child": _THREADS,
    "worker_max_memory_per_child": _THREADS,
    "worker_cancel_long_running_tasks_on_connection_loss": _THREADS,
}


def check_application(app: Celery) -> None:
    """Raises ``Unsupported`` for an option that would fail or lose tasks, and warns of one that has no effect."""
    tasks = [task for name, task in app.tasks.items() if not is_built_in(name)]
    for task in tasks:
        _check_task(task)
        _check_retries(task)
    check_config(app.conf, build_task_config())
    for name, entry in app.conf.beat_schedule.items():
        try:
            _check_schedule_entry(entry, app)
        except Unsupported as error:
            raise Unsupported(f"The entry {name!r} of beat_schedule cannot be sent. {error.message}") from None
    for option, reason in _find_ignored_options(app, tasks):
        logger.warning("%s has no effect. %s", option, reason)


def _check_task(task: Task) -> None:
    check_options(find_route(task.name), extract_exec_options(task))
    for option, (required, reason) in _REQUIRED_OPTIONS.items():
        if bool(getattr(task, option)) != required:
            raise Unsupported(f"The option {option}={not required} of {task.name} is not supported: {reason}.")


def _check_retries(task: Task) -> None:
    route = find_route(task.name)
    options = getattr(task, "retry_kwargs", {})
    check_options(route, {name: value for name, value in options.items() if name not in _RETRY_ARGUMENTS})
    if route.delays or options.get("max_retries", task.max_retries) == 0:
        return
    waits = getattr(task, "retry_backoff", False) or options.get("countdown", task.default_retry_delay)
    if waits or not may_publish(route.worker, route.exchange):
        raise Unsupported(f"{task.name} has retries, but no retry queue. Give it a ladder in app/topology.py.")


def _check_schedule_entry(entry: Mapping[str, Any], app: Celery) -> None:
    options = dict(entry.get("options") or {})
    countdown = options.pop("countdown", None)
    route = check_call(entry.get("task"), entry.get("args"), entry.get("kwargs"), options, app.tasks)
    exchange = build_publish_options(route, countdown)["exchange"]
    if not may_publish(_BEAT, exchange):
        raise Unsupported(f"For {route.name}, add {exchange} to `publishes` of {_BEAT} in app/topology.py.")


def _find_ignored_options(app: Celery, tasks: list[Task]) -> Iterator[tuple[str, str]]:
    for setting, reason in _IGNORED_SETTINGS.items():
        if app.conf[setting]:
            yield f"Celery's setting {setting}", reason
    for task in tasks:
        if not task.ignore_result:
            yield f"The option ignore_result=False of {task.name}", NO_RESULTS
        if task.track_started:
            yield f"The option track_started=True of {task.name}", NO_RESULTS
