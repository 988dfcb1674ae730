"""An ordinary Celery app. As a publisher, it applies the settings itself, as docs/how-to/celery.md describes."""

import json
import os
import signal
import time

from celery import Celery

app = Celery("shop")
app.conf.task_routes = {"shop.report": {"queue": "reports"}}
if os.environ.get("SHOP_IS_PUBLISHER"):
    app.conf.update(json.loads(os.environ.get("ECO2_CELERY_SETTINGS", "{}")))
    for queue in app.amqp.queues.values():
        queue.no_declare = True


@app.task
def add(one, other):
    return one + other


@app.task
def total(numbers):
    return sum(numbers)


@app.task
def now():
    return time.time()


@app.task(bind=True)
def report(self):
    return self.request.hostname


@app.task(bind=True, max_retries=None)
def flaky(self, failures, countdown):
    if self.request.retries < failures:
        raise self.retry(countdown=countdown)
    return self.request.retries, self.request.hostname


@app.task
def slow(name, seconds):
    """Counts its starts under ``name``."""
    app.backend.client.incr(name)
    time.sleep(seconds)
    return name


@app.task
def deadly(name):
    """Kills its process until ``name`` is set."""
    if not app.backend.client.exists(name):
        os.kill(os.getpid(), signal.SIGKILL)
    return name


# Reading the name binds the task to its settings while the module is still being imported.
app.conf.beat_schedule = {"often": {"task": slow.name, "schedule": 1.0, "args": ("beats", 0)}}
