"""Tests webhooks with a receiver on this machine."""

import json
import ssl
import subprocess
import sys
import threading
import uuid
from base64 import b64decode
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from standardwebhooks.webhooks import Webhook

from app import topology
from app.state.record import WEBHOOKS as STREAM
from app.state.record import hash_user, user_webhooks_key
from app.state.webhook_keys import KEEP_SECONDS, WebhookKeyStore
from tests.common.clients import Broker, Json, ModelControl, Scans, wait_for
from tests.common.releases import LAST_RELEASE
from tests.common.rewards import CAN, CELERY, task_body
from tests.common.servers import LocalServer
from tests.containers.support.application import API, HOST_NAME, REWARDS, WEBHOOKS, Application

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


def submit(scans: Scans, user: str = USER) -> str:
    response = scans.post_url(CAN, user, callback_url=URL)
    assert response.status_code == 202, response.text
    return str(response.json()["task_id"])


def erase(scans: Scans, user: str) -> None:
    assert scans.http.delete("/me", headers={"X-User-ID": user}).status_code == 204


def count_dropped(application: Application) -> float:
    return application.metric(WEBHOOKS, "scan_tasks_ended_total", 'end="dropped"')


def plain_webhook(user: str) -> dict[str, str]:
    """Returns an entry of the stream. Up to version 0.10.0, this was also the argument of the task."""
    task_id = str(uuid.uuid4())
    document = json.dumps({"task_id": task_id})
    return {"id": f"{task_id}-1", "task_id": task_id, "user_id": user, "url": URL, "document": document}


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
def test_dead_lettered_webhook_can_be_retried(
    scans: Scans, receiver: Receiver, application: Application, broker: Broker
) -> None:
    receiver.answers = [410]
    task_id = submit(scans)
    wait_for("the dead letter", lambda: broker.messages(DEAD))
    tool = ("python", "-m", "app.deadletters", "retry", f"--task-id={task_id}", "--yes")
    assert "1 dead letters retried" in application.exec(REWARDS, *tool).stdout
    wait_for("the webhook", lambda: len(receiver.of(task_id)) == 2)
    assert not broker.messages(DEAD)


@pytest.mark.usefixtures("clean_queues")
def test_erasure_stops_waiting_and_dead_lettered_webhooks(
    scans: Scans, receiver: Receiver, application: Application, broker: Broker
) -> None:
    user = f"erased-{uuid.uuid4().hex}"
    dropped = count_dropped(application)
    receiver.answers = [410]
    dead = submit(scans, user)
    [letter] = wait_for("the dead letter", lambda: broker.messages(DEAD))
    stored = f"{letter['properties']} {b64decode(letter['payload']).decode()}"
    assert not [text for text in (user, HOST_NAME, "made-up-secret", "disposal_steps") if text in stored]

    with application.redis() as store, application.frozen(WEBHOOKS):
        waiting, others = submit(scans, user), submit(scans)
        for task_id in (waiting, others):
            scans.finish(task_id)
        wait_for("the relay to publish both", lambda: not store.xlen(STREAM))
        erase(scans, user)
        assert store.hgetall(user_webhooks_key(hash_user(user))) == {"erased": "1"}
    wait_for("the waiting webhook to be dropped", lambda: count_dropped(application) == dropped + 1)

    after_return = submit(scans, user)
    wait_for("the other webhooks", lambda: receiver.of(others) and receiver.of(after_return))
    tool = ("python", "-m", "app.deadletters", "retry", f"--task-id={dead[:8]}", "--yes")
    assert "1 dead letters retried" in application.exec(REWARDS, *tool).stdout
    wait_for("the dead letter to be dropped", lambda: count_dropped(application) == dropped + 2)
    assert (len(receiver.of(dead)), receiver.of(waiting), broker.messages(DEAD)) == (1, [], [])


def find_in_redis_files(application: Application, *texts: str) -> list[str]:
    """Rewrites Redis' files, and returns the texts that are still in them."""
    script = 'REDISCLI_AUTH=$REDIS_PASSWORD sh /etc/eco2/redis-rewrite.sh && grep -rhoaF "$0" /data'
    found = application.exec("redis", "sh", "-c", script, "\n".join(texts)).stdout.splitlines()
    return [text for text in texts if text in found]


