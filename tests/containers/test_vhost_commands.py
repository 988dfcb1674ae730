"""Tests `eco2 dead-letters` and doctor's comparison on a real broker. tests/cluster adds kubectl and the operator."""

import json
import shlex
import socket
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import replace
from struct import pack

import amqp
import pytest
from eco2 import Binding, Exchange, Policy, Queue, RabbitMQ, Vhost
from kombu import Connection

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.broker_pod import BrokerPod
from eco2._cli.dead_letters import command, vhosts
from eco2._cli.dead_letters.letter import Letter
from eco2._cli.dead_letters.properties import Properties
from eco2._cli.dead_letters.session import open_session
from eco2._cli.doctor.drift import describe_differences, find_differences
from eco2._cli.doctor.forwarding import check_forwarding
from eco2._cli.doctor.policies import check_policies
from eco2._cli.findings import Severity
from eco2._cli.main import parser
from eco2._engine.kubectl import ClusterClient
from tests.common.clients import ROOT, wait_for
from tests.containers.support.alarms import disk_alarm
from tests.containers.support.application import Application
from tests.containers.support.vhosts import MISSING_ROUTE, LiveVhost, build_outdating_program, open_vhost, take

LABELS = {"app.kubernetes.io/name": "mq", "app.kubernetes.io/component": "rabbitmq"}
POD = {
    "metadata": {"namespace": "mq", "name": "mq-server-0", "labels": LABELS},
    "status": {"conditions": [{"type": "Ready", "status": "True"}]},
}
ORDERS = Exchange(name="orders")
UNROUTED = "eco2.unrouted.orders"
TYPED_HEADERS = {
    b"long": b"l" + pack(">q", 7),
    b"short": b"s" + pack(">h", -7),
    b"float": b"f" + pack(">f", 1.5),
    b"bytes": b"x" + pack(">I", 2) + b"\xff\0",
    b"milliseconds": b"T" + pack(">Q", 1_800_000_000_000),
    b"CC": b"A" + pack(">IcI", 10, b"S", 5) + b"mails",
}


class Shop(ClusterClient):
    """Answers kubectl's requests from the declared objects, and runs `kubectl exec` in the broker's container."""

    def __init__(self, application: Application, vhost: LiveVhost, capsys: pytest.CaptureFixture[str]) -> None:
        super().__init__()
        self._application = application
        self._capsys = capsys
        self.vhost = vhost
        self.address = f"127.0.0.1:{vhost.amqp_port}"
        self.login = {"username": application.amqp().userid, "password": application.amqp().password}
        self.connection = amqp.Connection(self.address, *self.login.values(), virtual_host=vhost.vhost)

    def deploy(self, *queues: Queue, bindings=(), **invoice_options) -> None:
        keys = {"events": ["order.*"]}
        contents = {
            "exchanges": [Exchange(name="events", type="topic")],
            "queues": [Queue(name="invoices", bindings=keys, **invoice_options), Queue(name="mails", bindings=keys)],
        }
        contents["queues"] += queues
        self.run_program(lambda mq: Vhost("shop", broker=mq, vhost=self.vhost.vhost, bindings=bindings, **contents))

    def run_program(self, program) -> None:
        stack = self.vhost.deploy(program)
        overrides = {"vhost": self.vhost.vhost, "rabbitmqClusterReference": {"namespace": "mq", "name": "mq"}}
        self.objects = [
            {"kind": kind, "spec": resource.spec | overrides}
            for kind in ("Exchange", "Queue", "Binding", "Policy")
            for resource in stack.of_kind(kind)
        ]

    def run(self, *arguments: str) -> str:
        if arguments[0] == "exec":
            return self._application.exec("rabbitmq", *arguments[arguments.index("--") + 1 :]).stdout
        answers = {
            "deployments": {"items": []},
            "pods": {"items": [POD]},
            "bindings.rabbitmq.com": {"items": [obj for obj in self.objects if obj["kind"] == "Binding"]},
            "rabbitmqclusters.rabbitmq.com": {"spec": {}, "status": {"binding": {"name": "mq-default-user"}}},
            "secret": {"data": {key: b64encode(value.encode()).decode() for key, value in self.login.items()}},
        }
        return json.dumps(answers[arguments[1]])

    def dead_letters(self, typed: str, code: int = 0) -> str:
        self._capsys.readouterr()
        arguments = parser().parse_args(["dead-letters", *typed.split()])
        assert arguments.run(Checkout(ROOT), arguments) == code
        output, self.errors = self._capsys.readouterr()
        return output

    def compare(self) -> str:
        differences = find_differences(self.objects, self.objects, BrokerPod(self, POD).export_definitions())
        return "\n".join(
            finding.format_line("dev", "kubectl") for finding in describe_differences("mq/mq", differences, "")
        )

    def request(self, method: str, section: str, path: str, **body) -> None:
        self.vhost.http.request(method, f"/api/{section}/{self.vhost.vhost}/{path}", json=body).raise_for_status()

    def open_session(self):
        return open_session(self.address, *self.login.values(), self.vhost.vhost, ["invoices"], has_tls=False)

    def read_letters(self) -> list[Letter]:
        with self.open_session() as session:
            return list(session.read())

    def add_dead_letters(self, count: int, body: str = "", **properties) -> None:
        channel = self.connection.channel()
        for number in range(count):
            channel.basic_publish(
                amqp.Message(body, message_id=str(number), **properties), "dlq.invoices", "order.paid"
            )
        self.expect("dlq.invoices", count)

    def reject(self, queue: str = "invoices", *, dead_letters: int = 1) -> None:
        take(self.vhost, queue, "reject_requeue_false")
        self.expect("dlq.invoices", dead_letters)

    def expect(self, queue: str, count: int) -> None:
        with self.connection.channel() as channel:
            wait_for(f"{count} in {queue}", lambda: channel.queue_declare(queue, passive=True)[1:] == (count, 0))


