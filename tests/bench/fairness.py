"""Measures how much one user's import delays another user: ``python -m tests.bench.fairness``.

The model serves four calls at a time, and queues the others. One user imports 160 photos as fast as the API accepts
them, without and with production's limit of open scans. The scan-worker and the model's queue run on this machine, and
all other services in containers.
"""

import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import httpx

from eco2._base.console import say
from eco2._cli.program import load_settings
from eco2._cli.stack import read_stack_files
from lab.chaos.clients import PHOTO
from tests.common.clients import ROOT, Scans, wait_for
from tests.common.servers import LocalServer, QuietServer
from tests.containers.support.application import API, WORKER, Application, instance_name
from tests.containers.support.local_services import run_locally

SLOTS = 4
CALL_SECONDS = 1
PHOTOS = 160
HEAD_START = 40
"""The second user starts when the model has received this many of the import's calls."""
SAMPLES = 5
TIMEOUT_SECONDS = 600


class _Server(QuietServer):
    request_queue_size = 2 * PHOTOS


class QueueingModel(LocalServer):
    """Forwards ``SLOTS`` calls at a time to the stand-in, in the order of their arrival."""

    def __init__(self, stand_in: httpx.Client) -> None:
        self.calls = 0
        self._stand_in = stand_in
        self._slots = ThreadPoolExecutor(SLOTS)
        forward = self._forward

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                answer = forward(self.path, self.rfile.read(int(self.headers["Content-Length"])))
                self.send_response(answer.status_code)
                self.end_headers()
                self.wfile.write(answer.content)

            def log_message(self, *_: object) -> None: ...

        self.server = _Server(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}/v1"

    def _forward(self, path: str, body: bytes) -> httpx.Response:
        self.calls += 1
        return self._slots.submit(
            self._stand_in.post, path, content=body, headers={"Authorization": "Bearer key"}
        ).result()


def time_scan(scans: Scans) -> float:
    started = time.monotonic()
    assert scans.finish(scans.submit(PHOTO, "second"), TIMEOUT_SECONDS)["status"] == "completed"
    return time.monotonic() - started


def import_photos(scans: Scans) -> float:
    """Returns the seconds of the whole import. It ignores Retry-After, which is the worst case for other users."""

    def submit() -> str:
        response = scans.post(PHOTO, "importer")
        is_refused = response.status_code == HTTPStatus.TOO_MANY_REQUESTS
        return "" if is_refused else response.raise_for_status().json()["task_id"]

    started = time.monotonic()
    ids = [wait_for("room for a scan", submit, TIMEOUT_SECONDS, every_seconds=0.1) for _ in range(PHOTOS)]
    assert {scans.finish(task_id, TIMEOUT_SECONDS)["status"] for task_id in ids} == {"completed"}
    return time.monotonic() - started


def measure(scans: Scans, model: QueueingModel) -> str:
    alone = statistics.median(time_scan(scans) for _ in range(SAMPLES))
    first_call = model.calls
    beside = []
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(import_photos, scans)
        wait_for("the import's calls", lambda: model.calls >= first_call + HEAD_START, TIMEOUT_SECONDS)
        while not running.done():
            beside.append(time_scan(scans))
    median, worst = statistics.median(beside) / alone, max(beside) / alone
    return f"{alone:9.1f}{len(beside):7}{median:14.2f}{worst:13.2f}{running.result():10.0f}"


def main() -> None:
    production = read_stack_files(ROOT, "dev").with_settings({"production": "true"})
    limit = load_settings(production).api.user_open_scans
    rows = ["limit alone, s  scans  median ratio  worst ratio import, s"]
    with (
        tempfile.TemporaryDirectory() as folder,
        Application(instance_name("fairness"), Path(folder), for_tests=False) as application,
        application.model.set(vision_seconds=CALL_SECONDS, answer_seconds=CALL_SECONDS),
        QueueingModel(application.model.http) as model,
    ):
        application.stop(WORKER)
        with run_locally(application, WORKER, ROOT, MODEL_BASE_URL=model.url, LOG_LEVEL="ERROR"):
            for open_scans in (0, limit):
                with application.env(API, USER_OPEN_SCANS=str(open_scans)):
                    wait_for("the gateway to find the API", lambda: application.scans.http.get("/livez").is_success)
                    rows.append(f"{open_scans:5}{measure(application.scans, model)}")
    say("\n".join(rows))


if __name__ == "__main__":
    main()
