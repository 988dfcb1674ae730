"""Celery's configuration, computed from the message topology.

Celery declares nothing. Its queues and exchanges are ``no_declare`` and have no arguments, so they cannot conflict with
the broker's (error 406), and Celery never creates its delayed-delivery queues.
"""

from collections.abc import Mapping
from typing import Any

from celery import signals
from kombu.entity import Exchange, Queue

from app import topology
from app.messaging.broker import CONNECT_SECONDS, TRANSPORT_OPTIONS, broker_tls, build_broker_url
from app.messaging.routes import TASKS
from app.messaging.unsupported import Unsupported
from app.settings import BrokerSettings

_HEARTBEAT_SECONDS = 30


def check_config(config: Mapping[str, Any], required: Mapping[str, Any]) -> None:
    """Raises ``Unsupported`` if one of the required settings was changed."""
    for name, value in required.items():
        if config[name] != value:
            raise Unsupported(f"Celery's setting {name} cannot be changed. See app/messaging/configuration.py.")


def build_broker_config(settings: BrokerSettings) -> dict[str, Any]:
    return {
        "broker_url": build_broker_url(settings),
        "broker_use_ssl": broker_tls(settings),
        "broker_connection_timeout": CONNECT_SECONDS,
        "broker_connection_retry_on_startup": True,
        "broker_connection_max_retries": None,
        # A queue or permission that is temporarily missing must not stop the worker.
        "broker_channel_error_retry": True,
        "broker_heartbeat": _HEARTBEAT_SECONDS,
        "broker_transport_options": dict(TRANSPORT_OPTIONS),
    }


def build_task_config() -> dict[str, Any]:
    types = {exchange.name: exchange.type for exchange in topology.EXCHANGES}
    exchanges = {name: Exchange(name, type.value, durable=True, no_declare=True) for name, type in types.items()}
    return {
        "task_queues": [
            Queue(task.queue, exchanges[task.exchange], routing_key=task.queue, no_declare=True)
            for task in TASKS.values()
        ],
        # Given only a queue, Celery would publish to the default exchange, which no service may write to.
        "task_routes": {task.name: {"exchange": task.exchange, "routing_key": task.queue} for task in TASKS.values()},
        "task_create_missing_queues": False,
        # The API would run the steps itself. In a unit test, call task.apply().
        "task_always_eager": False,
        "task_protocol": 2,
        "task_acks_late": True,
        # By default, Celery acknowledges the message of a failed task, which would never become a dead letter.
        "task_acks_on_failure": False,
        "worker_prefetch_multiplier": 1,
        # After a reconnect, Celery would lower the prefetch count, and could not raise it again on a quorum queue.
        "worker_enable_prefetch_count_reduction": False,
        # WORKER_CONCURRENCY or --concurrency sets the number of threads, and a thread cannot be stopped.
        "worker_concurrency": None,
        "task_time_limit": None,
        "task_soft_time_limit": None,
        # Whoever can ping a worker can also revoke its tasks, whose scans would never end.
        "worker_enable_remote_control": False,
        "worker_send_task_events": False,
        "task_send_sent_event": False,
        "accept_content": ["json"],
        # No results are stored, so beat need not schedule their cleanup.
        "task_ignore_result": True,
        "result_backend": None,
        "result_expires": None,
    }


@signals.setup_logging.connect
def _skip_celery_logging_setup(**_: Any) -> None:
    """Does nothing. Celery leaves logging alone if ``setup_logging`` has a receiver."""
