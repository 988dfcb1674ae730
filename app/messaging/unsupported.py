"""What Celery can be asked for and this application does not do. Senders and workers refuse it by the same rules.

docs/explanation/architecture.md has the list, and what stands in for each feature.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from click import ClickException

from app import topology

TASKS = {task.name: task for task in (*topology.TASKS, topology.REPLAY_TASK)}

NO_RESULTS = "No results are kept. The status of a scan is at GET /task/{id}/status."
NO_CONTROL = "Workers have no remote control. They answer at /readyz and /metrics, and SIGTERM ends them."
NO_EVENTS = "Workers send no events. They have metrics, logs and traces."
NO_DECORATOR = (
    "A task is a Task in app/topology.py, and a function that is given to app.worker.tasks.register. "
    "That function returns Retry in place of calling self.retry()."
)

_REASONS = {
    ("countdown", "eta"): "a task waits only in the retry queues of its ladder",
    ("expires", "expiration"): "a message expires by the TTL of its queue",
    (
        "link",
        "link_error",
        "callbacks",
        "errbacks",
    ): "only a chain leads on, and failures become dead letters",
    ("group", "group_id", "chord"): "groups and chords need results, which are not kept",
    ("time_limit", "soft_time_limit", "timelimit"): "a thread cannot be stopped, so each call has its own timeout",
    ("queue", "exchange", "routing_key"): "each task goes to its own queue in app/topology.py",
    ("serializer", "compression"): "messages are plain JSON",
    ("connection", "producer", "publisher"): "messages go by the application's own connections",
}
_WHY = {option: reason for options, reason in _REASONS.items() for option in options}
_HARMLESS = frozenset(("task_id", "root_id", "parent_id", "reply_to", "ignore_result"))
"""Celery adds these by itself. The last two are about results."""


class Unsupported(ClickException):
    """Says what is refused, and why. The ``celery`` command prints it without a traceback."""


def check_call(name: object, args: object, kwargs: object, options: Mapping[str, Any]) -> topology.Task:
    """The task that is called. ``options`` are those of Celery's ``apply_async``. Raises ``Unsupported``."""
    task = TASKS.get(name) if isinstance(name, str) else None
    if task is None:
        raise Unsupported(f"There is no task {name!r:.60}. app/topology.py has {', '.join(TASKS)}.")
    if kwargs or (args and not (isinstance(args, list | tuple) and len(args) == 1)):
        raise Unsupported(f"{task.name} takes one positional argument or none, and no keyword arguments.")
    for option in sorted(options.keys() - _HARMLESS):
        if not _is_usual(task, option, options[option]):
            why = f": {_WHY[option]}" if option in _WHY else ""
            raise Unsupported(f"The option {option!r:.60} of {task.name} is not supported{why}.")
    return task


def _is_usual(task: topology.Task, option: str, value: object) -> bool:
    """Whether the value asks for what is done anyway."""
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


def check_chain(following: Sequence[object]) -> None:
    """Of the signatures that come after a task. Raises ``Unsupported``."""
    for link in following:
        options = link.get("options") or {} if isinstance(link, dict) else None
        if not isinstance(link, dict) or not isinstance(options, dict) or link.get("subtask_type"):
            raise Unsupported("A chain is made of single tasks, without groups and chords.")
        task = check_call(link.get("task"), (), {}, options)
        if link.get("args") or link.get("kwargs") or link.get("immutable"):
            raise Unsupported(
                f"In a chain, {task.name} is given what the task before it hands on. "
                "Its signature must be .s() without arguments, and not .si()."
            )
