"""Runs a scan's first step against a server that answers every request with one error, and then only the photo.

The step, its decisions and the client are real. Redis is replaced by counters, and waiting only advances the clock.
"""

import logging
import threading
import time
from contextlib import closing, nullcontext
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from prometheus_client import REGISTRY

from app import clients
from app.model_client.chat import ModelClient
from app.settings import ImageDownloader
from app.state.record import FinishResult, Step
from app.state.steps import Lease, StepInput
from app.steps import running
from app.steps.chain import classify_photo
from app.topology import SCAN_LADDER

OUTAGE_SECONDS = 400
SHORTEST_WAIT_SECONDS = 50
"""Longer waits than the real ones save attempts."""
STEP = running.ScanStep(name=Step.VISION, work=classify_photo, max_retries=len(SCAN_LADDER))
COMPLETION = b'{"choices": [{"message": {"content": "{}"}}]}'
ALARM = REGISTRY._names_to_collectors["scan_model_misconfigured"]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        request = self.rfile.read(int(self.headers["Content-Length"]))
        self.wfile.write(self.server.photo_response if b"image_url" in request else self.server.probe_response)


class Store:
    """Counts a step's attempts as ``StepStore`` does."""

    def __init__(self, given):
        self.current = Lease(task_id="scan", step=STEP.name, fence=1, given=given)
        self.seconds = 0
        self.has_failed = False

    def lease(self, *_, **__):
        return nullcontext(self.current)

    def release(self, lease, *, uses_retry=False):
        self.current = replace(lease, retries=lease.retries + uses_retry)
        self.seconds += 2**lease.retries

    def wait(self, lease, seconds, notice, *, has_called=False, is_interrupted=False):
        probed = {"probed": lease.interruptions} if has_called else {}
        self.current = replace(
            lease, waits=lease.waits + 1, interruptions=lease.interruptions + is_interrupted, **probed
        )
        self.seconds += max(seconds, SHORTEST_WAIT_SECONDS)
        return FinishResult.STORED

    def fail(self, lease, error):
        if "internal" in str(error):
            raise RuntimeError(f"the step failed with {error}")
        self.has_failed = True
        return FinishResult.FAILED


logging.disable()
server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
real_clock = time.monotonic


def answer(status, body, retry_after, has_url):
    header = f"Retry-After: {retry_after}\r\n" if retry_after else ""
    server.photo_response = server.probe_response = build_response(status, body, header)
    picture = {"image_url": "https://images.example/can.jpg"} if has_url else {"photo": b"photo"}
    store = Store(StepInput(user="alice", outputs={}, **picture))
    time.monotonic = lambda: real_clock() + store.seconds
    ALARM.clear()
    with closing(
        ModelClient(base_url=f"http://127.0.0.1:{server.server_port}", api_key="", timeout_seconds=60)
    ) as client:
        clients.models = lambda: clients.Models(client, "model", "model", ImageDownloader.MODEL)
        while not store.has_failed and store.seconds < OUTAGE_SECONDS:
            attempt(store)
        has_alarm = any(sample.value for sample in ALARM.collect()[0].samples)
        server.probe_response = build_response(200, COMPLETION)
        attempt(alone := Store(store.current.given))
    return {"waits": not store.has_failed, "has_alarm": has_alarm, "is_crash": alone.current.interruptions > 0}


def build_response(status, body, header=""):
    return f"HTTP/1.1 {status} Status\r\n{header}Content-Length: {len(body)}\r\n\r\n".encode() + body


def attempt(store):
    """Releases name the exceptions differently, so the store tells whether the attempt has ended in order."""
    before = store.current
    try:
        running.run_step(STEP, store, "scan", may_retry=True)
    except Exception:
        if store.current is before and not store.has_failed:
            raise
