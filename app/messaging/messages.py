"""Validates task calls and task messages. Senders and workers apply the same rules.

Celery's protocol is described at https://docs.celeryq.dev/en/stable/internals/protocol.html
"""

from collections.abc import Container, Mapping
from typing import Any

from app import topology
from app.messaging.routes import TASKS, find_route
from app.messaging.unsupported import Unsupported, check_options

_USED_HEADERS = (
    "lang",
    "task",
    "id",
    "root_id",
    "parent_id",
    "shadow",
    "origin",
    "group",
    "retries",
    "argsrepr",
    "kwargsrepr",
)
UNUSED_HEADERS = frozenset(
    (
        "eta",
        "expires",
        "timelimit",
        "ignore_result",
        "compression",
        "group_index",
        "replaced_task_nesting",
        "stamped_headers",
        "stamps",
    )
)
"""The optional headers of features that are off. They are not sent, because every hop would encode and decode them."""
_CELERY_HEADERS = UNUSED_HEADERS.union(_USED_HEADERS)

DELIVERY_COUNT = "x-delivery-count"
"""The broker's count of failed deliveries. The header is absent on the first delivery."""
DELIVERY_HEADERS = (DELIVERY_COUNT, "x-acquired-count")
"""Headers that describe one delivery, and must not be copied to a republished message."""
DEATHS = ("x-death", "x-first-death-", "x-last-death-")
"""The prefixes of the headers in which the broker records dead-lettering."""

_OPTIONS_IN_HEADERS = ("eta", "expires", "group", "timelimit", "compression")

_ONE_ARGUMENT_TASKS = (
    topology.VISION,
    topology.RULE,
    topology.ANSWER,
    topology.REWARD_TASK,
    topology.WEBHOOK_TASK,
    topology.REPLAY_TASK,
)


def check_call(
    name: object, args: object, kwargs: object, options: Mapping[str, Any], registered: Container[str]
) -> topology.Task:
    """Validates a call and returns its route. ``options`` are those of ``apply_async``. Raises ``Unsupported``."""
    route = _resolve_route(str(name), options, registered)
    has_other_arguments = kwargs or (args and not (isinstance(args, list | tuple) and len(args) == 1))
    if has_other_arguments and route in _ONE_ARGUMENT_TASKS:
        raise Unsupported(f"{route.name} takes one positional argument or none, and no keyword arguments.")
    check_options(route, options)
    if reserved := sorted(_CELERY_HEADERS.intersection(options.get("headers") or ())):
        raise Unsupported(f"The header {reserved[0]!r} belongs to Celery's protocol, and cannot be set.")
    return route


def _resolve_route(name: str, options: Mapping[str, Any], registered: Container[str]) -> topology.Task:
    if name in TASKS or (name in registered and not is_built_in(name)):
        return find_route(name)
    match options:
        case {"exchange": str(exchange), "routing_key": str(queue)} if exchange and queue:
            # A newer release has added this task to a chain.
            return topology.Task(name=name, exchange=exchange, queue=queue, ladder=())
    raise Unsupported(f"There is no task {name!r:.60} in app/tasks.py. app/topology.py has {', '.join(TASKS)}.")


def is_built_in(name: str) -> bool:
    """Returns whether this is one of the tasks with which Celery implements groups, chords and results."""
    return name.startswith("celery.")


def check_chain(following: object, registered: Container[str]) -> list[topology.Task]:
    """Validates the signatures that follow a task in a chain, and returns their routes. Raises ``Unsupported``."""
    if not isinstance(following, list | tuple):
        raise Unsupported("A chain is a list of signatures.")
    return [_check_link(link, registered) for link in following]


def _check_link(link: object, registered: Container[str]) -> topology.Task:
    if not isinstance(link, dict) or not isinstance(link.get("options") or {}, dict) or link.get("subtask_type"):
        raise Unsupported("A chain is made of single tasks, without groups and chords.")
    options = dict(link.get("options") or {})
    countdown = options.pop("countdown", None)
    route = check_call(link.get("task"), (), {}, options, registered)
    if (link.get("args") or link.get("kwargs") or link.get("immutable") or countdown) and route in _ONE_ARGUMENT_TASKS:
        raise Unsupported(
            f"In a chain, {route.name} receives the result of the previous task. "
            "Its signature must be .s() without arguments or a countdown, and not .si()."
        )
    return route


def check_message(headers: Mapping[str, Any], document: object, registered: Container[str] = ()) -> None:
    """Validates a message whose JSON body is already decoded. Raises ``Unsupported``.

    Celery would acknowledge an expired message without running it, and hold one with an ETA in the worker.
    """
    match document:
        case [list(args), dict(kwargs), dict(embedded)]:
            options = embedded | {name: headers.get(name) for name in _OPTIONS_IN_HEADERS}
        case _:
            raise Unsupported("The message's body is not in Celery's task format.")
    retries = headers.get("retries") or 0
    if not isinstance(headers.get("id"), str) or not isinstance(retries, int) or retries < 0:
        raise Unsupported("The message's ID or its count of retries cannot be read.")
    check_call(headers.get("task"), args, kwargs, options, registered)
    check_chain(embedded.get("chain") or [], registered)


def select_custom_headers(headers: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the headers that a retry keeps, which are those that neither Celery nor the broker has added."""
    return drop_broker_headers({name: value for name, value in headers.items() if name not in _CELERY_HEADERS})


def drop_broker_headers(headers: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in headers.items() if not name.startswith((*DELIVERY_HEADERS, *DEATHS))}
