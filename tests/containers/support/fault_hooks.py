"""Runs an app program with faults injected at exact points of a scan: ``python -m fault_hooks app.api``.

The test containers mount this file. A scan's image URL selects the fault: ``?fault=<point>&action=<action>&times=<n>``.
The Redis key ``fault-seen:<scan>:<point>`` counts how often the scan reached that point.
"""

import os
import runpy
import sys
import time
from collections.abc import Callable
from enum import StrEnum
from functools import cache
from typing import Any
from urllib.parse import parse_qs, urlsplit

from celery import signals, states
from redis import Redis, RedisError

from app.api.relay import Relay
from app.settings import Settings
from app.state.connection import connect_redis
from app.state.record import STEP_OF_QUEUE, task_key
from app.state.steps import StepStore
from app.tasks import StepTask

KILLED = 128 + 9
"""The exit code of a container that was killed by SIGKILL."""

_CONNECTIONS = 64
_PAUSE_SECONDS_MAX = 120
_SOON_SECONDS = 0.5


class Point(StrEnum):
    """A point at which a fault can be injected. Points within a step are written ``<step>.<point>``."""

    RELAYED = "relayed"
    """The API has published the scan, but its entry is still in the outbox."""
    BEGUN = "begun"
    """A step has acquired its lease and is starting."""
    ANSWERED = "answered"
    """A step has its output, but has not stored it yet."""
    STORED = "stored"
    """The output is stored, but the next task is not yet published."""
    RELEASED = "released"
    """A step has failed, but its retry is not yet published."""
    PUBLISHED = "published"
    """The next task or the retry is published, but the message is not yet acknowledged."""


class Action(StrEnum):
    KILL = "kill"
    """Exits as if killed. A container's PID 1 cannot receive SIGKILL from inside the container."""
    PAUSE = "pause"
    """Waits up to two minutes for the key ``fault-go:<scan>`` to exist."""


@cache
def redis() -> Redis:
    return connect_redis(Settings(), _CONNECTIONS)


@cache
def fault_parameters(scan_id: str) -> dict[str, list[str]]:
    """Returns the scan's fault parameters. They are cached, because a test may freeze Redis during a step."""
    # The record loses its URL when the scan completes, and another process may still reach a fault point.
    copy = f"fault-url:{scan_id}"
    address = redis().hget(task_key(scan_id), "image_url") or redis().get(copy)
    parameters = parse_qs(urlsplit(address.decode() if isinstance(address, bytes) else "").query)
    if "fault" in parameters:
        redis().set(copy, address, ex=600)
    return parameters


def is_requested(scan_id: str, point: str) -> bool:
    """Returns False while Redis is down. Raising would dead-letter a message that the worker correctly deferred."""
    try:
        return fault_parameters(scan_id).get("fault") == [point]
    except RedisError:
        return False


def inject_fault(scan_id: str, point: str) -> None:
    """Injects the requested fault when a scan reaches ``point``."""
    if not is_requested(scan_id, point):
        return
    seen = int(redis().incr(f"fault-seen:{scan_id}:{point}"))
    if seen > int(fault_parameters(scan_id)["times"][0]):
        return
    if fault_parameters(scan_id)["action"] == [Action.KILL]:
        os._exit(KILLED)
    end = time.monotonic() + _PAUSE_SECONDS_MAX
    while not redis().exists(f"fault-go:{scan_id}") and time.monotonic() < end:
        time.sleep(0.05)


def with_fault_point(method: Callable[..., Any], *, after: Point) -> Any:
    """Adds a fault point to a method of the step store or the relay.

    Its first argument is a scan ID or a lease.
    """

    def struck(self: Any, scan: Any, *args: Any, **kwargs: Any) -> Any:
        scan_id = getattr(scan, "task_id", scan)
        step = getattr(scan, "step", None)
        prefix = f"{step}." if step else ""
        result = method(self, scan, *args, **kwargs)
        inject_fault(scan_id, prefix + after)
        return result

    return struck


def with_work_points(run_once: Callable[..., Any]) -> Any:
    """Adds fault points before and after the work of every step."""

    def struck(task: StepTask, work: Callable[..., Any], scan_id: str) -> Any:
        def work_with_faults(*args: Any) -> Any:
            inject_fault(scan_id, f"{STEP_OF_QUEUE[task.route.queue]}.{Point.BEGUN}")
            outcome = work(*args)
            inject_fault(scan_id, f"{STEP_OF_QUEUE[task.route.queue]}.{Point.ANSWERED}")
            return outcome

        return run_once(task, work_with_faults, scan_id)

    return struck


def reach_publish_point(task: StepTask, args: list[str], state: str, **_: Any) -> None:
    if state != states.FAILURE:
        inject_fault(args[0], f"{STEP_OF_QUEUE[task.route.queue]}.{Point.PUBLISHED}")


def main() -> None:
    StepTask.run_once = with_work_points(StepTask.run_once)
    StepStore.finish = with_fault_point(StepStore.finish, after=Point.STORED)
    StepStore.release = with_fault_point(StepStore.release, after=Point.RELEASED)
    Relay.publish = with_fault_point(Relay.publish, after=Point.RELAYED)
    signals.task_postrun.connect(reach_publish_point)
    sys.argv = sys.argv[1:]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