def test_erased_webhook_leaves_redis_files_while_its_neighbours_wait(scans: Scans, application: Application) -> None:
    """The entries are pending for another relay, so this API does not publish them."""
    users = [f"user-{uuid.uuid4().hex}" for _ in range(3)]
    with application.redis() as store:
        waiting = store.pipeline()
        for user in users:
            waiting.xadd(STREAM, plain_webhook(user))
        *entry_ids, _ = waiting.xreadgroup("relay", "test", {STREAM: ">"}).execute()
        try:
            erase(scans, users[1])
            assert find_in_redis_files(application, *users) == users[::2]
        finally:
            store.xdel(STREAM, *entry_ids)
            store.xack(STREAM, "relay", *entry_ids)


@pytest.mark.long
@pytest.mark.usefixtures("clean_queues")
def test_webhooks_of_the_last_release_are_erased_or_sent_after_a_broker_outage(
    scans: Scans, receiver: Receiver, application: Application
) -> None:
    users = [f"user-{uuid.uuid4().hex}" for _ in range(3)]
    cancel = [sys.executable, "-m", "app.cancellation", "--all", "--yes"]
    variables = application.local_variables(API)
    with application.healthy_afterwards(), application.without("rabbitmq"):
        first, erased, last = (submit(scans, user) for user in users)
        subprocess.run(cancel, cwd=LAST_RELEASE.root, env=variables, check=True)
        assert find_in_redis_files(application, *users) == users
        erase(scans, users[1])
        # Only the webhook has the scan's ID in this form.
        documents = [f'"task_id":"{task_id}"' for task_id in (first, erased, last)]
        assert find_in_redis_files(application, *users, *documents) == [*users[::2], *documents[::2]]
    wait_for("the other webhooks", lambda: receiver.of(first) and receiver.of(last))
    assert receiver.of(erased) == []


def test_relay_gets_no_key_for_an_entry_that_an_erasure_has_deleted(scans: Scans, application: Application) -> None:
    """The test plays a relay that reads an entry before the erasure, and encrypts it afterwards."""
    user = f"erased-{uuid.uuid4().hex}"
    with application.redis(binary=True) as store:
        keys = WebhookKeyStore(store)
        reading = store.pipeline().xadd(STREAM, plain_webhook(user)).xreadgroup("relay", "test", {STREAM: ">"})
        entry_id, _ = reading.execute()
        assert [keys.ensure_key(hash_user(user), entry_id, new_key=key) for key in (b"1", b"2")] == [b"1", b"1"]
        assert store.ttl(user_webhooks_key(hash_user(user))) > KEEP_SECONDS
        erase(scans, user)
        assert keys.ensure_key(hash_user(user), entry_id, new_key=b"3") is None
        assert keys.read(hash_user(user)) == (None, True)
        assert store.ttl(user_webhooks_key(hash_user(user))) > 0
        store.xack(STREAM, "relay", entry_id)


def test_unencrypted_webhook_is_sent_unless_its_user_was_erased(
    scans: Scans, receiver: Receiver, application: Application, broker: Broker
) -> None:
    """The messages and the entry are those that version 0.10.0 leaves behind."""
    user = f"erased-{uuid.uuid4().hex}"
    dropped = count_dropped(application)
    erase(scans, user)
    erased, queued, in_stream = plain_webhook(user), plain_webhook(USER), plain_webhook(USER)
    task = topology.WEBHOOK_TASK
    for webhook in (erased, queued):
        headers = {"lang": "py", "task": task.name, "id": webhook["id"], "root_id": webhook["task_id"], "retries": 0}
        broker.publish(task.exchange, task.queue, task_body(webhook), headers=headers, **CELERY)
    with application.redis() as store:
        store.xadd(STREAM, in_stream)
    wait_for("both webhooks", lambda: receiver.of(queued["task_id"]) and receiver.of(in_stream["task_id"]))
    wait_for("the erased user's webhook to be dropped", lambda: count_dropped(application) == dropped + 1)
    assert receiver.of(erased["task_id"]) == []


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
