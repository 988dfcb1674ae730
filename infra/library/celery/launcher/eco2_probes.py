"""The /livez, /readyz and /warnings endpoints of a worker or beat, served by a thread of its main process.

Liveness fails only if the process stays stuck while the broker is reachable. So neither a broker outage nor a long task
causes a restart. A probe only reads the result of a background thread, and never blocks.
"""

from __future__ import annotations

import json
import logging
import os
import socket
import threading
import time
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Protocol

import eco2_checks  # type: ignore[import-not-found]
import eco2_worker  # type: ignore[import-not-found]
from amqp.exceptions import ChannelError, NotFound
from celery import bootsteps, signals
from celery.worker import state

PATIENCE_SECONDS = float(os.environ.get("ECO2_PATIENCE_SECONDS", "120"))
"""How long a process may be stuck. Celery waits up to 32 s between connection attempts."""
_CHECK_INTERVAL_SECONDS = PATIENCE_SECONDS / 12
_BROKER_SECONDS = 10

log = logging.getLogger("eco2.probes")


class _Process(Protocol):
    def is_ready(self) -> bool: ...

    def stuck_reason(self, channel: Any) -> str:
        """Returns why the process seems stuck right now, or an empty string."""


def install_probes(app: Any) -> None:
    """Adds the probes to ``worker`` and ``beat``. Other commands serve no probes."""
    worker = _Worker(app)

    class Probes(bootsteps.StartStopStep):  # type: ignore[misc]
        requires = ("celery.worker.consumer.tasks:Tasks",)

        def start(self, consumer: Any) -> None:
            worker.on_connected(consumer)

        def stop(self, _: Any) -> None:
            worker.on_disconnected()

    app.steps["consumer"].add(Probes)
    signals.worker_init.connect(lambda sender, **_: _serve_probes(app, worker.on_started(sender)), weak=False)
    signals.beat_init.connect(lambda sender, **_: _serve_probes(app, _Beat(sender.scheduler)), weak=False)


class _Worker:
    def __init__(self, app: Any) -> None:
        self._app = app
        self._consumer: Any = None
        self._timer: Any = None
        self._ticked = time.monotonic()
        self._taken = 0
        self._queues: list[str] = []
        self._is_solo = False

    def on_started(self, controller: Any) -> _Worker:
        """Notes the queues now, because ``cancel_consumer`` removes a queue from Celery's own list."""
        self._queues = list(self._app.amqp.queues.consume_from)
        self._is_solo = eco2_worker.is_solo(controller)
        return self

    def on_connected(self, consumer: Any) -> None:
        self._record_tick()
        self._timer = consumer.timer.call_repeatedly(_CHECK_INTERVAL_SECONDS, self._record_tick)
        self._consumer = consumer

    def on_disconnected(self) -> None:
        consumer = self._consumer
        self._consumer = None
        if consumer is not None:
            consumer.timer.cancel(self._timer)

    def _record_tick(self) -> None:
        self._ticked = time.monotonic()

    def is_ready(self) -> bool:
        """Returns whether the event loop is running and the worker has subscribed to all of its queues."""
        return self._is_loop_running() and self._is_subscribed()

    def _is_loop_running(self) -> bool:
        """Returns whether the event loop is running. The ``solo`` pool blocks it during a task, which counts as
        running.
        """
        if self._is_solo and self._is_running_task():
            self._record_tick()
        return self._consumer is not None and time.monotonic() - self._ticked <= 3 * _CHECK_INTERVAL_SECONDS

    def _is_subscribed(self) -> bool:
        tasks = getattr(self._consumer, "task_consumer", None)
        return tasks is not None and all(tasks.consuming_from(queue) for queue in self._queues)

    def stuck_reason(self, channel: Any) -> str:
        # Tasks of one queue do not excuse a missing subscription to another.
        is_cancelled = self._is_loop_running() and not self._is_subscribed()
        if self._is_busy() and not is_cancelled:
            return ""
        waiting = sum(channel.queue_declare(queue, passive=True).message_count for queue in self._queues)
        if not self.is_ready():
            return "it does not consume from its queues"
        return "it takes none of the tasks that wait" if waiting or state.reserved_requests else ""

    def _is_busy(self) -> bool:
        """Returns whether the worker has taken a new task, runs one within its limit, or waits for a rate limit."""
        before = self._taken
        self._taken = state.all_total_count[0]
        limited = list(self._consumer.task_buckets.values()) if self.is_ready() else []
        return self._taken != before or self._is_running_task() or any(bucket and bucket.contents for bucket in limited)

    def _is_running_task(self) -> bool:
        return any(self._is_within_time_limit(request) for request in list(state.active_requests))

    def _is_within_time_limit(self, request: Any) -> bool:
        limit = request.time_limits[0] or request.task.time_limit or self._app.conf.task_time_limit
        return not limit or not request.time_start or time.time() - request.time_start < limit


