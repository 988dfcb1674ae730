"""Records which time limits a call has set. Celery's own header mixes them with those of the task."""

from __future__ import annotations

from typing import Any

from celery.app.base import Celery

_HEADER = "eco2_call_timelimit"
_OPTIONS = ("time_limit", "soft_time_limit")


def install_recording() -> None:
    send = Celery.send_task

    def send_with_call_limits(app: Any, *args: Any, **options: Any) -> Any:
        if any(limits := _find_call_limits(options)):
            options["headers"] = {**(options.get("headers") or {}), _HEADER: limits}
        return send(app, *args, **options)

    Celery.send_task = send_with_call_limits


def read_call_limits(headers: dict[str, Any]) -> Any:
    """Returns a value for Celery's header ``timelimit`` that leaves the other limits to the task and its worker."""
    return headers.get(_HEADER, [None, None])


def _find_call_limits(options: dict[str, Any]) -> list[float | None]:
    task = options.get("task_type")
    limits = [options.get(name) for name in _OPTIONS]
    # A retry repeats the limits of the running task's message, and also its headers.
    if task and options.get("retries") and limits == list(task.request.timelimit or ()):
        return []
    return [None if options.get(name) == getattr(task, name, None) else options.get(name) for name in _OPTIONS]
