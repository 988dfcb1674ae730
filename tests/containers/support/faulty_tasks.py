"""The application, with Sentry and with tasks that end in the ways in which stock Celery loses or holds a message."""

import sys

import celery.worker.consumer  # noqa: F401  With stock Celery, this early import hides all tasks from Sentry.
import sentry_sdk
from celery.exceptions import Retry
from sentry_sdk.transport import Transport

from app.celery import app

FAULTS = {"exception": LookupError, "memory": MemoryError, "exit": SystemExit, "bare retry": Retry}


class LoggingTransport(Transport):
    """Writes the errors that Sentry's Celery integration captures to the worker's log."""

    def capture_envelope(self, envelope):
        match envelope.get_event():
            case {"exception": {"values": [*_, error]}, "extra": {"celery-job": job}}:
                sys.stderr.write(f"Sentry: {error['type']} in {job['task_name']}\n")


sentry_sdk.init(dsn="http://key@127.0.0.1/1", transport=LoggingTransport)


@app.task(name="fail")
def fail(*, fault):
    raise FAULTS[fault]


@app.task(name="echo")
def echo(value):
    return value


@app.task(name="retry", bind=True)
def retry(self):
    raise self.retry(exc=TimeoutError("the service is unavailable"), countdown=3)


@app.task(name="forbidden")
def send_to_forbidden_exchange():
    app.send_task("other", exchange="unrouted", routing_key="other")


@app.task(name="large")
def send_large_message(*, body_bytes=0, header_bytes=0):
    echo.apply_async(["x" * body_bytes], headers={"padding": "x" * header_bytes})


@app.task(name="slow")
def wait_for_shutdown():
    app.publisher.going_down.wait()
