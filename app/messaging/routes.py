"""Chooses a task's queue, and the retry queue in which a delayed message waits."""

from dataclasses import replace
from typing import Any

from app import topology
from app.messaging.unsupported import Unsupported

TASKS = {task.name: task for task in (*topology.TASKS, topology.REPLAY_TASK)}


def find_route(name: str) -> topology.Task:
    """Returns a task's declaration. An undeclared task gets the default queue, and the retry queues of its worker."""
    return TASKS.get(name) or replace(topology.REPLAY_TASK, name=name, ladder=topology.REWARD_LADDER)


def may_publish(user: str, exchange: str) -> bool:
    """Returns False if the topology declares this RabbitMQ user, and does not let it publish to the exchange."""
    return all(exchange in service.publishes for service in topology.SERVICES if service.name == user)


def fit_countdown(route: topology.Task, countdown: float) -> float:
    """Returns the nearest countdown with which the task's own worker can repeat it."""
    seconds = [retry.delay.total_seconds() for retry in route.delays]
    if not seconds:
        return countdown
    if countdown <= 0 and not may_publish(route.worker, route.exchange):
        return seconds[0]
    return min(countdown, seconds[-1])


def build_publish_options(route: topology.Task, countdown: float | None) -> dict[str, Any]:
    """Returns Celery's routing options. A countdown selects a retry queue, because an ETA would wait in a worker."""
    options = {"queue": None, "exchange": route.exchange, "routing_key": route.queue}
    if countdown is None or countdown <= 0:
        return options
    for retry in route.delays:
        if retry.delay.total_seconds() >= countdown:
            return options | {"exchange": retry.name, "expiration": retry.delay.total_seconds()}
    names = ", ".join(retry.name for retry in route.delays) or "none"
    raise Unsupported(
        f"The 'countdown' of {countdown:g} s is longer than the retry queues of {route.name} ({names}). "
        "Add a delay to the task in app/topology.py."
    )
