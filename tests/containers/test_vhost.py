"""Tests a Vhost's topology on a real broker. tests/cluster/test_example_queues.py adds the real operator."""

import json
import uuid
from collections.abc import Iterator
from dataclasses import replace
from urllib.parse import quote

import pytest

from infra import Exchange, Queue, RabbitMQ, Vhost
from tests.common.clients import ROOT, Broker, Json, wait_for
from tests.containers.application import Application
from tests.unit.conftest import record

SECTIONS = ("exchanges", "queues", "bindings", "policies")


@pytest.fixture
def vhost(broker: Broker) -> Iterator[Broker]:
    """Provides a client for a new vhost."""
    name = f"test-{uuid.uuid4().hex}"
    broker.http.put(f"/api/vhosts/{name}").raise_for_status()
    yield replace(broker, vhost=name)
    broker.http.delete(f"/api/vhosts/{name}").raise_for_status()


def deploy(vhost: Broker, component, *arguments, **keywords) -> None:
    """Sends the requests that the topology operator sends for the component's objects."""
    stack = record(
        lambda: component(
            "shop", *arguments, broker=RabbitMQ.existing("mq", namespace="mq"), vhost=vhost.vhost, **keywords
        )
    )
    for kind in ("Exchange", "Queue", "Policy", "Binding"):
        for resource in stack.of_kind(kind):
            method, parts, body = build_request(kind, resource.spec)
            response = vhost.http.request(method, "/api/" + "/".join(quote(part, safe="") for part in parts), json=body)
            assert response.is_success, f"the broker refused {resource.spec}: {response.text}"


def build_request(kind: str, spec: Json) -> tuple[str, list[str], Json]:
    arguments = spec.get("arguments", {})
    if kind == "Binding":
        path = ["bindings", spec["vhost"], "e", spec["source"], spec["destinationType"][0], spec["destination"]]
        return "POST", path, {"routing_key": spec.get("routingKey", ""), "arguments": arguments}
    if kind == "Policy":
        body = {key: spec.get(key, 0) for key in ("pattern", "definition", "priority")}
        return "PUT", ["policies", spec["vhost"], spec["name"]], body | {"apply-to": spec["applyTo"]}
    body = {
        "type": spec["type"],
        "durable": spec.get("durable", False),
        "auto_delete": spec.get("autoDelete", False),
        "arguments": arguments | ({"x-queue-type": spec["type"]} if kind == "Queue" else {}),
    }
    return "PUT", [f"{kind.lower()}s", spec["vhost"], spec["name"]], body


def take(vhost: Broker, queue: str, answer: str = "ack_requeue_false") -> Json:
    body = {"count": 1, "ackmode": answer, "encoding": "auto"}
    path = f"/api/queues/{vhost.vhost}/{queue}/get"
    [message] = wait_for(f"a message in {queue}", lambda: vhost.http.post(path, json=body).raise_for_status().json())
    return message


def deploy_and_publish(vhost: Broker, **options) -> None:
    bindings = {"events": ["order.*"]}
    queues = [Queue(name="invoices", bindings=bindings, **options), Queue(name="mails", bindings=bindings)]
    deploy(vhost, Vhost, exchanges=[Exchange(name="events", type="topic")], queues=queues)
    vhost.publish("events", "order.paid", "42")


@pytest.mark.parametrize("kind", ["quorum", "classic"])
def test_retries_and_dead_letters_keep_their_key_and_reach_no_other_queue(vhost: Broker, kind: str) -> None:
    deploy_and_publish(vhost, type=kind, retry_after="1s")
    for _ in range(2):
        message = take(vhost, "invoices")
        vhost.publish("retry.invoices", message["routing_key"], message["payload"], **message["properties"])
    take(vhost, "invoices", "reject_requeue_false")
    assert take(vhost, "dlq.invoices")["routing_key"] == "order.paid"
    assert len(vhost.messages("mails")) == 1


def test_delivery_limit_counts_redeliveries(vhost: Broker) -> None:
    deploy_and_publish(vhost, delivery_limit=2, retry_after="1s")
    for _ in range(3):
        take(vhost, "invoices", "reject_requeue_true")
    assert take(vhost, "dlq.invoices")["properties"]["headers"]["x-first-death-reason"] == "delivery_limit"


def read_topology(vhost: Broker) -> Json:
    export = vhost.http.get(f"/api/definitions/{vhost.vhost}").json()
    return {section: sorted(json.dumps(item, sort_keys=True) for item in export[section]) for section in SECTIONS}


def test_each_kind_of_export_is_adopted_without_a_change(application: Application, vhost: Broker, tmp_path) -> None:
    sample = json.loads((ROOT / "tests" / "data" / "definitions.json").read_bytes())
    contents = {section: [item | {"vhost": vhost.vhost} for item in sample[section]] for section in SECTIONS}
    vhost.http.post("/api/definitions", json=contents).raise_for_status()
    vhost.publish("lost", "", "kept")
    before = read_topology(vhost)
    file = tmp_path / "definitions.json"
    for export in (
        json.dumps(contents),
        application.rabbitmqctl("export_definitions", "-"),
        vhost.http.get("/api/definitions").text,
        vhost.http.get(f"/api/definitions/{vhost.vhost}").text,
    ):
        file.write_text(export, encoding="utf-8")
        deploy(vhost, Vhost.from_definitions, file)
        assert read_topology(vhost) == before
    assert take(vhost, "parked")["payload"] == "kept"
