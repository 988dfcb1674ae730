"""The timeout of a model call, and what a long one needs from the broker."""

from collections.abc import Collection
from dataclasses import replace
from datetime import timedelta

from .definitions import Definitions
from .tasks import Task

DEFAULT_SECONDS = 60
"""Pulumi.yaml, compose.yaml and infra/config cannot import this value, so a test compares their defaults with it."""

BROKER_CONSUMER_TIMEOUT = timedelta(minutes=30)


def fit_queues(definitions: Definitions, steps: Collection[Task], seconds: float) -> Definitions:
    """Returns the definitions, with a longer consumer timeout for the steps' queues if the broker's own is too short.

    A worker prefetches from each step's queue, so a message may wait for a task of every other step before its own.
    """
    needed = len(steps) * (timedelta(seconds=seconds) + timedelta(minutes=1))
    if needed <= BROKER_CONSUMER_TIMEOUT:
        return definitions
    names = {task.queue for task in steps}
    queues = (replace(queue, consumer_timeout=needed) if queue.name in names else queue for queue in definitions.queues)
    return replace(definitions, queues=tuple(queues))
