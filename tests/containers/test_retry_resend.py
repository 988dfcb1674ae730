"""The broker resends a retry within seconds if its work queue was not running when the retry became due.

A restart causes this only if the retry queue happens to start first, so the test stops the work queue itself.
"""

import uuid
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from app import topology
from tests.common.clients import Broker, wait_for
from tests.containers.support.application import Application

pytestmark = pytest.mark.long

RETRY = topology.SCAN_LADDER[0].name
RESEND_SECONDS = 40
"""With RabbitMQ's default, the resend takes at least 180 seconds."""


@contextmanager
def new_queue(broker: Broker) -> Iterator[str]:
    """Provides a queue to which the retry queue has not yet forwarded anything, as after a restart."""
    name = f"test.{uuid.uuid4().hex}"
    path = f"/api/queues/{broker.vhost}/{name}"
    broker.http.put(path, json={"durable": True, "arguments": {"x-queue-type": "quorum"}}).raise_for_status()
    try:
        yield name
    finally:
        broker.http.delete(path).raise_for_status()


@contextmanager
def stopped(application: Application, queue: str) -> Iterator[None]:
    """Stops the quorum queue's only replica during the block."""
    replica = f"{{'{topology.VHOST}_{queue}', node()}}"
    application.rabbitmqctl("eval", f"ok = ra:stop_server(quorum_queues, {replica}).")
    try:
        yield
    finally:
        application.rabbitmqctl("eval", f"ok = ra:restart_server(quorum_queues, {replica}).")


def test_retry_arrives_soon_after_its_work_queue_starts(application: Application, broker: Broker) -> None:
    with new_queue(broker) as late, new_queue(broker) as running:
        with stopped(application, late):
            broker.publish(RETRY, late, "retry")
            # Retries are forwarded in order, so the marker's arrival shows that the first one was refused.
            broker.publish(RETRY, running, "marker")
            wait_for("the marker", lambda: broker.messages(running))

        assert len(wait_for("the resent retry", lambda: broker.messages(late), RESEND_SECONDS)) == 1
