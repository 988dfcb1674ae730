"""A Celery app's vhost: its queues and exchanges, the users' permissions, and the matching Celery settings.

Workers declare Celery's own queues for delayed tasks (``celery_delayed_N``) and for remote control.
"""

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

import pulumi

from ..engine.inputs import derive
from ..rabbitmq.dead_letters import QUORUM_LIMITS, SIZE_LIMIT, UNLIMITED_DELIVERIES, dead_letter_queue
from ..rabbitmq.definitions import Binding, Definitions, Exchange, Policy, Queue, Rights, any_of, exactly
from .arguments import Worker

TASKS = "celery.tasks"
"""The exchange for tasks. It is a topic exchange, because Celery cannot delay tasks through a direct exchange."""
UNROUTED = "unrouted"
"""The exchange that receives tasks whose routing key matches no queue."""
DEAD = "dlx"

_MIN_TIMEOUT_SECONDS = 30 * 60
"""RabbitMQ's default consumer timeout."""
_SPARE_SECONDS = 5 * 60

_FIRST_DELAY = "celery_delayed_27"
_DELAYS = ("celery_delayed_([0-9]+|delivery)",)
_UUID = "[0-9a-f-]{36}"
_EVENTS = ("celeryev",)
"""The exchange of events. Celery declares it before it sends one."""
_CONTROL = (
    r"celery\.pidbox",
    r"reply\.celery\.pidbox",
    rf"{_UUID}\.reply\.celery\.pidbox",
    *_EVENTS,
    rf"celeryev\.{_UUID}",
)
"""The exchanges and queues that ``celery inspect``, ``revoke`` and events use."""
_OWN_CONTROL = (r"[^@]+@[^@]+\.celery\.pidbox",)
"""The queue on which a worker receives commands."""
_ANY_QUEUE = rf"(?!amq\.|dlq\.|{UNROUTED}$)[\w:.-]+"
"""Every name that a ``Worker``'s queue can have. ``check_queue_names`` reserves the excluded ones."""
_ANY_DEAD_LETTERS = r"dlq\.[\w:.-]+"


def worker_queues(workers: Iterable[Worker]) -> list[str]:
    return sorted({queue for worker in workers for queue in worker.queues})


def build_vhost_definitions(
    vhost: pulumi.Input[str], workers: Collection[Worker], dead_letter_policy: Mapping[str, pulumi.Input[str | int]]
) -> Definitions:
    queues = worker_queues(workers)
    dead = [dead_letter_queue(queue) for queue in queues]
    unrouted = dead_letter_queue(UNROUTED)
    dead_letter_limits = {**UNLIMITED_DELIVERIES, **SIZE_LIMIT, **dead_letter_policy}
    return Definitions(
        vhost=vhost,
        exchanges=(
            Exchange(name=TASKS, type="topic"),
            Exchange(name=DEAD, type="topic"),
            Exchange(name=UNROUTED, type="fanout"),
        ),
        queues=tuple(Queue(name=name) for name in (*queues, *dead, unrouted)),
        bindings=(
            *(Binding(exchange=TASKS, queue=name, routing_key=name) for name in queues),
            *(Binding(exchange=DEAD, queue=name, routing_key=name) for name in dead),
            Binding(exchange=UNROUTED, queue=unrouted),
        ),
        policies=(
            *(
                Policy(name=name, pattern=exactly(name), definition=_build_queue_limits(name, workers))
                for name in queues
            ),
            *(Policy(name=name, pattern=exactly(name), definition=dead_letter_limits) for name in (*dead, unrouted)),
            Policy(
                name=TASKS, pattern=exactly(TASKS), apply_to="exchanges", definition={"alternate-exchange": UNROUTED}
            ),
        ),
    )


def _build_queue_limits(queue: str, workers: Iterable[Worker]) -> dict[str, pulumi.Input[str | int]]:
    timeouts = [
        derive(_max_unacked_seconds, len(worker.queues), worker.prefetch, worker.longest_task_seconds)
        for worker in workers
        if queue in worker.queues
    ]
    return {
        "consumer-timeout": derive(lambda seconds: 1000 * max(seconds), timeouts),
        **QUORUM_LIMITS,
        "dead-letter-exchange": DEAD,
        "dead-letter-routing-key": dead_letter_queue(queue),
    }


def _max_unacked_seconds(queues: int, prefetch: int, task_seconds: int) -> int:
    """Returns how long a worker may hold a task. It prefetches from each queue, and the last task waits longest."""
    return max(queues * prefetch * task_seconds + _SPARE_SECONDS, _MIN_TIMEOUT_SECONDS)


def worker_permissions(name: str, namespace: pulumi.Input[str], own_queues: Sequence[str]) -> Rights:
    """Returns permissions to consume only ``own_queues``, and to delete none of the app's queues.

    They name no other worker's queue, because RabbitMQ closes a user's connections when its permissions change.

    Every worker may read all dead letters, so that they can be retried while their own workers are scaled to zero.
    Every worker also binds all queues to the delay exchange, which requires write permission on the queues and read
    permission on the exchange. It publishes the dead letter of a killed task without ``acks_late`` itself.
    """
    celery_internal = (*_DELAYS, *_CONTROL, *_OWN_CONTROL)
    return Rights(
        name=name,
        namespace=namespace,
        configure=any_of((), celery_internal),
        write=any_of((TASKS, DEAD), (_ANY_QUEUE, *celery_internal)),
        read=any_of((TASKS, *sorted(own_queues)), (_ANY_DEAD_LETTERS, *celery_internal)),
    )


def publisher_permissions(name: str, namespace: pulumi.Input[str], *, control: bool = False) -> Rights:
    """Returns permissions to send tasks and events (``task_send_sent_event``). Reading events requires ``control``."""
    commands = _CONTROL if control else _EVENTS
    return Rights(
        name=name,
        namespace=namespace,
        configure=any_of((), commands),
        write=any_of((TASKS, _FIRST_DELAY), commands),
        read=any_of((), _CONTROL if control else ()),
    )


def build_celery_settings(queues: Sequence[str], ca_certificate: str) -> str:
    """Returns JSON for ``app.conf.update``. Celery learns a queue's type from these settings, not from the broker."""
    declared = {"exchange": TASKS, "exchange_type": "topic", "queue_arguments": {"x-queue-type": "quorum"}}
    settings: dict[str, Any] = {
        "task_queues": {queue: {**declared, "routing_key": queue, "no_declare": True} for queue in queues},
        "task_create_missing_queues": False,
        "broker_transport_options": {"confirm_publish": True},
    }
    if ca_certificate:
        # With server_hostname=None, kombu checks the certificate against the host in the URL.
        trusted = {"cadata": ca_certificate, "check_hostname": True}
        settings["broker_use_ssl"] = {"context": trusted, "server_hostname": None}
    # In an app with Django's namespace, Celery before 5.7 prefers a name with that prefix, wherever it was set.
    return json.dumps(settings | {f"CELERY_{key.upper()}": value for key, value in settings.items()})
