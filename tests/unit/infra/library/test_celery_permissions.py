"""Tests that the permissions of a ``CeleryApp``'s users are narrow, and do not depend on other workers' queues."""

import re
from typing import Any

import pytest
from eco2 import Beat, Flower, Web, Worker

from infra.library.celery import vhost
from infra.library.rabbitmq.dead_letters import dead_letter_queue
from tests.common.infra.celery_app import app
from tests.common.recording import record


def record_permissions(**workers: Worker) -> dict[str, Any]:
    def program() -> None:
        shop = app(workers=workers, beat=Beat(), web=Web(["serve"]), flower=Flower(), migrate=["migrate"])
        shop.publisher("api", namespace="api")

    return {permission.metadata["name"]: permission.spec for permission in record(program).of_kind("Permission")}


def list_rights(name: str) -> set[str]:
    """Returns what the worker of the queue ``celery`` may do with a queue or exchange."""
    rights = vhost.worker_permissions("worker", "shop", ["celery"])
    return {right for right in ("configure", "write", "read") if re.search(getattr(rights, right), name)}


def test_permissions_stay_the_same_when_another_worker_gets_a_queue() -> None:
    before = record_permissions(default=Worker(queues=["celery", "mail"]))
    after = record_permissions(default=Worker(queues=["mail", "celery"]), reports=Worker(queues=["reports"]))
    assert after.pop("shop-worker-reports")
    assert after == before


@pytest.mark.parametrize(
    "queue", ["reports", "celery2", "my-celery", "dlq", "amq", "DLQ.x", "x.dlq.y", "unrouted.x", "pidbox", "A_b:c-d.e"]
)
def test_worker_can_only_bind_another_queue_and_read_its_dead_letters(queue: str) -> None:
    [valid] = Worker(queues=[queue]).queues
    assert list_rights(valid) == {"write"}
    assert list_rights(dead_letter_queue(valid)) == {"read"}


@pytest.mark.parametrize("exchange", ["amq.default", "amq.topic", vhost.UNROUTED])
def test_worker_cannot_use_other_exchanges(exchange: str) -> None:
    assert list_rights(exchange) == set()
