"""Tests which tasks of a ``CeleryApp`` become dead letters, and that they stay, with a real broker and worker."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from infra.library.celery.arguments import Worker
from infra.library.celery.vhost import UNROUTED
from infra.library.rabbitmq.dead_letters import dead_letter_queue
from tests.common.clients import wait_for
from tests.containers.support.application import Application
from tests.containers.support.celery_shop import Shop, install_locked, prepend_pythonpath
from tests.containers.support.vhosts import take

DEAD_LETTERS = dead_letter_queue("celery")
LIMITS = """
from celery.exceptions import TimeLimitExceeded

def declare(name, error=None, **options):
    @app.task(name=name, **options)
    def run():
        first = app.backend.client.incr(name) == 1
        if error:
            raise error
        time.sleep(3600 if first else 0)
        return name

declare("default")
declare("delayed")
declare("own_limit", time_limit=2)
declare("acks_early", acks_late=False)
declare("requeues_failures", acks_on_failure_or_timeout=False)
declare("soft_limit", soft_time_limit=1, time_limit=3600)
declare("raises", ValueError())
declare("raises_time_limit", TimeLimitExceeded(1))
"""
KILLED = {
    "default": {},
    "delayed": {"countdown": 1},
    "own_limit": {},
    "acks_early": {"countdown": 1, "compression": "gzip", "expires": 3600},
    "requeues_failures": {},
}
"""The options with which each task is sent."""


@pytest.fixture
def celery() -> str:
    return ""


@pytest.fixture
def shop(application: Application, tmp_path: Path, celery: str) -> Iterator[Shop]:
    shop = Shop(application, tmp_path, celery)
    shop.declare()
    yield shop
    shop.delete()


def read_status(shop: Shop, task_id: str) -> str:
    return json.loads(shop.redis.get(f"celery-task-meta-{task_id}") or "{}").get("status", "")


@pytest.mark.parametrize(
    ("pool", "celery"),
    [
        ("prefork", ""),
        ("gevent", ""),
        *(pytest.param("prefork", series, marks=pytest.mark.long) for series in ("5.5", "5.6")),
    ],
)
def test_killed_task_is_dead_lettered_after_one_run_but_a_raising_task_is_not(
    shop: Shop, pool: Any, tmp_path: Path
) -> None:
    env = shop.module("limits", LIMITS)
    raising = ["raises", "raises_time_limit"]
    if pool == "gevent":
        env["PYTHONPATH"] += f":{prepend_pythonpath(install_locked('gevent', tmp_path))}"
    else:
        raising.append("soft_limit")
    tasks = {name: {} for name in raising} | KILLED
    with shop.running(Worker(pool=pool, concurrency=4, longest_task="5s"), **env) as worker:
        shop.publish(f"[app.send_task(name, task_id=name, **options) for name, options in {tasks}.items()]")
        wait_for("all tasks fail", lambda: {read_status(shop, name) for name in tasks} == {"FAILURE"})
        wait_for("the dead letters", lambda: len(shop.broker.messages(DEAD_LETTERS)) >= len(KILLED))
        rows = [row.split() for row in shop.launcher("letters", "list").splitlines()[1:]]
        assert sorted(row[:3] for row in rows) == [["celery", name, "rejected"] for name in sorted(KILLED)]
        assert all(row[3] != "-" for row in rows), "a dead letter lacks its time"
        assert {name: shop.starts(name) for name in tasks} == dict.fromkeys(tasks, 1), worker.log.read_text()

        shop.launcher("letters", "retry", "--all", "--yes")
        assert [shop.result(name) for name in KILLED] == list(KILLED)


def test_full_dead_letter_queue_loses_no_task(shop: Shop) -> None:
    shop.declare({"max-length-bytes": 100})
    shop.broker.publish("dlx", DEAD_LETTERS, "x" * 101)
    missing = set(shop.publish("answer = [app.send_task('unknown').id for _ in range(6)]"))
    with shop.running(Worker()) as worker:
        wait_for("all are rejected", lambda: worker.log.read_text().count("Received unregistered task") == 6)
        assert len(shop.broker.messages(DEAD_LETTERS)) == 1
        take(shop.broker, DEAD_LETTERS)
        while missing:
            missing.discard(take(shop.broker, DEAD_LETTERS)["properties"]["headers"]["id"])


def test_full_queue_of_unrouted_tasks_refuses_the_sender(shop: Shop) -> None:
    shop.declare({"max-length-bytes": 100})
    program = """
from amqp import Message
from amqp.exceptions import MessageNacked
answer = []
with app.connection_for_write() as connection:
    for number in range(20):
        try:
            connection.default_channel.basic_publish(Message(f"{number:060}"), "celery.tasks", "misspelt")
            answer.append(number)
        except MessageNacked:
            pass
"""
    confirmed = shop.publish(program)
    assert 0 < len(confirmed) < 20
    assert [int(take(shop.broker, dead_letter_queue(UNROUTED))["payload"]) for _ in confirmed] == confirmed
