"""Tests webhooks with a receiver on this machine."""

import ssl
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from standardwebhooks.webhooks import Webhook

from app import topology
from app.state.record import WEBHOOKS as STREAM
from tests.common.clients import Broker, Json, ModelControl, Scans, wait_for
from tests.common.rewards import CAN
from tests.common.servers import LocalServer
from tests.containers.support.application import HOST_NAME, REWARDS, WEBHOOKS, Application

pytestmark = pytest.mark.privileged
"""The receiver listens on port 443."""

URL = f"https://{HOST_NAME}/hook?code=made-up-secret"
SILENT = "/silent"
USER = "receiver"
DEAD = topology.dead_letter_queue(topology.WEBHOOK_TASK.queue)


class Server(ThreadingHTTPServer):
    request_queue_size = 128


class Receiver(LocalServer):
    """An HTTPS server with a certificate from the test's CA. It returns each of ``answers`` once, and then 204."""

    def __init__(self, application: Application) -> None:
        self.calls: list[tuple[str, dict[str, str], bytes]] = []
        """The path, headers and body of each request."""
        self.answers: list[int] = []
        self.wakes = threading.Event()
        """Requests to the path ``SILENT`` get no response until this is set."""
        receiver = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                receiver.calls.append((self.path, dict(self.headers), body))
                if self.path == SILENT:
                    receiver.wakes.wait(60)
                self.send_response(receiver.answers.pop(0) if receiver.answers else 204)
                self.send_header("Location", f"https://{HOST_NAME}/elsewhere")
                self.send_header("Content-Security-Policy", "a" * 9000)
                self.send_header("Content-Encoding", "br")
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, format: str, *args: object) -> None: ...

        issued = application.authority.issue(HOST_NAME)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(issued.certificate, issued.key)
        self.server = Server((application.host, 443), Handler)
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True)

    def of(self, task_id: str) -> list[dict[str, str]]:
        """Returns the headers of the requests received for a scan."""
        return [headers for _, headers, body in self.calls if task_id.encode() in body]


@pytest.fixture(scope="module")
def receiver(application: Application) -> Iterator[Receiver]:
    with Receiver(application) as receiver:
        yield receiver


def submit(scans: Scans, **fields: str) -> str:
    response = scans.post_url(CAN, USER, callback_url=URL, **fields)
    assert response.status_code == 202, response.text
    return str(response.json()["task_id"])


def verified_payload(scans: Scans, call: tuple[str, dict[str, str], bytes]) -> Json:
    """Verifies a call's signature and returns its payload."""
    secret = scans.http.get("/me/webhook-secret", headers={"X-User-ID": USER}).json()["secret"]
    _, headers, body = call
    document: Json = Webhook(secret).verify(body, headers)
    return document


def without_reward(status: Json) -> Any:
    return status | {"result": status["result"] and {**status["result"], "reward": None}}


def test_webhook_is_sent_once_and_signed(scans: Scans, receiver: Receiver, model: ModelControl) -> None:
    with model.set(vision_seconds=0.1, fault="content_filter"):
        failed = submit(scans)
        scans.finish(failed)
    completed = submit(scans)
    for task_id, status in ((failed, "failed"), (completed, "completed")):
        wait_for("the webhook", lambda task_id=task_id: receiver.of(task_id))
        [call] = [call for call in receiver.calls if task_id.encode() in call[2]]
        payload = verified_payload(scans, call)
        assert payload["status"] == status
        assert without_reward(payload) == without_reward(scans.status(task_id))


def test_failed_webhook_is_retried(scans: Scans, receiver: Receiver, application: Application) -> None:
    receiver.answers = [500, 302]
    with application.quick_retries():
        task_id = submit(scans)
        wait_for("the third try", lambda: len(receiver.of(task_id)) == 3)
    assert len({headers["webhook-id"] for headers in receiver.of(task_id)}) == 1, (
        "the webhook ID changed between attempts"
    )
    assert "/elsewhere" not in {path for path, _, _ in receiver.calls}, "the worker followed a redirect"
    log = application.logs(WEBHOOKS)
    assert f"{HOST_NAME} answers 500" in log
    for secret in ("made-up-secret", *(headers["webhook-signature"] for headers in receiver.of(task_id))):
        assert secret not in log


@pytest.mark.long
@pytest.mark.usefixtures("clean_queues")
def test_dead_lettered_webhook_can_be_requeued(
    scans: Scans, receiver: Receiver, application: Application, broker: Broker
) -> None:
    receiver.answers = [410]
    task_id = submit(scans)
    wait_for("the dead letter", lambda: broker.messages(DEAD))
    tool = ("python", "-m", "app.deadletters", "requeue", f"--task-id={task_id}", "--yes")
    assert "1 letters requeued" in application.exec(REWARDS, *tool).stdout
    wait_for("the webhook", lambda: len(receiver.of(task_id)) == 2)
    assert not broker.messages(DEAD)


@pytest.mark.long
def test_unresponsive_receiver_does_not_delay_others(receiver: Receiver, application: Application) -> None:
    def end_scans(user: str, path: str, count: int) -> None:
        """Simulates the Redis script that ends a scan."""
        with application.redis() as store:
            for number in range(count):
                names = {"id": f"{user}-{number}", "task_id": "-", "user_id": user}
                store.xadd(STREAM, {**names, "url": f"https://{HOST_NAME}{path}", "document": "{}"})

    def called(path: str) -> set[str]:
        return {headers["webhook-id"] for call, headers, _ in receiver.calls if call == path}

    def ended(how: str) -> float:
        return application.metric(WEBHOOKS, "scan_tasks_ended_total", f'end="{how}"')

    succeeded = ended("succeeded")
    retried = ended("retried")
    try:
        end_scans("slow", SILENT, 120)
        wait_for("the first call", lambda: called(SILENT))
        end_scans("quick", "/quick", 1)
        wait_for("the other user's webhook", lambda: called("/quick"))
        assert ended("retried") == retried, "the webhook was delayed until another receiver timed out"
        assert ended("waited_for_slot")
    finally:
        receiver.wakes.set()
    with application.quick_retries(0.5):
        wait_for("all webhooks", lambda: ended("succeeded") >= succeeded + 121)
    assert len(called(SILENT)) == 120


def test_scan_without_callback_sends_no_webhook(scans: Scans, receiver: Receiver, application: Application) -> None:
    def begun() -> tuple[int, float]:
        entries: Any = application.redis().xinfo_stream(STREAM)
        return entries["entries-added"], application.metric(WEBHOOKS, "scan_tasks_started_total")

    before = begun()
    scans.settle(scans.submit_url(CAN, USER))
    assert begun() == before


def test_callback_url_requires_https_on_default_port(scans: Scans) -> None:
    for url in (f"http://{HOST_NAME}/", f"https://{HOST_NAME}:8443/", f"https://me:secret@{HOST_NAME}/"):
        response = scans.post_url(CAN, USER, callback_url=url)
        assert (response.status_code, response.json()["type"]) == (422, "urn:eco2:problem:callback-url-refused")
