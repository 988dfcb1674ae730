"""Tests a Vhost's topology on a real broker. tests/cluster/test_example_queues.py adds the real operator."""

import json
import time
from collections.abc import Iterator
from contextlib import suppress

import pytest
from amqp import AccessRefused, Message
from amqp.spec import Basic
from eco2 import Exchange, Queue, RabbitMQ, Vhost
from kombu import Connection

from tests.common.clients import ROOT, Json, wait_for
from tests.containers.support.application import Application
from tests.containers.support.vhosts import LiveVhost, open_vhost, take

SECTIONS = ("exchanges", "queues", "bindings", "policies")


@pytest.fixture
def vhost(application: Application) -> Iterator[LiveVhost]:
    with open_vhost(application.broker.http, application.port("rabbitmq", 5672)) as opened:
        yield opened


def deploy(vhost: LiveVhost, component, *arguments, **keywords) -> None:
    vhost.deploy(lambda broker: component("shop", *arguments, broker=broker, vhost=vhost.vhost, **keywords))


def deploy_and_publish(vhost: LiveVhost, **options) -> None:
    bindings = {"events": ["order.*"]}
    queues = [Queue(name="invoices", bindings=bindings, **options), Queue(name="mails", bindings=bindings)]
    deploy(vhost, Vhost, exchanges=[Exchange(name="events", type="topic")], queues=queues)
    vhost.publish("events", "order.paid", "42")


@pytest.mark.parametrize("kind", ["quorum", "classic"])
def test_retries_and_dead_letters_keep_their_key_and_reach_no_other_queue(vhost: LiveVhost, kind: str) -> None:
    deploy_and_publish(vhost, type=kind, retry_after="1s")
    for _ in range(2):
        message = take(vhost, "invoices")
        vhost.publish("retry.invoices", message["routing_key"], message["payload"], **message["properties"])
    take(vhost, "invoices", "reject_requeue_false")
    assert take(vhost, "dlq.invoices")["routing_key"] == "order.paid"
    assert len(vhost.messages("mails")) == 1


def test_delivery_limit_counts_redeliveries(vhost: LiveVhost) -> None:
    deploy_and_publish(vhost, delivery_limit=2, retry_after="1s")
    for _ in range(3):
        take(vhost, "invoices", "reject_requeue_true")
    assert take(vhost, "dlq.invoices")["properties"]["headers"]["x-first-death-reason"] == "delivery_limit"


def test_full_dead_letter_queue_loses_nothing(vhost: LiveVhost) -> None:
    deploy(vhost, Vhost, queues=[Queue(name="invoices", dead_letter_policy={"max-length-bytes": 2})])
    missing = set("abcdef")
    for body in missing:
        vhost.publish("to.invoices", "", body)
        take(vhost, "invoices", "reject_requeue_false")
    while missing:
        missing.discard(take(vhost, "dlq.invoices")["payload"])


def test_redelivery_delay_grows_and_ends_in_a_dead_letter(vhost: LiveVhost) -> None:
    if not vhost.can_delay:
        pytest.skip("needs --rabbitmq=next")
    deploy_and_publish(vhost, delivery_limit=2, redelivery_delay="1s")
    start = time.monotonic()
    for _ in range(3):
        take(vhost, "invoices", "reject_requeue_true")
    assert time.monotonic() - start >= 1 + 2
    assert take(vhost, "dlq.invoices")["properties"]["headers"]["x-first-death-reason"] == "delivery_limit"


def deploy_clients(vhost: LiveVhost, default_queue_type: str = "", **clients: Json) -> None:
    def program(broker: RabbitMQ) -> None:
        exchanges = [Exchange(name="events", type="topic"), Exchange(name="salaries")]
        queues = [Queue(name="invoices", bindings={"events": ["order.*"]})]
        shop = Vhost("shop", broker=broker, exchanges=exchanges, queues=queues, default_queue_type=default_queue_type)
        for name, options in clients.items():
            shop.client(name, namespace="billing", pods={}, **options)

    vhost.deploy(program)


def receive(channel, queue: str) -> Message:
    return wait_for(f"a message in {queue}", lambda: channel.basic_get(queue))


