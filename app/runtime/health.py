"""Serves probes and metrics from a separate thread, so that they respond even when the process is busy.

Liveness must not depend on shared services: a process that waits for the broker or a database must not be restarted. A
failing readiness probe names the missing dependency.
"""

import json
import threading
import time
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Protocol

from prometheus_client import CONTENT_TYPE_LATEST, generate_latest

STILL_SECONDS = 60
"""A loop counts as stalled after this long. It normally beats every 2 s, but a slow broker can block it for seconds."""


class Health(Protocol):
    """The health that a process reports. Implementations must be thread-safe."""

    @property
    def is_alive(self) -> bool: ...

    @property
    def is_ready(self) -> bool: ...

    @property
    def complaint(self) -> str:
        """Explains a failing probe to the operator."""


class LoopHealth:
    """Reports a process as healthy while its main loop keeps running. It is thread-safe."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._beat = clock()

    def beat(self) -> None:
        """Records one iteration of the loop."""
        self._beat = self._clock()

    @property
    def is_alive(self) -> bool:
        return self._clock() - self._beat < STILL_SECONDS

    @property
    def is_ready(self) -> bool:
        return self.is_alive

    @property
    def complaint(self) -> str:
        return "the main loop is stuck"


class ConsumerHealth(LoopHealth):
    """The health of a message consumer. A stalled loop fails liveness, except while connecting or shutting down."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        super().__init__(clock)
        self._is_consuming = False
        self._is_excused = True

    def consuming(self) -> None:
        """Records that the consumer is connected and receiving messages."""
        self.beat()
        self._is_consuming = True
        self._is_excused = False

    def connecting(self) -> None:
        """Records that the consumer is waiting for the broker, or finishing its last messages."""
        self._is_consuming = False
        self._is_excused = True

    going_down = connecting

    @property
    def is_ready(self) -> bool:
        return self._is_consuming

    @property
    def is_alive(self) -> bool:
        return self._is_excused or super().is_alive

    @property
    def complaint(self) -> str:
        return "rabbitmq: not connected" if self.is_alive else super().complaint


def serve(health: Health, port: int) -> ThreadingHTTPServer:
    """Serves /livez, /readyz and /metrics from a thread of its own."""

    class Handler(BaseHTTPRequestHandler):
        timeout = 5

        def do_GET(self) -> None:
            match self.path.partition("?")[0]:
                case "/livez":
                    self._send_probe_result(health.is_alive)
                case "/readyz":
                    self._send_probe_result(health.is_ready)
                case "/metrics":
                    self._send_reply(HTTPStatus.OK, CONTENT_TYPE_LATEST, generate_latest())
                case _:
                    self._send_reply(HTTPStatus.NOT_FOUND, "text/plain", b"not found\n")

        def _send_probe_result(self, is_fine: bool) -> None:
            status = HTTPStatus.OK if is_fine else HTTPStatus.SERVICE_UNAVAILABLE
            document = {"status": "ok"} if is_fine else {"status": "unavailable", "detail": health.complaint}
            self._send_reply(status, "application/json", json.dumps(document).encode())

        def _send_reply(self, status: HTTPStatus, content_type: str, body: bytes) -> None:
            self.send_response(status)
            self.send_header("Content-Type", content_type)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: object) -> None:
            """Suppresses the access log for probes and scrapes."""

    server = ThreadingHTTPServer(("", port), Handler)
    threading.Thread(target=server.serve_forever, name="health", daemon=True).start()
    return server
