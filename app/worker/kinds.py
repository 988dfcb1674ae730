"""The kinds of workers. Each has its own tasks, settings and RabbitMQ user."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from celery import Task
from celery.utils.imports import symbol_by_name

from app import clients, topology
from app.messaging.messages import is_built_in
from app.messaging.routes import TASKS, find_route
from app.messaging.unsupported import Unsupported
from app.settings import RewardWorkerSettings, ScanWorkerSettings, WebhookWorkerSettings, WorkerSettings
from app.steps.base_tasks import BaseTask


@dataclass(frozen=True)
class WorkerKind:
    service: str
    """The service's name in app/topology.py, which is also its RabbitMQ user."""
    settings: type[WorkerSettings] = WorkerSettings
    preloads: tuple[Callable[[], object], ...] = ()
    """The clients to create before the worker becomes ready, so that no task waits for their imports."""
    waits_for_room: bool = True
    """Whether a task waits for room in a full queue. If False, the task's own message is dead-lettered."""

    @property
    def queues(self) -> tuple[str, ...]:
        return topology.worker_queues(self.service)

    def select_tasks(self, registered: Mapping[str, Task]) -> list[BaseTask]:
        """Returns the tasks that this worker may run. Raises ``Unsupported`` if one is missing or could be lost."""
        names = [name for name in {*TASKS, *registered} if find_route(name).worker == self.service]
        return [_get_task(name, registered) for name in sorted(names) if not is_built_in(name)]


def _get_task(name: str, registered: Mapping[str, Task]) -> BaseTask:
    task = registered.get(name)
    if task is None:
        raise Unsupported(f'app/topology.py declares {name}. Add @app.task(name="{name}") to app/tasks.py.')
    if not isinstance(task, BaseTask):
        raise Unsupported(f"The base class of {name} must derive from app.Task, which knows the retry queues.")
    if not issubclass(symbol_by_name(task.Request), symbol_by_name(BaseTask.Request)):
        raise Unsupported(f"The Request of {name} must derive from {BaseTask.Request}, which loses no message.")
    return task


KINDS = {
    # A worker that needs no settings of its own only has to be named by a task.
    **{task.worker.removesuffix("-worker"): WorkerKind(task.worker) for task in TASKS.values()},
    "scan": WorkerKind("scan-worker", ScanWorkerSettings, (clients.models, clients.step_store)),
    "reward": WorkerKind("reward-worker", RewardWorkerSettings, (clients.rewards, clients.replayer)),
    # If it waited for room, one receiver's long outage could fill a retry queue and block all other webhooks.
    "webhook": WorkerKind("webhook-worker", WebhookWorkerSettings, (clients.webhook_sender,), waits_for_room=False),
}


def choose_kind_and_queues(
    user: str, wanted: Collection[str] | None, excluded: Collection[str]
) -> tuple[WorkerKind, list[str]]:
    """Returns the worker kind and queues for Celery's -Q and -X. Without -Q, the RabbitMQ user determines them."""
    user_kinds = [kind for kind in KINDS.values() if kind.service == user]
    choices = "; ".join(f"{','.join(kind.queues)} as {kind.service}" for kind in KINDS.values())
    if not wanted and not user_kinds:
        raise Unsupported(f"The RabbitMQ user {user} is not a worker's user. Choose the queues with -Q: {choices}.")
    queues = [queue for queue in dict.fromkeys(wanted or user_kinds[0].queues) if queue not in excluded]
    matching = [kind for kind in KINDS.values() if set(queues) <= set(kind.queues)]
    if len(matching) != 1:
        raise Unsupported(f"A worker takes one or more queues out of one of these sets: {choices}.")
    [kind] = matching
    if user != kind.service and any(service.name == user for service in topology.SERVICES):
        raise Unsupported(f"The broker's user {user} may not read {queues[0]}. {kind.service} may.")
    return kind, queues
