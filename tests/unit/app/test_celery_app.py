"""Checks Celery's configuration against the topology that it is derived from."""

from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any

import pytest
from celery.worker.consumer.tasks import Tasks

from app import topology
from app.celery import Application
from app.worker.kinds import KINDS, WorkerKind


@pytest.fixture
def celery(environment: Mapping[str, str]) -> Application:
    return Application()


def test_prefetch_is_per_consumer(celery: Application) -> None:
    transport = celery.connection_for_read().transport
    broker: Any = SimpleNamespace(server_properties={"product": "RabbitMQ", "version": "4.0.5"})
    connection = SimpleNamespace(
        transport=transport, qos_semantics_matches_spec=transport.qos_semantics_matches_spec(broker)
    )
    consumer = SimpleNamespace(app=celery, connection=connection)
    assert Tasks.qos_global(None, consumer) is False, "quorum queues reject a global prefetch limit (error 540)"


def test_celery_declares_no_queues(celery: Application) -> None:
    for queue in celery.amqp.queues.values():
        assert queue.no_declare, f"Celery would declare {queue.name}, which can fail with error 406"
        assert queue.exchange.no_declare
        assert not queue.queue_arguments, "Celery would detect a quorum queue and declare 28 delay queues"
    assert not celery.conf.task_create_missing_queues
    assert not celery.conf.worker_enable_remote_control


@pytest.mark.parametrize("kind", KINDS.values(), ids=list(KINDS))
def test_worker_queues_are_configured_permitted_and_implemented(celery: Application, kind: WorkerKind) -> None:
    [consumes] = [known.consumes for known in topology.SERVICES if known.name == kind.service]
    assert set(kind.queues) <= set(consumes) & set(celery.amqp.queues)
    assert {task.route.queue for task in kind.select_tasks(celery.tasks)} == set(kind.queues)


def test_every_task_queue_has_worker() -> None:
    assert {queue for kind in KINDS.values() for queue in kind.queues} == {
        *(task.queue for task in topology.TASKS),
        topology.DEFAULT_QUEUE,
    }


def test_celery_enables_publisher_confirms(celery: Application) -> None:
    assert celery.connection_for_write().transport_options["confirm_publish"]


def test_broker_password_allows_special_characters(celery: Application) -> None:
    connection = celery.connection_for_write()
    assert (connection.userid, connection.password, connection.virtual_host) == ("scan-api", "b@/ker", topology.VHOST)


def test_result_backend_is_disabled(celery: Application) -> None:
    assert not celery.conf.result_backend
    assert not celery.conf.result_expires, "beat would schedule Celery's result cleanup"