class _Beat:
    def __init__(self, scheduler: Any) -> None:
        self._due: float | None = None
        """When the scheduler's next tick is due."""
        tick = scheduler.tick

        def recording_tick(*args: Any, **kwargs: Any) -> Any:
            pause = tick(*args, **kwargs)
            self._due = time.monotonic() + (pause or 0)
            return pause

        scheduler.tick = recording_tick

    def is_ready(self) -> bool:
        return self._due is not None and time.monotonic() < self._due + _CHECK_INTERVAL_SECONDS

    def stuck_reason(self, channel: Any) -> str:
        # This request only verifies that the broker is reachable.
        channel.basic_qos(0, 0, False)
        return "" if self.is_ready() else "it does not follow its schedule"


class _Watchdog(threading.Thread):
    """Checks a process periodically, over a separate connection to the broker."""

    def __init__(self, app: Any, process: _Process) -> None:
        super().__init__(name="eco2-watch", daemon=True)
        self._app = app
        self._process = process
        self._connection: Any = None
        self.finds_stuck = False

    def run(self) -> None:
        healthy_at = time.monotonic()
        while True:
            time.sleep(_CHECK_INTERVAL_SECONDS)
            if not (problem := self._check_process()):
                healthy_at = time.monotonic()
            stuck = time.monotonic() - healthy_at > PATIENCE_SECONDS
            if stuck and not self.finds_stuck:
                log.error("This process should be restarted: the broker answers, but %s.", problem)
            self.finds_stuck = stuck

    def _check_process(self) -> str:
        try:
            if self._connection is None:
                limits = {"read_timeout": _BROKER_SECONDS, "write_timeout": _BROKER_SECONDS}
                self._connection = self._app.connection_for_read(heartbeat=0, transport_options=limits)
                self._connection.connect()
            return self._process.stuck_reason(self._connection.default_channel)
        except Exception as error:
            log.debug("The probe's request to the broker has failed: %r", error)
            connection = self._connection
            self._connection = None
            with suppress(Exception):
                connection.collect()
            # A refusal shows that the broker is reachable. Any other error counts as an outage, which a restart would
            # not fix. Before Celery 5.7, a worker whose queue was deleted still considers itself subscribed.
            is_missing = isinstance(error, NotFound)
            is_refused = is_missing or (isinstance(error, ChannelError) and not self._process.is_ready())
            return f"it refuses this process: {error}" if is_refused else ""


def _serve_probes(app: Any, process: _Process) -> None:
    watch = _Watchdog(app, process)
    pages = {"/livez": lambda: not watch.finds_stuck, "/readyz": process.is_ready}

    class ProbeHandler(BaseHTTPRequestHandler):
        timeout = 5

        def do_GET(self) -> None:
            body = b""
            if self.path == "/warnings":
                body = json.dumps({"warnings": eco2_checks.WARNINGS, "unroutable": eco2_checks.UNROUTABLE}).encode()
                self.send_response(HTTPStatus.OK)
            elif self.path in pages:
                self.send_response(HTTPStatus.OK if pages[self.path]() else HTTPStatus.SERVICE_UNAVAILABLE)
            else:
                self.send_response(HTTPStatus.NOT_FOUND)
            # Without a length, the client would wait for the connection to close, and a fork can keep it open.
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            """Suppresses the access log."""

    address = ("", int(os.environ["ECO2_PROBES_PORT"]))
    if socket.has_dualstack_ipv6():
        listener = socket.create_server(address, family=socket.AF_INET6, dualstack_ipv6=True)
    else:
        listener = socket.create_server(address)
    server = ThreadingHTTPServer(address, ProbeHandler, bind_and_activate=False)
    server.socket.close()
    server.socket = listener
    watch.start()
    threading.Thread(target=server.serve_forever, name="eco2-probes", daemon=True).start()