def test_nack_loop_is_slowed_by_default(vhost: LiveVhost) -> None:
    if not vhost.can_delay:
        pytest.skip("needs --rabbitmq=next")
    deploy_clients(vhost, invoicer={"consumes": ["invoices"]})
    vhost.publish("events", "order.paid", "42")
    with Connection(vhost.urls["invoicer"]) as connection:
        channel = connection.default_channel
        start = time.monotonic()
        for _ in range(3):
            # py-amqp has no basic_nack. The flags are `multiple` and `requeue`.
            channel.send_method(Basic.Nack, "Lbb", (receive(channel, "invoices").delivery_tag, False, True))
        assert time.monotonic() - start >= 2


DURABLE = {"durable": True, "auto_delete": False}
OPERATIONS = {
    "declare exchange": lambda channel: channel.exchange_declare("events", "topic", **DURABLE),
    "declare queue": lambda channel: channel.queue_declare("invoices", arguments={"x-queue-type": "quorum"}, **DURABLE),
    "bind": lambda channel: channel.queue_bind("invoices", "events", "order.*"),
    "temporary": lambda channel: channel.basic_get(channel.queue_declare(exclusive=True).queue),
    "subscribe": lambda channel: channel.queue_bind(channel.queue_declare(exclusive=True).queue, "events", "#"),
    "reply": lambda channel: channel.basic_publish_confirm(Message("42"), "", "somewhere"),
    "publish": lambda channel: channel.basic_publish_confirm(Message("42"), "events", "order.paid"),
    "declare another queue": lambda channel: channel.queue_declare("other", **DURABLE),
    "bind to another exchange": lambda channel: channel.queue_bind("invoices", "salaries"),
    "subscribe to another": lambda channel: channel.queue_bind(channel.queue_declare(exclusive=True).queue, "salaries"),
    "read dead letters": lambda channel: channel.basic_get("dlq.invoices"),
}


def list_permitted(url: str) -> Iterator[str]:
    with Connection(url) as connection:
        for name, operation in OPERATIONS.items():
            with suppress(AccessRefused):
                operation(connection.channel())
                yield name


def test_each_client_option_permits_only_its_operations(vhost: LiveVhost) -> None:
    cases = {
        "default": ({}, []),
        "declares": ({"declares": ["events", "invoices"]}, ["declare exchange", "declare queue", "bind"]),
        "temporary": ({"temporary_queues": True}, ["temporary"]),
        "subscribes": ({"subscribes": ["events"]}, ["temporary", "subscribe"]),
        "replies": ({"replies": True}, ["reply"]),
    }
    deploy_clients(vhost, **{name: {"consumes": ["invoices"], **options} for name, (options, _) in cases.items()})
    for name, (_, expected) in cases.items():
        assert list(list_permitted(vhost.urls[name])) == expected, name


def test_default_queue_type_lets_a_client_declare_without_arguments(vhost: LiveVhost) -> None:
    deploy_clients(vhost, "quorum", invoicer={"consumes": ["invoices"], "declares": ["invoices"]})
    with Connection(vhost.urls["invoicer"]) as connection:
        assert connection.default_channel.queue_declare("invoices", **DURABLE).queue == "invoices"


@pytest.mark.parametrize("is_direct", [True, False], ids=["direct reply-to", "temporary queue"])
def test_request_gets_its_reply(vhost: LiveVhost, is_direct: bool) -> None:
    deploy_clients(
        vhost,
        requester={"publishes": ["to.invoices"], "temporary_queues": not is_direct},
        server={"consumes": ["invoices"], "replies": True},
    )
    replies: list[Message] = []
    with Connection(vhost.urls["requester"]) as requester, Connection(vhost.urls["server"]) as server:
        channel = requester.default_channel
        address = "amq.rabbitmq.reply-to" if is_direct else channel.queue_declare(exclusive=True).queue
        channel.basic_consume(address, no_ack=True, callback=replies.append)
        channel.basic_publish(Message(b"question", reply_to=address), "to.invoices")
        request = receive(server.default_channel, "invoices")
        server.default_channel.basic_publish(Message(b"answer"), "", request.reply_to)
        requester.drain_events(timeout=60)
    assert [reply.body for reply in replies] == [b"answer"]


def read_topology(vhost: LiveVhost) -> Json:
    export = vhost.http.get(f"/api/definitions/{vhost.vhost}").json()
    return {section: sorted(json.dumps(item, sort_keys=True) for item in export[section]) for section in SECTIONS}


def test_each_kind_of_export_is_adopted_without_a_change(application: Application, vhost: LiveVhost, tmp_path) -> None:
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
