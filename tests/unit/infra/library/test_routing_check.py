"""Tests that the components refuse each certain routing mistake, and no correct topology."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from itertools import permutations

import pulumi
import pytest
from eco2 import Binding, Exchange, Policy, Queue, RabbitMQ, Vhost
from pulumi.output import UNKNOWN
from pulumi.runtime.sync_await import _sync_await
from pulumi_kubernetes import Provider
from pulumi_kubernetes.apiextensions import CustomResource

from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.definitions import Definitions
from infra.library.rabbitmq.topology import Topology, TopologyArgs
from tests.common.infra.vhost import INVOICES, own_broker, shop
from tests.common.policies.pack import as_stack
from tests.common.policies.topologies import analyze
from tests.common.recording import EchoMocks, Recording, RecordingMonitor, record
from tests.common.stacks import PINNED, ROOT

EVENTS = Exchange(name="events", type="topic")
DEAD = Exchange(name="dead")
PARKED = Queue(name="parked", defaults=False, bindings={"dead": ["paid"]})
ADOPTED = Queue(name="orders", defaults=False, bindings={"events": ["paid", "refunded"]})
ORDERS = replace(ADOPTED, arguments={"x-dead-letter-exchange": "dead"})
REFUNDS = Queue(name="refunds", defaults=False, bindings={"dead": ["refunded"]})
MISSING_BINDING = {"source": "dead", "destination": "parked", "destinationType": "queue", "routingKey": "refunded"}


def known(value: object) -> pulumi.Output:
    return pulumi.Output.from_input(asyncio.sleep(0.01, value))


def unknown() -> pulumi.Output:
    return pulumi.Output.from_input(UNKNOWN)


def team(name: str, *objects: Exchange | Queue, vhost: pulumi.Input[str] = "shop", **arguments) -> Vhost:
    exchanges = [item for item in objects if isinstance(item, Exchange)]
    queues = [item for item in objects if isinstance(item, Queue)]
    broker = RabbitMQ.existing("mq", namespace="mq")
    return Vhost(name, broker=broker, vhost=vhost, exchanges=exchanges, queues=queues, **arguments)


def half_bound(**arguments) -> Vhost:
    """Declares a dead-letter exchange that lacks a binding for the key ``refunded``."""
    return team("shop", EVENTS, DEAD, ORDERS, PARKED, **arguments)


def with_policy(**definition: object) -> Queue:
    return replace(INVOICES, policy={key.replace("_", "-"): value for key, value in definition.items()})


def plain_resource(kind: str, **spec: object) -> None:
    spec = {"vhost": "shop", "rabbitmqClusterReference": {"name": "mq"}, **spec}
    CustomResource(kind, "rabbitmq.com/v1beta1", kind, metadata={"name": "own", "namespace": "mq"}, spec=spec)


def topology(vhost: str = "shop", **arguments) -> None:
    queue = Queue(name="orders", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parked"})
    definitions = Definitions(vhost=vhost, queues=[queue])
    Topology("shop", TopologyArgs(namespace="mq", cluster={"name": "mq"}, definitions=definitions, **arguments))


def adopt_shop(broker: RabbitMQ | None = None, **arguments) -> None:
    broker = broker or RabbitMQ.existing("mq", namespace="mq")
    Vhost.from_definitions("file", ROOT / "examples/topologies/shop.json", broker=broker, vhost="shop", **arguments)


def refuse(program: Callable[[], object]) -> tuple[str, Recording]:
    """Returns the error, and the resources that were registered before it."""
    recording = Recording()
    with pytest.raises(SettingsError) as refusal:
        record(program, create_monitor=lambda *_: RecordingMonitor(recording, EchoMocks()))
    return str(refusal.value), recording


MISTAKES = {
    "misspelt exchange of an adopted queue": (
        lambda **more: shop(replace(ADOPTED, arguments={"x-dead-letter-exchange": "daed"}), **more),
        "goes to daed, which is not declared.\n  Fix: Correct the name",
        "missing-exchange:daed",
    ),
    "misspelt exchange of a default queue": (
        lambda **more: shop(with_policy(dead_letter_exchange="daed"), **more),
        "add Exchange(name='daed', existing=True)",
        "missing-exchange:daed",
    ),
    "definitions file": (adopt_shop, "key order.refunded, which matches no binding.\n  Fix: Bind", "no-route:invoices"),
    "missing binding": (half_bound, "key refunded, which matches no binding", "no-route:orders"),
    "missing queue in a Topology": (topology, "parked, which is not the name of a queue", "missing-queue:parked"),
    "known Output": (
        lambda **more: shop(with_policy(dead_letter_exchange=known("daed")), vhost=known("shop"), **more),
        "goes to daed",
        "missing-exchange:daed",
    ),
}


@pytest.mark.parametrize("case", MISTAKES)
def test_mistake_is_refused_before_any_object_is_registered(case: str) -> None:
    program, text, name = MISTAKES[case]
    message, recording = refuse(program)
    assert text in message
    assert message.endswith(f"pass accept=['{name}'].")
    assert [resource.name for resource in recording.resources if "rabbitmq.com" in resource.type] == []


@pytest.mark.parametrize("case", MISTAKES)
def test_accepted_mistake_passes_the_component_and_the_policies(case: str) -> None:
    program, _, name = MISTAKES[case]
    stack = as_stack(record(lambda: program(accept=[name])))
    assert [line for line in analyze(stack.resources, file="routing") if line.startswith("blocked")] == []


def test_error_suggests_the_intended_exchange() -> None:
    message, _ = refuse(lambda: team("a", EVENTS, DEAD, with_policy(dead_letter_exchange="daed")))
    assert "(the closest name is dead)" in message


def test_manual_shows_the_error() -> None:
    assert refuse(half_bound)[0] in (ROOT / "docs/how-to/queues.md").read_text()


def test_accepting_one_mistake_hides_no_other() -> None:
    objects = (EVENTS, DEAD, ORDERS, PARKED, with_policy(dead_letter_exchange="daed"))
    message, _ = refuse(lambda: team("shop", *objects, accept=["missing-exchange:daed"]))
    assert "has a routing mistake" in message
    assert message.endswith("accept=['missing-exchange:daed', 'no-route:orders'].")


def test_error_does_not_offer_to_accept_what_the_broker_refuses() -> None:
    invalid = with_policy(message_ttl="60s")
    message, recording = refuse(lambda: shop(invalid))
    assert "message-ttl is '60s', but must be" in message
    assert "accept" not in message
    assert not recording.of_kind("Queue")
    message, _ = refuse(lambda: team("shop", EVENTS, DEAD, ORDERS, PARKED, invalid))
    assert message.endswith("that the broker does not refuse, pass accept=['no-route:orders'].")


def test_queue_of_an_earlier_release_can_keep_its_argument() -> None:
    queue = Queue(name="a", type="classic", arguments={"x-queue-version": 1})
    message, _ = refuse(lambda: shop(queue, broker=own_broker("4.4.2")))
    assert message.endswith("that an earlier release has created, pass accept=['invalid-argument:a'].")
    assert record(lambda: shop(queue, broker=own_broker("4.4.2"), accept=["invalid-argument:a"])).of_kind("Queue")


@pytest.mark.parametrize(
    ("kind", "binding", "name"),
    [
        ("topic", {"routing_key": "irc.#general"}, "ignored-wildcard:chat:bot"),
        ("direct", {"routing_key": "*"}, "ignored-wildcard:chat:bot"),
        ("direct", {"routing_key": "order.*"}, "ignored-wildcard:chat:bot"),
        ("headers", {"arguments": {"match": "any"}}, "ignored-condition:chat:bot"),
    ],
)
def test_route_that_can_be_meant_literally_gets_a_warning(kind: str, binding: dict, name: str, caplog) -> None:
    def deploy(*accept: str) -> Recording:
        objects = (Exchange(name="chat", type=kind), Queue(name="bot"))
        bindings = [Binding(exchange="chat", queue="bot", **binding)]
        return record(lambda: team("chat", *objects, bindings=bindings, accept=accept))

    stack = deploy()
    [warning] = (text for text in caplog.messages if "binding from chat to bot" in text)
    assert warning.endswith(f"If publishers send exactly that, pass accept=['{name}'].")
    assert [line.split()[0] for line in analyze(as_stack(stack).resources, file="routing")] == ["advisory"]
    caplog.clear()
    deploy(name)
    assert "binding from" not in caplog.text


@pytest.mark.parametrize(("accept", "text"), [(["no-rout:a"], "Did you mean no-route?"), ("no-route:a", "accept")])
def test_invalid_accept_is_refused(accept, text: str) -> None:
    assert text in refuse(lambda: shop(accept=accept))[0]


@pytest.mark.parametrize("order", list(permutations(range(3))))
@pytest.mark.parametrize("vhost", [str, known, pulumi.Output.secret], ids=["plain", "Output", "secret"])
def test_route_may_span_components_in_any_order(order, vhost) -> None:
    parts = [(EVENTS, ORDERS), (DEAD, PARKED), (replace(DEAD, existing=True), REFUNDS)]
    stack = record(lambda: [team(f"team{number}", *parts[number], vhost=vhost("shop")) for number in order])
    assert len(stack.of_kind("Queue")) == 4


def test_mistake_that_spans_components_is_refused() -> None:
    message, recording = refuse(lambda: (team("a", EVENTS, ORDERS), team("b", DEAD, PARKED)))
    assert message.startswith("The Vhost a has a routing mistake")
    assert not recording.of_kind("Queue")


def declare_after_a_blocking_call() -> None:
    half_bound()
    _sync_await(asyncio.sleep(0.2))
    team("b", DEAD, REFUNDS)


def declare_with_an_output_of_the_first() -> None:
    client = half_bound().client("a", namespace="a", pods={}, consumes=["orders"])
    team("b", DEAD, REFUNDS, vhost=pulumi.Output.from_input(client.env).apply(lambda _: "shop"))


def declare_on_two_providers() -> None:
    half_bound()
    team("b", DEAD, REFUNDS, opts=pulumi.ResourceOptions(providers=[Provider("same-cluster")]))


CORRECT = {
    "exchange of another stack": lambda: team("a", EVENTS, ORDERS, replace(DEAD, existing=True), PARKED),
    "exchange that another stack binds": lambda: team("a", EVENTS, ORDERS, DEAD),
    "queue of another stack": lambda: shop(with_policy(dead_letter_exchange="", dead_letter_routing_key="parked")),
    "queue of another in the default vhost": lambda: topology("/"),
    "built-in exchange": lambda: shop(with_policy(dead_letter_exchange="amq.fanout")),
    "built-in topic": lambda: team("a", Queue(name="a", bindings={"amq.topic": ["a.*"]})),
    "file and Python": lambda: (adopt_shop(), team("b", DEAD, replace(REFUNDS, bindings={"dead": ["order.refunded"]}))),
    "own binding": lambda: (half_bound(), plain_resource("Binding", **MISSING_BINDING)),
    "own binding with an Output": lambda: (half_bound(), plain_resource("Binding", source=known("dead"))),
    "own exchange": lambda: (team("a", EVENTS, ORDERS), plain_resource("Exchange", name="dead")),
    "own queue": lambda: (topology(), plain_resource("Queue", name="parked")),
    "own policy": lambda: (half_bound(), plain_resource("Policy", pattern="^dead$")),
    "own shovel": lambda: (half_bound(), plain_resource("Shovel", srcExchange="dead")),
    "subscriber": lambda: half_bound().client("a", namespace="a", pods={}, subscribes=["dead"]),
    "client that binds": lambda: half_bound().client(
        "a", namespace="a", pods={}, consumes=["parked"], declares=["parked"]
    ),
    "blocking call": declare_after_a_blocking_call,
    "blocking call in a task": lambda: known(1).apply(lambda _: declare_after_a_blocking_call()),
    "dependent component": declare_with_an_output_of_the_first,
    "two providers": declare_on_two_providers,
    "component in an apply": lambda: (team("a", DEAD), known(1).apply(lambda _: team("b", EVENTS, ORDERS) and None)),
    "unknown exchange": lambda: shop(with_policy(dead_letter_exchange=unknown())),
    "secret exchange": lambda: shop(with_policy(dead_letter_exchange=pulumi.Output.secret("other"))),
    "placeholder": lambda: shop(with_policy(dead_letter_exchange="unknown-0123456789ab")),
    "whole float": lambda: shop(with_policy(message_ttl=60_000.0)),
    "key of a later series on an existing broker": lambda: shop(with_policy(consumer_disconnected_timeout=1000)),
    "plugin of an existing broker": lambda: team("a", Exchange(name="a", type="x-consistent-hash")),
}


@pytest.mark.parametrize("case", CORRECT)
def test_correct_topology_is_deployed(case: str) -> None:
    stack = record(CORRECT[case])
    assert stack.of_kind("Queue") or stack.of_kind("Exchange")


STILL_WRONG = {
    "other vhost": lambda: (half_bound(), team("b", DEAD, REFUNDS, vhost="other")),
    "own binding in another vhost": lambda: (half_bound(), plain_resource("Binding", **MISSING_BINDING, vhost="b")),
    "own queue": lambda: (half_bound(), plain_resource("Queue", name="other")),
    "own policy for others": lambda: (half_bound(), plain_resource("Policy", pattern="^other$")),
    "ignored argument beside an own policy": lambda: (
        shop(Queue(name="a", arguments={"x-mesage-ttl": 1})),
        plain_resource("Policy"),
    ),
    "consumer": lambda: half_bound().client("a", namespace="a", pods={}, consumes=["parked"], subscribes=["events"]),
    "unknown number": lambda: shop(with_policy(dead_letter_exchange="daed", message_ttl=unknown())),
    "unknown vhost": lambda: half_bound(vhost=unknown()),
    "twin vhosts": lambda: [team(name, EVENTS, DEAD, ORDERS, PARKED, vhost=known(name)) for name in "ab"],
    "exchange between exchanges": lambda: shop(
        exchanges=[EVENTS, DEAD],
        bindings=[Binding(exchange="dead", to_exchange="events", arguments={"x-match": "all"})],
    ),
    "alternate exchange": lambda: shop(
        policies=[Policy(name="a", pattern="^events$", apply_to="exchanges", definition={"alternate-exchange": "no"})]
    ),
}


@pytest.mark.parametrize("case", STILL_WRONG)
def test_unrelated_declaration_hides_no_mistake(case: str) -> None:
    assert "routing mistake" in refuse(STILL_WRONG[case])[0]


@pytest.mark.parametrize(
    ("queue", "accepted_on", "refused_on"),
    [
        (with_policy(consumer_disconnected_timeout=1000), "4.3.7", "4.2.9"),
        (Queue(name="a", type="classic", arguments={"x-queue-version": 1}), "4.2.9", "4.3.7"),
        (Queue(name="a", type="classic", arguments={"x-queue-master-locator": "client-local"}), "4.2.9", "4.3.7"),
    ],
)
def test_verdict_follows_the_series_of_an_own_broker(queue: Queue, accepted_on: str, refused_on: str) -> None:
    for tag in (accepted_on, "custom"):
        assert record(lambda tag=tag: shop(queue, broker=own_broker(tag))).of_kind("Queue")
    assert "routing mistake" in refuse(lambda: shop(queue, broker=own_broker(refused_on)))[0]


def test_exchange_type_needs_its_plugin_on_an_own_broker() -> None:
    def declare(*plugins: str) -> None:
        exchanges = [EVENTS, Exchange(name="hash", type="x-consistent-hash")]
        shop(exchanges=exchanges, broker=RabbitMQ("mq", cluster=PINNED, plugins=plugins))

    assert record(lambda: declare("rabbitmq_consistent_hash_exchange")).of_kind("Queue")
    assert "needs the plugin rabbitmq_consistent_hash_exchange" in refuse(declare)[0]
