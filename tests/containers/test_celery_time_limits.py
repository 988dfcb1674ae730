"""Tests that a task has the time limit of the ``Worker`` that runs it, unless the task or its call sets one."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from infra.library.celery.arguments import Worker
from infra.library.rabbitmq.dead_letters import dead_letter_queue
from tests.common.clients import wait_for
from tests.containers.support.application import Application
from tests.containers.support.celery_shop import Shop, install_locked

pytestmark = pytest.mark.long

QUICK_SECONDS = 4
APP = f"""
from celery import signature

@app.task(name="export", queue="reports", bind=True)
def export(self, *_, retries=0):
    if self.request.retries < retries:
        raise self.retry(countdown=1)
    time.sleep({QUICK_SECONDS + 2})
    return "exported"

@app.task(name="send")
def send(task):
    signature(task).delay()

@app.task(name="summary", queue="reports", soft_time_limit=120)
def summary():
    return "summarized"

@app.task(name="hang")
def hang():
    time.sleep(3600)

@app.task(name="limited", queue="reports", time_limit=int(os.environ.get("LIMIT", "1")))
def limited():
    return export.run()
"""
SEND = """
from celery import chain
from limits import app, export, send
def task(name, task_id, **options):
    return app.tasks[name].s().set(task_id=task_id, **options)
"""


@pytest.fixture(params=[("5.5", "prefork"), ("5.6", "prefork"), ("", "prefork"), ("", "gevent")], ids="-".join)
def variant(request: pytest.FixtureRequest) -> Any:
    """The series of Celery, which is empty for the project's own, and the pool."""
    return request.param


@pytest.fixture
def shop(application: Application, tmp_path: Path, variant: Any) -> Iterator[Shop]:
    shop = Shop(application, tmp_path, variant[0])
    shop.declare()
    yield shop
    shop.delete()


@pytest.fixture
def env(shop: Shop, tmp_path: Path, variant: Any) -> dict[str, str]:
    env = shop.module("limits", APP)
    if variant[1] == "gevent":
        env["PYTHONPATH"] += f":{install_locked('gevent', tmp_path)}"
    return env


def wait_for_dead_letters(shop: Shop, queue: str, count: int) -> None:
    wait_for(f"{count} dead letters", lambda: len(shop.broker.messages(dead_letter_queue(queue))) == count)


def read_exceeded_limits(log: Path) -> dict[str, float]:
    found = re.findall(r"Hard time limit \(([\d.]+)s\) exceeded for \w+\[(\w+)\]", log.read_text())
    return {task_id: float(seconds) for seconds, task_id in found}


def test_task_does_not_get_the_limit_of_its_sender(shop: Shop, env: dict[str, str], variant: Any) -> None:
    sending = """
app.conf.update(task_time_limit=2, task_soft_time_limit=1)
task("export", "web").delay()
send.delay(task("export", "worker"))
send.delay(task("summary", "soft"))
send.delay(export.s(retries=2).set(task_id="retried"))
chain(app.tasks["shop.now"].s(), task("export", "chained"))()
send.apply_async([task("hang", "hanging")], queue="reports")
"""
    pool = variant[1]
    with (
        shop.running(Worker(pool=pool, longest_task=f"{QUICK_SECONDS}s"), "--hostname=quick@here", **env) as quick,
        shop.running(Worker(pool=pool, queues=["reports"], concurrency=4), **env),
    ):
        shop.web(SEND + sending, **env)
        assert {shop.result(task_id) for task_id in ("web", "worker", "retried", "chained")} == {"exported"}
        assert shop.result("soft") == "summarized"
        wait_for_dead_letters(shop, "celery", 1)
        assert read_exceeded_limits(quick.log) == {"hanging": QUICK_SECONDS}


def test_replayed_dead_letter_keeps_only_the_limit_of_its_call(shop: Shop, env: dict[str, str], variant: Any) -> None:
    """Workers of Eco² 0.11.0 sent their own limit in Celery's header, as a publisher without the hook can."""
    slow = Worker(pool=variant[1], queues=["reports"], concurrency=4)
    with shop.running(slow, **env) as worker:
        shop.publish("app.send_task('export', task_id='old', queue='reports', time_limit=2)")
        shop.web(SEND + "task('limited', 'own').delay(); task('export', 'call', time_limit=3).delay()", **env)
        shop.web(SEND + "export.s(retries=1).apply_async(task_id='retried', time_limit=3)", **env)
        shop.publish(
            "app.send_task('export', (), {'retries': 1}, task_id='old_retried', queue='reports', time_limit=2)"
        )
        wait_for_dead_letters(shop, "reports", 5)
        assert read_exceeded_limits(worker.log) == {"old": 2, "own": 1, "call": 3, "retried": 3, "old_retried": 2}
    with shop.running(slow, **env, LIMIT="60") as worker:
        shop.launcher("letters", "retry", "--all", "--yes")
        assert {shop.result(task_id) for task_id in ("old", "own", "old_retried")} == {"exported"}
        wait_for_dead_letters(shop, "reports", 2)
        assert read_exceeded_limits(worker.log) == {"call": 3, "retried": 3}
