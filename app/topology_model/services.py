"""A service, and the RabbitMQ permissions that follow from its declaration."""

import re
import uuid
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from .tasks import Task

NOTHING = "^$"
"""The permission pattern that grants nothing. RabbitMQ treats an empty pattern the same, but this one is explicit."""


class Server(StrEnum):
    """A server other than RabbitMQ that a service can connect to."""

    REDIS = "redis"
    POSTGRES = "postgres"
    CHARACTER = "character"
    MODEL = "model"
    KAFKA = "kafka"
    """Its clients run only if Kafka is the event bus."""


@dataclass(frozen=True, kw_only=True)
class Service:
    """A service, its connections and its permissions on the broker. Its RabbitMQ user has the service's name.

    ``publishes`` lists exchanges, and ``consumes`` lists queues. ``listens`` lists fanout exchanges, for each of which
    every process declares one exclusive queue. A service may declare nothing else, so Celery's remote control is
    disabled (app/messaging/configuration.py).

    ``counts`` lists the queues whose length the service reads with a passive declare. Since RabbitMQ 4.2.7 and 4.3.1,
    that requires some permission on the queue. The service gets ``write``, which allows neither consuming from the
    queue nor changing it.
    """

    name: str
    namespace: str
    publishes: tuple[str, ...] = ()
    consumes: tuple[str, ...] = ()
    listens: tuple[str, ...] = ()
    counts: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    """The container's command. It is empty for a third-party image."""
    uses: tuple[Server, ...] = ()
    """The servers that the NetworkPolicies let it connect to."""
    logs_in_as: str | None = None
    """The service whose RabbitMQ user it shares, if it has no permissions of its own."""
    traced: bool = True
    """Whether it sends traces if the stack has a collector."""
    measured: bool = True
    """Whether Prometheus scrapes it."""
    is_job: bool = False

    @property
    def broker_user(self) -> str | None:
        """The name of its RabbitMQ user, or None if it does not connect to RabbitMQ."""
        has_permissions = any((self.publishes, self.consumes, self.listens, self.counts))
        return self.name if has_permissions else self.logs_in_as

    @property
    def configure(self) -> str:
        return any_of((), self._exclusive_queue_patterns)

    @property
    def write(self) -> str:
        # Binding a queue requires write permission on the queue and read permission on the exchange.
        return any_of((*self.publishes, *self.counts), self._exclusive_queue_patterns)

    @property
    def read(self) -> str:
        return any_of((*self.consumes, *self.listens), self._exclusive_queue_patterns)

    @property
    def _exclusive_queue_patterns(self) -> tuple[str, ...]:
        """The name patterns of the exclusive queues that the service declares."""
        return tuple(re.escape(f"{exchange}.") + _UNIQUE for exchange in self.listens)


_UNIQUE = "[0-9a-f-]{36}"


def anonymous_queue(exchange: str) -> str:
    """Returns a unique name for the queue through which one process listens to a fanout exchange."""
    return f"{exchange}.{uuid.uuid4()}"


def any_of(names: tuple[str, ...], patterns: tuple[str, ...] = ()) -> str:
    """Returns a regular expression that matches exactly one of ``names`` or ``patterns``."""
    alternatives = (*map(re.escape, names), *patterns)
    return f"^({'|'.join(alternatives)})$" if alternatives else NOTHING


def python_module(module: str, *arguments: str) -> tuple[str, ...]:
    """Returns the command that runs a module."""
    return ("python", "-m", module, *arguments)


def check_workers(tasks: Iterable[Task], services: Iterable[Service]) -> None:
    """Raises ``ValueError`` if no service would run a task."""
    consumed = {service.name: service.consumes for service in services}
    for task in tasks:
        if task.queue not in consumed.get(task.worker, ()):
            raise ValueError(
                f"The task {task.name} names the worker {task.worker!r}, which is not declared as a worker. "
                f"Correct the name, or add celery_worker({task.worker!r}) to ALL_SERVICES."
            )