@pytest.fixture
def shop(application: Application, capsys, monkeypatch) -> Iterator[Shop]:
    with open_vhost(application.broker.http, application.port("rabbitmq", 5672)) as vhost:
        shop = Shop(application, vhost, capsys)
        monkeypatch.setattr(command, "_open_cluster", lambda *_: (shop, None))
        monkeypatch.setattr(vhosts, "forward_pod_port", lambda *_: nullcontext(shop.address))
        with shop.connection:
            yield shop


def test_retry_keeps_the_message_and_reaches_only_its_queue(shop: Shop) -> None:
    shop.deploy(policy={"dead-letter-routing-key": "dead"})
    fields = {"message_id": b"m1", "content_encoding": b"gzip", "priority": b"\3", "delivery_mode": b"\2"}
    fields |= {"reply_to": b"amq.rabbitmq.reply-to.gone", "timestamp": pack(">Q", 1_800_000_000_000)}
    message = amqp.Message(bytes(range(256)) * 1000)
    sender = {"user_id": shop.login["username"].encode()}
    message._serialize_properties = Properties(fields | sender, TYPED_HEADERS).encode
    shop.connection.channel().basic_publish_confirm(message, "events", "order.paid")
    shop.reject()

    shown = json.loads(shop.dead_letters("show --queue invoices"))
    assert (shown["reason"], shown["routing_key"], shown["headers"]["long"]) == ("rejected", "order.paid", 7)
    assert shown["body"] == {"base64": b64encode(message.body).decode()}
    assert shop.dead_letters("retry --queue invoices --yes").endswith("order.paid  -> invoices\nSent again: 1.\n")
    shop.expect("dlq.invoices", 0)
    shop.expect("mails", 1)

    shop.reject()
    [letter] = shop.read_letters()
    assert (letter.body, letter.routing_key, letter.properties.fields) == (message.body, "order.paid", fields)
    # RabbitMQ removes CC when it replaces the routing key.
    assert letter.copy_properties().headers | {b"CC": TYPED_HEADERS[b"CC"]} == TYPED_HEADERS
    assert letter.properties.decode_headers()["x-death"][0]["count"] == 1


def test_listing_uses_up_no_deliveries(shop: Shop) -> None:
    shop.deploy()
    shop.add_dead_letters(3)
    # RabbitMQ's default limit is 20.
    for _ in range(22):
        assert [letter.summary["message_id"] for letter in shop.read_letters()] == ["0", "1", "2"]
        shop.expect("dlq.invoices", 3)
    shop.request("DELETE", "policies", "queue.dlq.invoices")
    with pytest.raises(CliError, match=r"Reading dlq\.invoices could delete messages"):
        shop.dead_letters("list")


