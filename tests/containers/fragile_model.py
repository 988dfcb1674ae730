"""A model server that some photos crash. While it is up, it forwards calls to the stand-in."""

import json
import re
import threading
import time
from collections import Counter
from contextlib import suppress
from enum import Enum
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx

from tests.common.servers import LocalServer

CRASHES = "crashes"
ERRS = "errs"
HARMLESS = "harmless"
"""The kinds of scans. A scan's question names it and its kind, as in ``scan-crashes-3``."""

_CALL_SECONDS = 0.3
_RESTART_SECONDS = 1
_DISCONNECT = 0


class Front(Enum):
    """What is in front of the server. The values are the statuses of a call during a crash, and of one after it."""

    NOTHING = (_DISCONNECT, 503)
    HTTP_PROXY = (502, 502)
    TCP_PROXY = (_DISCONNECT, _DISCONNECT)


class _Server(ThreadingHTTPServer):
    request_queue_size = 128


class FragileModel(LocalServer):
    def __init__(self, stand_in: httpx.Client) -> None:
        self._stand_in = stand_in
        self._lock = threading.Lock()
        self.reset(Front.NOTHING)
        respond = self._respond

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                with suppress(OSError):  # The worker may have been killed.
                    status, body = respond(self.rfile.read(int(self.headers["Content-Length"])))
                    if status != _DISCONNECT:
                        self.send_response(status)
                        self.end_headers()
                        self.wfile.write(body)

            def log_message(self, *_: object) -> None: ...

        self.server = _Server(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}/v1"

    def reset(self, front: Front) -> None:
        self.front = front
        self.started: Counter[tuple[str, str]] = Counter()
        """The calls that a provider could bill, by scan and form. Probes have an empty name."""
        self.refused = 0
        self.crashes = 0
        self.refuse(0, seconds=0)

    def refuse(self, status: int, seconds: float) -> None:
        self._refusal = (status, time.monotonic() + seconds)

    def crash(self, seconds: float = _RESTART_SECONDS) -> None:
        """Drops all running calls, and refuses new ones for this long."""
        with self._lock:
            self.crashes += 1
            self.refuse(self.front.value[1], seconds)

    def count_calls(self, name: str) -> int:
        with self._lock:
            return sum(count for (scan, _), count in self.started.items() if scan == name)

    def _respond(self, request: bytes) -> tuple[int, bytes]:
        name = match[0] if (match := re.search(r"scan-[a-z]+-\d+", request.decode())) else ""
        with self._lock:
            status, until = self._refusal
            if time.monotonic() < until:
                self.refused += 1
                return status, b""
            self.started[name, json.loads(request)["response_format"]["json_schema"]["name"]] += 1
            crashes = self.crashes
        time.sleep(_CALL_SECONDS / 2)
        if CRASHES in name and crashes == self.crashes:
            self.crash()
        time.sleep(_CALL_SECONDS / 2)
        if crashes != self.crashes:
            return self.front.value[0], b""
        if ERRS in name:
            return 500, b""
        answer = self._stand_in.post("/v1/chat/completions", content=request, headers={"Authorization": "Bearer key"})
        return answer.status_code, answer.content
