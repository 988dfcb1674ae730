"""A model server that some photos crash, and that tests script. While it is up, it forwards calls to the stand-in."""

import json
import math
import re
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from enum import Enum
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random
from typing import Any

import httpx

from tests.common.servers import LocalServer

CRASHES = "crashes"
ERRS = "errs"
HARMLESS = "harmless"
"""The kinds of scans. A scan's question names it and its kind, as in ``scan-crashes-3``."""

REFUSAL = "The service has a problem."
"""The message of every refusal. It names no cause."""

_VLLM_CRASH = "EngineCore encountered an issue. See stack trace (above) for the root cause."
_DISCONNECT = 0


class Front(Enum):
    """What is in front of the server. The values are the statuses of a call during a crash, and of one after it."""

    NOTHING = (_DISCONNECT, 503)
    HTTP_PROXY = (502, 502)
    VAGUE_PROXY = (500, 500)
    TCP_PROXY = (_DISCONNECT, _DISCONNECT)
    VLLM = (500, 503)
    """vLLM's own API server, whose error names the crash."""


@dataclass(frozen=True, kw_only=True)
class Habits:
    call_seconds: float = 0.3
    probe_seconds: float = 0.3
    restart_seconds: float = 1
    replicas: int = 1
    """Each call goes to the next replica that is up. A photo crashes only that one."""
    slots: float = math.inf
    calls_per_second: float = math.inf
    """Calls above this rate, or above the slots, get status 429 with ``Retry-After: 1``."""
    error_share: float = 0
    """The share of calls that end with ``error_status``."""
    error_status: int = 502
    first_errors: float = 0
    """This many of the first calls end with status 500."""
    streams_by_default: bool = False
    trailer: bytes = b""
    """The bytes that follow every answer."""


@dataclass
class Call:
    """A call that a provider could bill. A probe names no scan."""

    scan: str
    form: str
    replica: int
    start: float
    end: float = math.inf


class Server(ThreadingHTTPServer):
    request_queue_size = 128


class FragileModel(LocalServer):
    def __init__(self, stand_in: httpx.Client) -> None:
        self._stand_in = stand_in
        self._random = Random(0)
        self._changed = threading.Condition()
        self.reset(Front.NOTHING)
        respond = self._respond

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                with suppress(OSError):  # The worker may have been killed.
                    status, body = respond(self.rfile.read(int(self.headers["Content-Length"])))
                    if status != _DISCONNECT:
                        self.send_response(status)
                        if status == 429:
                            self.send_header("Retry-After", "1")
                        self.end_headers()
                        self.wfile.write(body)

            def log_message(self, *_: object) -> None: ...

        self.server = Server(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}/v1"

    def reset(self, front: Front, **habits: Any) -> None:
        self.front = front
        self.habits = Habits(**habits)
        self.calls: list[Call] = []
        self.refused = 0
        self.crashes = 0
        self.refuse(0, seconds=0)

    def refuse(self, status: int, seconds: float) -> None:
        self._refusal_status = status
        self._down_until = [time.monotonic() + seconds] * self.habits.replicas

    def crash(self, seconds: float | None = None, replica: int = 0) -> None:
        """Drops a replica's running calls, and refuses new ones for this long, or for the time of a restart."""
        with self._changed:
            self.crashes += 1
            self._refusal_status = self.front.value[1]
            self._down_until[replica] = time.monotonic() + (self.habits.restart_seconds if seconds is None else seconds)
            for call in self.calls:
                if call.replica == replica:
                    call.end = min(call.end, time.monotonic())
            self._changed.notify_all()

    def answer_at_once(self) -> None:
        """Lets the running calls and all later ones succeed without delay."""
        with self._changed:
            self.habits = replace(self.habits, call_seconds=0)
            self._changed.notify_all()

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """Drops all running calls, and refuses connections during the block."""
        self.__exit__()
        self.crash(0)
        yield
        self.server = Server(self.server.server_address, self.server.RequestHandlerClass)
        self.__enter__()

    @property
    def started(self) -> Counter[tuple[str, str]]:
        """The number of calls, by scan and form."""
        return Counter((call.scan, call.form) for call in self.calls[:])

    def count_calls(self, name: str) -> int:
        return sum(call.scan == name for call in self.calls[:])

    def list_running(self) -> list[Call]:
        """Returns the running calls, without probes."""
        return [call for call in self.calls[:] if call.scan and call.end == math.inf]

    def _respond(self, request: bytes) -> tuple[int, bytes]:
        scan = match[0] if (match := re.search(r"scan-[a-z]+-\d+", request.decode())) else ""
        fields = json.loads(request)
        form = fields["response_format"]["json_schema"]["name"]
        with self._changed:
            ready = [replica for replica, until in enumerate(self._down_until) if until <= time.monotonic()]
            if (status := self._find_limit() if ready else self._refusal_status) is not None:
                self.refused += 1
                return status, _encode_error(REFUSAL)
            self.calls.append(call := Call(scan, form, ready[len(self.calls) % len(ready)], time.monotonic()))
            status = self._compute(call)
        if status != 200:
            return status, _encode_error(_VLLM_CRASH) if self.front is Front.VLLM else b""
        answer = self._stand_in.post("/v1/chat/completions", content=request, headers={"Authorization": "Bearer key"})
        if fields.get("stream", self.habits.streams_by_default):
            return answer.status_code, b"data: %s\n\ndata: [DONE]\n\n" % answer.content
        return answer.status_code, answer.content + self.habits.trailer

    def _find_limit(self) -> int | None:
        now = time.monotonic()
        is_too_soon = self.calls and now - self.calls[-1].start < 1 / self.habits.calls_per_second
        is_full = sum(call.end == math.inf for call in self.calls) >= self.habits.slots
        return 429 if is_too_soon or is_full else None

    def _compute(self, call: Call) -> int:
        """Takes the time of a call, and returns its status. A photo crashes the server halfway through."""

        def is_over() -> bool:
            return call.end < math.inf or not self.habits.call_seconds

        seconds = self.habits.call_seconds if call.scan else self.habits.probe_seconds
        if not self._changed.wait_for(is_over, seconds / 2) and CRASHES in call.scan:
            self.crash(replica=call.replica)
        self._changed.wait_for(is_over, seconds / 2)
        if call.end < math.inf:
            return self.front.value[0]
        call.end = time.monotonic()
        if self._random.random() < self.habits.error_share:
            return self.habits.error_status
        return 500 if ERRS in call.scan or self.calls.index(call) < self.habits.first_errors else 200


def _encode_error(message: str) -> bytes:
    return json.dumps({"error": {"message": message}}).encode()