def test_interrupted_retry_loses_nothing(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.deploy()
    shop.add_dead_letters(120)
    publish = amqp.Channel.basic_publish

    def publish_until_cut(channel, message, *arguments, **options):
        if Properties.parse(message._serialize_properties()).fields["message_id"] == b"70":
            channel.connection.sock.shutdown(socket.SHUT_RDWR)
        publish(channel, message, *arguments, **options)

    with monkeypatch.context() as patch:
        patch.setattr(amqp.Channel, "basic_publish", publish_until_cut)
        with pytest.raises(CliError, match="No message is lost"):
            shop.dead_letters("retry --all --yes")
    channel = shop.connection.channel()
    wait_for("the letters return", lambda: not channel.queue_declare("dlq.invoices", passive=True).consumer_count)
    shop.dead_letters("retry --all --yes")
    shop.expect("dlq.invoices", 0)
    assert {int(message["properties"]["message_id"]) for message in shop.vhost.messages("invoices")} == set(range(120))


def test_letters_stay_if_their_queue_is_full_or_unbound(shop: Shop) -> None:
    shop.deploy(type="classic", policy={"max-length": 2})
    shop.add_dead_letters(5)
    assert shop.dead_letters("retry --all --yes", code=2).count("stays: invoices is full") == 3
    shop.expect("dlq.invoices", 3)
    shop.request("DELETE", "bindings", "e/to.invoices/q/invoices/~")
    with pytest.raises(CliError, match="NO_ROUTE"), shop.open_session() as session:
        session.move([(letter, "to.invoices") for letter in session.read()])
    shop.expect("dlq.invoices", 3)


@pytest.mark.long
def test_retry_returns_each_letter_to_the_queue_where_it_failed(shop: Shop) -> None:
    shop.deploy(Queue(name="환불", policy={"dead-letter-exchange": "dlq.invoices"}), retry_after="1s")
    shop.vhost.publish("retry.invoices", "a", "1")
    retried = take(shop.vhost, "invoices")
    shop.vhost.publish("to.환불", "b", "2", **retried["properties"])
    shop.reject("환불")
    shop.vhost.publish("retry.invoices", "a", "1", **retried["properties"])
    shop.reject(dead_letters=2)
    rows = shop.dead_letters("list --reason rejected --newer-than 1h").splitlines()
    assert [row.split()[0] for row in rows] == ["QUEUE", "환불", "invoices"]
    shop.expect("dlq.invoices", 2)

    shop.request("POST", "bindings", "e/to.invoices/q/mails")
    assert "stays: 'to.invoices' must lead only" in shop.dead_letters("retry --all --yes", code=2)
    for queue, count in {"환불": 1, "mails": 0, "dlq.invoices": 1}.items():
        shop.expect(queue, count)
    shop.dead_letters("retry --routing-key a --to mails --yes")
    assert take(shop.vhost, "mails")["payload"] == "1"


@pytest.mark.long
def test_filter_and_retry_reach_the_end_of_a_long_queue(shop: Shop) -> None:
    shop.deploy()
    shop.add_dead_letters(2500)
    for typed, ending, left in (
        ("retry --all", "Would send again: 2500. Add --yes to do it.\n", 2500),
        ("retry --message-id 2499 --yes", "Sent again: 1.\n", 2499),
        ("retry --all --limit 99 --yes", "Sent again: 99.\n", 2400),
        ("retry --all --yes", "Sent again: 2400.\n", 0),
    ):
        assert shop.dead_letters(typed).endswith(ending)
        shop.expect("dlq.invoices", left)
        shop.expect("invoices", 2500 - left)
    assert shop.dead_letters("list") == shop.dead_letters("show", code=1) == ""


def list_ids(output: str) -> set[str]:
    return {row.split()[1] for row in output.splitlines() if " -> " in row}


def test_limit_and_selection_act_on_the_letters_of_the_dry_run(shop: Shop) -> None:
    shop.deploy()
    shop.add_dead_letters(600)
    assert list_ids(shop.dead_letters("discard --all --limit 3")) == {"0", "1", "2"}
    discard = f"discard --all --yes --selection {shop.errors.split()[-1]}"
    # A partial read rotates the queue.
    with shop.open_session() as session:
        next(session.read())
    assert shop.dead_letters(discard).endswith("Discarded: 3.\n")
    with pytest.raises(CliError, match="nothing was changed"):
        shop.dead_letters(discard)
    shop.dead_letters("retry --all --limit 3 --yes")
    assert {message["properties"]["message_id"] for message in shop.vhost.messages("invoices")} == {"3", "4", "5"}
    assert {int(letter.summary["message_id"]) for letter in shop.read_letters()} == set(range(6, 600))


def test_alarm_neither_hides_nor_duplicates_letters(shop: Shop, application: Application) -> None:
    shop.deploy()
    shop.add_dead_letters(3)
    with disk_alarm(application):
        with pytest.raises(CliError, match="alarm blocks all publishers"):
            shop.dead_letters("retry --all --yes")
        assert len(shop.read_letters()) == 3
    wait_for("the alarm ends", lambda: shop.vhost.http.get("/api/health/checks/alarms").is_success)
    with shop.open_session() as session:
        session.move([(letter, "to.invoices") for letter in session.read()])
    assert sorted(message["properties"]["message_id"] for message in shop.vhost.messages("invoices")) == list("012")


@pytest.mark.parametrize(
    "options",
    [
        {"policy": {"max-length-bytes": 5500, "overflow": "drop-head"}},
        pytest.param({"policy": {"max-length": 3, "overflow": "drop-head"}}, marks=pytest.mark.long),
        pytest.param(
            {"type": "classic", "arguments": {"x-max-length": 3, "x-overflow": "drop-head"}}, marks=pytest.mark.long
        ),
        pytest.param(
            {"type": "classic", "policy": {"max-length-bytes": 5500, "overflow": "drop-head"}}, marks=pytest.mark.long
        ),
    ],
)
def test_retry_evicts_no_waiting_message(shop: Shop, options) -> None:
    shop.deploy(**options)
    shop.add_dead_letters(5, "x" * 500, application_headers={"note": "x" * 500})
    shop.vhost.publish("to.invoices", "a", "live" * 750)
    assert shop.dead_letters("retry --all --yes", code=2).count("would drop a waiting message") == 3
    bodies = [b64decode(message["payload"]) for message in shop.vhost.messages("invoices")]
    assert bodies == [b"live" * 750, b"x" * 500, b"x" * 500]
    shop.expect("dlq.invoices", 3)


def test_queue_filter_separates_queues_that_share_their_dead_letters(shop: Shop) -> None:
    shop.deploy(Queue(name="refunds", policy={"dead-letter-exchange": "dlq.invoices"}))
    for count, queue in enumerate(("refunds", "invoices"), start=1):
        shop.vhost.publish(f"to.{queue}", "a", f"안녕 {queue}")
        shop.reject(queue, dead_letters=count)
    assert shop.dead_letters("discard --queue invoices --yes").endswith("Discarded: 1.\n")
    assert '"body": "안녕 refunds"' in shop.dead_letters("show --queue refunds")


@pytest.mark.long
def test_dry_run_predicts_a_full_queue_and_a_misspelt_queue_is_refused(shop: Shop) -> None:
    shop.deploy(policy={"max-length": 60, "overflow": "drop-head"})
    shop.add_dead_letters(120)
    assert shop.dead_letters("retry --all", code=2).endswith("Would send again: 60. Add --yes to do it.\n")
    with pytest.raises(CliError, match="Choose from: invoices, mails"):
        shop.dead_letters("list --queue invocies")


@pytest.mark.long
def test_short_list_downloads_little(shop: Shop) -> None:
    shop.deploy()
    shop.add_dead_letters(40, "x" * 500_000)
    assert len(shop.dead_letters("list --limit 1").splitlines()) == 2
    assert "too many dead letters to read them all" in shop.errors
    # The broker marks each message that it has delivered before.
    letters = shop.read_letters()
    counts = [letter.properties.decode_headers() for letter in letters]
    assert sum(any(headers.get(name) for name in ("x-delivery-count", "x-acquired-count")) for headers in counts) == 1


@pytest.mark.long
def test_letters_of_another_client_are_reported(shop: Shop) -> None:
    shop.deploy()
    shop.add_dead_letters(2)
    with shop.connection.channel() as other:
        with shop.open_session() as session:
            other.basic_get("dlq.invoices")
            assert len(list(session.read())) == 1
        assert session.reader.gaps[0].startswith("1 of the messages in dlq.invoices did not arrive")
        with pytest.raises(CliError, match="Nothing was changed"):
            shop.dead_letters("discard --all --limit 1 --yes")
        wait_for("the second letter returns", lambda: other.basic_get("dlq.invoices"))
        assert shop.dead_letters("list", code=2) == ""
        assert "another client is reading dlq.invoices" in shop.errors
    shop.expect("dlq.invoices", 2)


@pytest.mark.long
def test_reading_keeps_the_order_and_discard_empties_a_long_queue(shop: Shop) -> None:
    shop.deploy()
    shop.add_dead_letters(3000)
    for _ in range(3):
        assert [int(letter.summary["message_id"]) for letter in shop.read_letters()] == list(range(3000))
    assert shop.dead_letters("discard --all --yes").endswith("Discarded: 3000.\n")
    shop.expect("dlq.invoices", 0)


def deploy_orders(shop: Shop, *keys: str, exchange: Exchange = ORDERS, **arguments) -> None:
    queues = [Queue(name="invoices", bindings={"orders": keys}), *arguments.pop("queues", ())]

    def program(mq: RabbitMQ) -> None:
        vhost = Vhost("shop", broker=mq, vhost=shop.vhost.vhost, exchanges=[exchange], queues=queues, **arguments)
        vhost.client("api", namespace="shop", pods={}, publishes=["orders"], declares=["orders"])

    shop.run_program(program)


def publish(connection, key: str, body: str | bytes = "", exchange: str = "orders", **properties) -> None:
    """Raises an error if the broker returns or refuses the message."""
    with connection.channel() as channel:
        channel.basic_publish_confirm(amqp.Message(body, **properties), exchange, key, mandatory=True)


def test_unrouted_message_is_kept_until_a_binding_matches(shop: Shop) -> None:
    deploy_orders(shop, "paid", exchange=replace(ORDERS, keep_unrouted=False))
    with pytest.raises(amqp.ChannelError, match="NO_ROUTE"):
        publish(shop.connection, "payed")

    deploy_orders(shop, "paid")
    with Connection(shop.vhost.urls["api"]) as client:
        client.default_channel.exchange_declare("orders", "direct", durable=True, auto_delete=False)
        for key in ("payed", "sent"):
            publish(client, key, key, message_id=key)
    rows = shop.dead_letters("list --reason unrouted").splitlines()[1:]
    assert [row.split() for row in rows] == [[UNROUTED, key, "unrouted", "-", key] for key in ("payed", "sent")]
    assert shop.dead_letters("retry --all --yes", code=2).count("stays: 'orders' routes its key to no queue") == 2
    shop.expect(UNROUTED, 2)

    deploy_orders(shop, "paid", "payed")
    assert "payed  -> invoices" in shop.dead_letters(f"retry --queue {UNROUTED} --yes", code=2)
    shop.expect(UNROUTED, 1)
    assert take(shop.vhost, "invoices")["exchange"] == "orders"
    shop.dead_letters("retry --routing-key sent --to invoices --yes")
    assert take(shop.vhost, "invoices")["payload"] == "sent"
    shop.expect(UNROUTED, 0)
    assert shop.compare() == ""


@pytest.mark.long
def test_unrouted_message_survives_a_binding_that_disappears_during_the_retry(shop: Shop) -> None:
    deploy_orders(shop, "paid")
    publish(shop.connection, "payed", "42")
    with open_session(shop.address, *shop.login.values(), shop.vhost.vhost, [UNROUTED], has_tls=False) as session:
        session.move([(letter, "orders") for letter in session.read()])
    shop.expect(UNROUTED, 1)
    assert take(shop.vhost, UNROUTED)["payload"] == "42"


@pytest.mark.long
def test_unrouted_retry_repeats_no_delivery_and_evicts_no_message(shop: Shop) -> None:
    audit = Queue(name="audit", bindings={"amq.fanout": []})
    last = Queue(name="last", policy={"max-length": 1, "overflow": "drop-head"})
    forward = Binding(exchange="amq.fanout", to_exchange="orders")
    deploy_orders(shop, "paid", queues=[audit, last], bindings=[forward])
    for body in "12":
        publish(shop.connection, "sent", body, "amq.fanout")
    shop.request("POST", "bindings", "e/orders/q/last", routing_key="sent")
    with shop.connection.channel() as channel:
        subscriber = channel.queue_declare(exclusive=True, arguments={"x-max-length": 5}).queue
        channel.queue_bind(subscriber, "orders", "sent")
    assert "stays: last is full" in shop.dead_letters("retry --all --yes", code=2)
    for queue, count in {"audit": 2, "last": 1, subscriber: 1, UNROUTED: 1}.items():
        shop.expect(queue, count)


@pytest.mark.long
def test_full_queue_of_unrouted_messages_refuses_no_publisher(shop: Shop) -> None:
    refusing = Policy(name="all", pattern=".*", definition={"max-length": 1, "overflow": "reject-publish"})
    deploy_orders(shop, "paid", policies=[refusing])
    for _ in range(40):
        publish(shop.connection, "payed", bytes(8 * 2**20))
    with shop.connection.channel() as channel:
        kept = channel.queue_declare(UNROUTED, passive=True).message_count
    # From RabbitMQ 4.3 on, a message's properties count towards the 256 MiB.
    assert kept in (31, 32)
    shop.dead_letters("list --limit 32")
    shop.expect(UNROUTED, kept)


@pytest.mark.long
def test_policy_by_hand_outranks_that_for_unrouted_messages(shop: Shop) -> None:
    deploy_orders(shop, "paid")
    scope = {"pattern": "^orders$", "apply-to": "all", "priority": -1}
    shop.request("PUT", "policies", "theirs", definition={"alternate-exchange": "to.invoices"}, **scope)
    publish(shop.connection, "payed")
    shop.expect("invoices", 1)
    assert shop.compare() == ""

    shop.request("PUT", "policies", "theirs", definition={"max-length": 5}, **scope)
    with pytest.raises(amqp.ChannelError, match="NO_ROUTE"):
        publish(shop.connection, "payed")
    assert "'orders' drops the messages that match no binding" in shop.compare()


@pytest.mark.long
def test_dead_letter_without_a_binding_is_kept_and_resent(shop: Shop) -> None:
    deploy_orders(shop, "paid")
    settings = {"queue-type": "quorum", "dead-letter-strategy": "at-least-once", "overflow": "reject-publish"}
    arguments = {f"x-{key}": value for key, value in (settings | {"dead-letter-exchange": "orders"}).items()}
    shop.request("PUT", "queues", "theirs", durable=True, arguments=arguments)
    publish(shop.connection, "theirs", "1", "")
    with shop.connection.channel() as channel:
        channel.basic_reject(wait_for("the message", lambda: channel.basic_get("theirs")).delivery_tag, requeue=False)
    shop.expect(UNROUTED, 1)
    shop.request("POST", "bindings", "e/orders/q/invoices", routing_key="theirs")
    assert "Sent again: 1." in shop.dead_letters("retry --reason unrouted --yes")
    shop.expect("invoices", 1)


def test_doctor_reports_changes_by_hand(shop: Shop) -> None:
    headers = Binding(exchange="amq.headers", queue="mails", arguments={"size": 1, "rate": 1.5, "지역": "서울"})
    shop.deploy(Queue(name="log", type="stream"), bindings=[headers], retry_after="5s")
    assert shop.compare() == ""

    shop.request("DELETE", "bindings", "e/events/q/invoices/order.*")
    shop.request("DELETE", "exchanges", "dlq.invoices")
    shop.request("DELETE", "policies", "queue.invoices")
    shop.request("PUT", "policies", "queue.dlq.mails", pattern="^x$", definition={"max-length": 1})
    shop.request("PUT", "policies", "theirs", pattern="^mails$", definition={"max-length": 1}, priority=200)
    shop.request("POST", "bindings", "e/events/q/mails", routing_key="c++")
    shop.request("DELETE", "queues", "log")
    shop.request("PUT", "queues", "log", durable=True)
    report = shop.compare()
    for part in (
        "the binding events -> invoices (order.*), the binding to.log -> log, the exchange dlq.invoices and the policy",
        "delivery-limit is unset instead of -1",
        "max-length is 1 instead of unset",
        'the queue log (type is "classic" instead of "stream")',
        "the undeclared policy theirs instead of queue.mails",
        "the binding events -> mails (c++), which the stack does not declare",
    ):
        assert part in report


def test_doctor_reports_undeclared_arguments_and_limits(shop: Shop) -> None:
    shop.deploy(Queue(name="audit", defaults=False))
    shop.request("DELETE", "queues", "audit")
    arguments = {"x-queue-type": "quorum", "x-message-ttl": 1000, "x-dead-letter-exchange": "gone"}
    shop.request("PUT", "queues", "audit", durable=True, arguments=arguments)
    shop.request("PUT", "policies", "short", pattern="^audit$", definition={"max-length": 1})
    shop.request("PUT", "operator-policies", "cap", pattern="^mails$", definition={"message-ttl": 1})
    report = shop.compare()
    for part in ('x-dead-letter-exchange is "gone"', "policy short (max-length)", "operator policy cap (message-ttl)"):
        assert part in report


def test_doctor_finds_no_difference_in_an_adopted_file(shop: Shop) -> None:
    shop.run_program(lambda mq: Vhost.from_definitions("old", ROOT / "tests" / "data" / "definitions.json", broker=mq))
    assert shop.compare() == ""


@pytest.mark.parametrize(
    "outdate",
    [
        pytest.param(MISSING_ROUTE, id="no route"),
        pytest.param('setelement(5, State, <<"previous">>)', id="previous key", marks=pytest.mark.long),
    ],
)
def test_doctor_finds_and_repairs_a_missed_dead_letter_route(shop: Shop, application: Application, outdate) -> None:
    """The race needs several brokers, so the test puts the queue's dead-letter worker into the resulting state."""

    def check():
        return check_forwarding("mq/mq", BrokerPod(shop, POD), {(shop.vhost.vhost, "invoices")})

    shop.deploy()
    assert check().state is Severity.OK
    application.rabbitmqctl("eval", build_outdating_program(shop.vhost.vhost, "invoices", outdate))
    shop.connection.channel().basic_publish_confirm(amqp.Message("held"), "events", "order.paid")
    take(shop.vhost, "invoices", "reject_requeue_false")

    finding = check()
    assert finding.state is Severity.FAILED
    assert f"invoices (vhost {shop.vhost.vhost})" in finding.text
    shop.run("exec", *shlex.split(finding.command))
    shop.expect("dlq.invoices", 1)
    assert check().state is Severity.OK


def test_doctor_applies_a_missed_policy_and_the_runbook_frees_the_retries(shop: Shop, application: Application) -> None:
    """The race cannot be timed, so the test removes the policy from the queue's record."""

    def check():
        server = BrokerPod(shop, POD)
        declared = {(shop.vhost.vhost, name) for name in ("invoices", "retry.invoices", "dlq.invoices")}
        return list(check_policies(server, server.export_definitions(), declared))

    shop.deploy(retry_after="1s")
    application.rabbitmqctl(
        "eval",
        f"""Name = rabbit_misc:r(<<"{shop.vhost.vhost}">>, queue, <<"retry.invoices">>),
        Queue = rabbit_amqqueue:update(Name, fun(Old) -> amqqueue:set_policy(Old, undefined) end),
        rabbit_quorum_queue:policy_changed(Queue).""",
    )
    shop.vhost.publish("retry.invoices", "order.paid", "without a TTL")

    [finding] = check()
    assert "the policy of retry.invoices in" in finding.text
    for step in finding.command.split(" && "):
        shop.run("exec", *shlex.split(step))
    assert not check()

    shop.vhost.publish("retry.invoices", "order.paid", "blocked")
    assert take(shop.vhost, "retry.invoices", "reject_requeue_false")["payload"] == "without a TTL"
    shop.expect("invoices", 2)
