"""Rejects the options of a task call that this application does not support. See docs/reference/workers.md.

- With remote control, whoever can ping a worker can also stop it, or revoke a task, whose scan would never end.
- Results and events would copy return values, which include user IDs, to places that an erasure does not reach.
- Workers validate and route only the tasks of a chain, and not those of ``link`` and ``link_error``.
- A message with ``eta`` would wait in a worker, and Celery drops one with ``expires`` without a dead letter.
- Only the thread pool lets tasks share their worker's connections, metrics and heartbeat.
"""

from collections.abc import Mapping
from typing import Any

from click import ClickException

from app import topology

NO_RESULTS = "No results are kept. The status of a scan is at GET /task/{id}/status."
NO_CONTROL = "Workers have no remote control. They answer at /readyz and /metrics, and SIGTERM ends them."
NO_EVENTS = "Workers send no events. They have metrics, logs and traces."

_REASONS = {
    ("eta",): "use countdown, which waits in the task's retry queues",
    ("expires", "expiration"): "a message expires by the TTL of its queue",
    (
        "link",
        "link_error",
        "callbacks",
        "errbacks",
    ): "use a chain to run a next task, and failures become dead letters",
    ("group", "group_id", "chord"): "groups and chords need results, which are not kept",
    ("time_limit", "soft_time_limit", "timelimit"): "a thread cannot be stopped, so each call has its own timeout",
    ("queue", "exchange", "routing_key"): "each task goes to its own queue in app/topology.py",
    ("priority",): "give urgent tasks their own queue and worker in app/topology.py",
    ("delivery_mode",): "all messages are persistent",
    ("serializer", "compression"): "messages are plain JSON",
    ("connection", "producer", "publisher"): "messages are sent on the application's own connections",
}
_REASON_BY_OPTION = {option: reason for options, reason in _REASONS.items() for option in options}
_SUPPORTED_OPTIONS = frozenset(
    (
        *("task_id", "root_id", "parent_id", "shadow", "origin", "headers", "argsrepr", "kwargsrepr"),
        *("chain", "retries", "retry", "replaced_task_nesting", "task_type"),
        *("reply_to", "ignore_result", "result_cls", "add_to_parent"),
    )
)


class Unsupported(ClickException):
    """An unsupported Celery feature was used. The ``celery`` command prints the message without a traceback."""


def check_options(task: topology.Task, options: Mapping[str, Any]) -> None:
    """Validates the options of ``apply_async``, other than ``countdown``. Raises ``Unsupported``."""
    for option in sorted(options.keys() - _SUPPORTED_OPTIONS):
        if not _matches_default(task, option, options[option]):
            reason = f": {_REASON_BY_OPTION[option]}" if option in _REASON_BY_OPTION else ""
            raise Unsupported(f"The option {option!r:.60} of {task.name} is not supported{reason}.")


def _matches_default(task: topology.Task, option: str, value: object) -> bool:
    """Returns whether the option's value matches what the application does anyway."""
    match option:
        case "queue" | "routing_key":
            return value is None or getattr(value, "name", value) == task.queue
        case "exchange":
            return value is None or getattr(value, "name", value) == task.exchange
        case "serializer":
            return value in (None, "json")
        case "delivery_mode":
            return value in (None, 2, "persistent")
        case "expires" | "expiration":
            return value is None
        case "timelimit" if isinstance(value, list):
            return not any(value)
    return not value
