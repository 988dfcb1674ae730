"""The tasks. Celery reads its broker and its result store from CELERY_BROKER_URL and CELERY_RESULT_BACKEND."""

import json
import os
import time

from celery import Celery, Task

app = Celery("shop")
# The settings that quorum queues need, for programs that send tasks. Workers and beat have them without this line.
app.conf.update(json.loads(os.environ.get("ECO2_CELERY_SETTINGS", "{}")))
app.conf.task_routes = {"app.tasks.report": {"queue": "reports"}}
app.conf.beat_schedule = {"tick": {"task": "app.tasks.tick", "schedule": 10}}


@app.task
def add(x: int, y: int) -> int:
    return x + y


@app.task
def total(numbers: list[int]) -> int:
    return sum(numbers)


@app.task(bind=True, max_retries=3)
def charge(self: Task, order: int) -> str:
    """Simulates a payment provider that succeeds only at the third attempt."""
    if self.request.retries < 2:
        raise self.retry(countdown=1)
    return f"order {order} was charged at attempt {self.request.retries + 1}"


@app.task
def report(seconds: float) -> float:
    """Simulates long work, which has its own queue and workers."""
    time.sleep(seconds)
    return seconds


@app.task(ignore_result=True)
def tick() -> None:
    """Beat sends it every ten seconds."""
