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

import httpx

from tests.common.servers import LocalServer

CRASHES = "crashes"
ERRS = "errs"
HARMLESS = "harmless"
"""The kinds of scans. A scan's question names it and its kind, as in ``scan-crashes-3``."""

REFUSAL = "The service has a problem."
"""The message of every refusal. It names no cause."""

_DISCONNECT = 0


class Front(Enum):
    """What is in front of the server. The values are the statuses of a call during a crash, and of one after it."""

    NOTHING = (_DISCONNECT, 503)
    HTTP_PROXY = (502, 502)
    VAGUE_PROXY = (500, 500)
    TCP_PROXY = (_DISCONNECT, _DISCONNECT)


@dataclass(frozen=True, kw_only=True)
class Habits:
    call_seconds: float = 0.3
    probe_seconds: float = 0.3
    restart_seconds: float = 1
    slots: float = math.inf
    calls_per_second: float = math.inf
    """Calls above this rate, or above the slots, get status 429 with ``Retry-After: 1``."""
    error_share: float = 0
    """The share of calls that end with status 502."""
    first_errors: float = 0
    """This many of the first calls end with status 500."""


@dataclass
class Call:
    """A call that a provider could bill. A probe names no scan."""

    scan: str
    form: str
    start: float
    end: float = math.inf


class _Server(ThreadingHTTPServer):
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

        self.server = _Server(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}/v1"

    def reset(self, front: Front, **habits: float) -> None:
        self.front = front
        self.habits = Habits(**habits)
        self.calls: list[Call] = []
        self.refused = 0
        self.crashes = 0
        self.refuse(0, seconds=0)

    def refuse(self, status: int, seconds: float) -> None:
        self._refusal = (status, time.monotonic() + seconds)

    def crash(self, seconds: float | None = None) -> None:
        """Drops all running calls, and refuses new ones for this long, or for the time of a restart."""
        with self._changed:
            self.crashes += 1
            self.refuse(self.front.value[1], self.habits.restart_seconds if seconds is None else seconds)
            for call in self.calls:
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
        self.server = _Server(self.server.server_address, self.server.RequestHandlerClass)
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
        form = json.loads(request)["response_format"]["json_schema"]["name"]
        with self._changed:
            if (status := self._find_refusal()) is not None:
                self.refused += 1
                return status, json.dumps({"error": {"message": REFUSAL}}).encode()
            self.calls.append(call := Call(scan, form, time.monotonic()))
            status = self._compute(call)
        if status != 200:
            return status, b""
        answer = self._stand_in.post("/v1/chat/completions", content=request, headers={"Authorization": "Bearer key"})
        return answer.status_code, answer.content

    def _find_refusal(self) -> int | None:
        now = time.monotonic()
        status, until = self._refusal
        if now < until:
            return status
        is_too_soon = self.calls and now - self.calls[-1].start < 1 / self.habits.calls_per_second
        is_full = sum(call.end == math.inf for call in self.calls) >= self.habits.slots
        return 429 if is_too_soon or is_full else None

    def _compute(self, call: Call) -> int:
        """Takes the time of a call, and returns its status. A photo crashes the server halfway through."""

        def is_over() -> bool:
            return call.end < math.inf or not self.habits.call_seconds

        seconds = self.habits.call_seconds if call.scan else self.habits.probe_seconds
        if not self._changed.wait_for(is_over, seconds / 2) and CRASHES in call.scan:
            self.crash()
        self._changed.wait_for(is_over, seconds / 2)
        if call.end < math.inf:
            return self.front.value[0]
        call.end = time.monotonic()
        if self._random.random() < self.habits.error_share:
            return 502
        return 500 if ERRS in call.scan or self.calls.index(call) < self.habits.first_errors else 200
