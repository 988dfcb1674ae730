"""Logs in to a real broker's management API as the viewer of a Vhost."""

from collections.abc import Iterator

import httpx
import pytest
from eco2 import Exchange, Queue, Vhost

from tests.common.clients import wait_for
from tests.containers.support.application import Application
from tests.containers.support.vhosts import LiveVhost, open_vhost


@pytest.fixture
def vhost(application: Application) -> Iterator[LiveVhost]:
    with open_vhost(application.broker.http, application.port("rabbitmq", 5672)) as opened:
        yield opened


def test_viewer_sees_only_its_vhost_and_changes_nothing(vhost: LiveVhost) -> None:
    def program(broker) -> None:
        queues = [Queue(name="invoices", bindings={"events": ["#"]})]
        Vhost("shop", broker=broker, exchanges=[Exchange(name="events", type="topic")], queues=queues).viewer("support")

    vhost.deploy(program)
    vhost.publish("events", "order.paid", "42")
    url = httpx.URL(vhost.urls["support"])
    queue = f"/api/queues/{vhost.vhost}/invoices"
    exchange = f"/api/exchanges/{vhost.vhost}/events"
    binding = f"/api/bindings/{vhost.vhost}/e/events/q/invoices"
    message = {"properties": {}, "routing_key": "a", "payload": "", "payload_encoding": "string"}
    forbidden = [
        ("POST", f"{queue}/get", {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}),
        ("POST", f"{exchange}/publish", message),
        ("DELETE", f"{queue}/contents", None),
        ("DELETE", queue, None),
        ("DELETE", exchange, None),
        ("DELETE", f"{binding}/%2523", None),
        ("DELETE", f"/api/policies/{vhost.vhost}/queue.invoices", None),
        ("PUT", f"/api/queues/{vhost.vhost}/new", {"durable": True}),
        ("GET", f"/api/definitions/{vhost.vhost}", None),
    ]
    with httpx.Client(base_url=vhost.http.base_url, auth=(url.username, url.password), timeout=30) as viewer:
        wait_for("the queue's statistics", lambda: viewer.get(queue).json().get("messages") == 1)
        assert viewer.get(queue).json()["consumer_details"] == []
        assert [entry["name"] for entry in viewer.get("/api/vhosts").json()] == [vhost.vhost]
        assert {entry["vhost"] for entry in viewer.get("/api/queues").json()} == {vhost.vhost}
        assert viewer.get("/api/queues/eco2").is_client_error
        for method, path, body in forbidden:
            answer = viewer.request(method, path, json=body)
            assert answer.status_code in (401, 403) or "ACCESS_REFUSED" in answer.text, f"{method} {path}"
    assert len(vhost.messages("invoices")) == 1
