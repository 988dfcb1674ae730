"""Tests the objects that a Vhost declares. tests/containers/test_vhost.py tests their behaviour on a broker."""

import re
import runpy
from base64 import b64decode
from dataclasses import replace

import pulumi
import pytest
from eco2 import Binding, Cluster, Exchange, Policy, Queue, RabbitMQ, Vhost

from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.definitions import Definitions
from infra.library.rabbitmq.model import draw_topology
from infra.library.rabbitmq.queue_defaults import expand_queues
from infra.library.rabbitmq.topology import Topology, TopologyArgs
from tests.certificates import Authority
from tests.common.infra.vhost import INVOICES, own_broker, shop, specs
from tests.common.policies.pack import as_stack, violations_by_rule
from tests.common.recording import record
from tests.common.stacks import PINNED, ROOT, stack_config

DELAYED = Queue(name="a", redelivery_delay="30s")
CLIENT = {"namespace": "billing", "pods": {"app": "invoicer"}, "consumes": ["invoices"]}


def test_default_queue_is_a_quorum_queue_whose_limits_are_in_a_policy() -> None:
    stack = record(shop)
    queues = {name: (spec["type"], spec.get("arguments")) for name, spec in specs(stack, "Queue").items()}
    assert queues == dict.fromkeys(("invoices", "dlq.invoices", "retry.invoices"), ("quorum", None))
    assert specs(stack, "Policy")["queue.invoices"]["definition"] == {
        "delivery-limit": 5,
        "max-length-bytes": 256 * 2**20,
        "overflow": "reject-publish",
        "dead-letter-exchange": "dlq.invoices",
        "dead-letter-strategy": "at-least-once",
    }


@pytest.mark.parametrize(
    "options",
    [
        {"type": "stream"},
        {"defaults": False},
        {"policy": {"dead-letter-exchange": "events"}},
        {"arguments": {"x-dead-letter-exchange": "events"}},
    ],
)
def test_queue_gets_no_dead_letter_queue_that_it_cannot_use(options) -> None:
    assert specs(record(lambda: shop(Queue(name="a", **options))), "Queue").keys() == {"a"}


def test_default_does_not_lower_an_argument() -> None:
    stack = record(lambda: shop(Queue(name="a", arguments={"x-delivery-limit": 50})))
    assert "delivery-limit" not in specs(stack, "Policy")["queue.a"]["definition"]


@pytest.mark.parametrize(
    ("version", "options", "expected"),
    [
        ((4, 3), {"redelivery_delay": "30s"}, {"type": "all", "min": 30_000, "max": 300_000}),
        ((4, 3, 7), {}, {"type": "returned", "min": 1000}),
        ((4, 3), {"policy": {"delayed-retry-type": "disabled"}}, {"type": "disabled"}),
        ((4, 3), {"arguments": {"x-delayed-retry-type": "failed", "x-delayed-retry-min": 5000}}, {}),
        ((4, 3), {"arguments": {"x-single-active-consumer": True}}, {}),
        ((4, 3), {"type": "classic"}, {}),
        ((4, 3), {"defaults": False}, {}),
        ((4, 2, 9), {}, {}),
        (None, {}, {}),
    ],
)
def test_redelivery_keys_depend_on_the_series_and_the_queue(version, options, expected) -> None:
    expanded = expand_queues(Definitions(vhost="shop", queues=[Queue(name="a", **options)]), version)
    keys = [item for policy in expanded.policies for item in policy.definition.items() if "delayed" in item[0]]
    assert keys == [(f"delayed-retry-{key}", value) for key, value in expected.items()]


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, 256 * 2**20),
        ({"dead_letter_policy": {"max-length-bytes": 5}}, 5),
        ({"type": "classic"}, None),
        ({"policy": {"overflow": "drop-head"}}, None),
        ({"arguments": {"x-dead-letter-strategy": "at-most-once"}}, None),
    ],
)
def test_dead_letter_queue_has_a_size_limit_only_if_that_loses_nothing(options, expected) -> None:
    policy = specs(record(lambda: shop(Queue(name="a", **options))), "Policy")["queue.dlq.a"]
    assert policy["definition"].get("max-length-bytes") == expected


def test_vhost_is_retained_and_queues_are_protected() -> None:
    stack = record(lambda: shop(broker=RabbitMQ.existing("mq", namespace="mq", cluster=Cluster(protect_data=True))))
    assert [vhost.retained for vhost in stack.of_kind("Vhost")] == [True]
    assert {queue.protected for queue in stack.of_kind("Queue")} == {True}


@pytest.mark.parametrize("arguments", [{"vhost": "/"}, {"create_vhost": False}])
def test_vhost_of_others_gets_no_object(arguments) -> None:
    assert record(lambda: shop(**arguments)).of_kind("Vhost") == []


def test_two_components_share_a_vhost_and_an_exchange_but_no_object() -> None:
    def program() -> None:
        shop()
        shop(
            replace(INVOICES, name="mails"),
            name="mail",
            vhost="shop",
            exchanges=[Exchange(name="events", existing=True)],
        )

    names = [(resource.type, resource.metadata["name"]) for resource in record(program).resources if resource.metadata]
    assert len(names) == len(set(names))


def test_client_may_only_consume_and_retry() -> None:
    [permission] = record(lambda: shop().client("invoicer", **CLIENT)).of_kind("Permission")
    assert permission.spec["permissions"] == {
        "configure": "^$",
        "read": "^(invoices)$",
        "write": r"^(retry\.invoices)$",
    }


def test_client_secret_has_an_escaped_tls_url_and_waits_for_the_queues(tmp_path) -> None:
    ca = Authority.create(tmp_path / "ca").certificate.read_text()
    stack = record(
        lambda: shop(broker=RabbitMQ.existing("mq", namespace="mq", tls_ca=ca), vhost="/").client("invoicer", **CLIENT)
    )
    secret = stack.one("Secret", "shop.invoicer", "billing")
    values = {key: b64decode(value).decode() for key, value in secret.inputs["data"].items()}
    assert values["RABBITMQ_URL"] == f"amqps://mq.shop.invoicer:{values['RABBITMQ_PASSWORD']}@mq.mq.svc:5671/%2F"
    assert values["RABBITMQ_CA"] == ca
    assert {
        resource.urn for kind in ("Binding", "Policy", "Permission") for resource in stack.of_kind(kind)
    } <= secret.depends_on


@pytest.mark.parametrize(
    ("is_broker_closed", "egress_policy", "expected"),
    [(False, False, {}), (True, False, {"mq": ["Ingress"]}), (True, True, {"mq": ["Ingress"], "billing": ["Egress"]})],
)
def test_client_adds_no_first_network_policy(is_broker_closed, egress_policy, expected) -> None:
    def program() -> None:
        broker = RabbitMQ.existing("mq", namespace="mq", network_policies=is_broker_closed)
        shop(broker=broker).client("invoicer", egress_policy=egress_policy, **CLIENT)

    policies = record(program).of_kind("NetworkPolicy")
    assert {policy.metadata["namespace"]: policy.spec["policyTypes"] for policy in policies} == expected


def catch_all(priority: int) -> list[Policy]:
    return [Policy(name="all", pattern=".*", definition={"max-length": 9}, priority=priority)]


def plain_topology(queue) -> Topology:
    definitions = Definitions(vhost="shop", queues=[queue])
    return Topology("shop", TopologyArgs(namespace="mq", cluster={"name": "mq"}, definitions=definitions))


@pytest.mark.parametrize(
    ("program", "message"),
    [
        (lambda: shop(exchanges=[]), "names the exchange 'events'"),
        (lambda: shop(Queue(name="a", bindings={"events": "order.*"})), "must be a list of strings"),
        (lambda: shop(Queue(name="a", bindings={"events": []})), "needs a routing key for the topic exchange"),
        (lambda: shop(Queue(name="a", retry_after=30)), 'must be a time from "1s"'),
        (lambda: shop(Queue(name="a", type="lazy")), "must be one of quorum, classic, stream"),
        (lambda: shop(Queue(name="a", type="classic", delivery_limit=1)), "needs a quorum queue"),
        (lambda: shop(Queue(name="a", type="stream", retry_after="1s")), "cannot have retry_after"),
        (lambda: shop(Queue(name="a", durable=False)), "must be durable"),
        (lambda: shop(Queue(name="a", arguments={"x-queue-type": "classic"})), "contradicts its type"),
        (lambda: shop(Queue(name="a"), Queue(name="dlq.a")), "'dlq.a' is in the definitions twice"),
        (lambda: shop(DELAYED, broker=own_broker("4.2.9")), "or use retry_after"),
        (lambda: shop(replace(DELAYED, type="classic")), "needs a quorum queue"),
        (lambda: shop(Queue(name="a", redelivery_delay=30)), "redelivery_delay of the queue 'a' must be a time"),
        (lambda: shop(Queue(name="a", type="stream", dead_letter_policy={"max-length": 1})), "no dead-letter queue"),
        (lambda: shop(default_queue_type="lazy"), "must be one of quorum, classic, stream"),
        (lambda: shop().client("a", declares=True, **CLIENT), "must be a list of strings"),
        (lambda: shop().client("a", subscribes=["event"], **CLIENT), "Did you mean 'events'?"),
        (lambda: shop().client("a", replies=["invoices"], **CLIENT), "The argument replies of the client 'a' must be"),
        (lambda: shop("a"), "queues must be Queue(...)"),
        (lambda: shop(bindings=[Binding(exchange="events")]), "either a queue or an exchange"),
        (lambda: shop(policies=catch_all(100)), "would replace that of the queue 'invoices'"),
        (lambda: shop().client("a", **CLIENT | {"consumes": ["invoice"]}), "Did you mean 'invoices'?"),
        (lambda: shop().client("a", publishes=["invoices"], **CLIENT), "Did you mean 'to.invoices'?"),
        (lambda: plain_topology(Queue(name="a", delivery_limit=0)), "does not apply the delivery_limit"),
    ],
)
def test_mistake_is_refused_with_its_cause(program, message: str) -> None:
    with pytest.raises(SettingsError, match=re.escape(message)):
        record(program)


@pytest.mark.parametrize(
    ("program", "message"),
    [
        (lambda: shop(policies=catch_all(0)), "The policy 'all' has no effect"),
        (lambda: shop(policies=[replace(*catch_all(0), pattern=r"^dlq\.")]), "Queue(dead_letter_policy=...)"),
        (lambda: shop(DELAYED), "the broker's version is unknown"),
    ],
)
def test_ignored_limit_gets_a_warning(program, message: str, warnings: list[str]) -> None:
    record(program)
    assert [message in warning for warning in warnings] == [True]


def test_pattern_that_takes_too_long_gets_a_warning(warnings: list[str]) -> None:
    slow = Policy(name="slow", pattern=r"^(\w+\.?)+\.dlq$", priority=200, definition={"max-length": 5})
    record(lambda: shop(Queue(name="notifications_for_customers_in_the_european_union"), policies=[slow]))
    assert ["'slow' was not checked" in warning for warning in warnings] == [True]


def test_policy_that_the_broker_ignores_does_not_compete(warnings: list[str]) -> None:
    classic_only = Policy(name="lazy", pattern=".*", apply_to="queues", definition={"queue-mode": "lazy"}, priority=100)
    stack = record(lambda: shop(policies=[classic_only]))
    assert {"lazy", "queue.invoices"} <= specs(stack, "Policy").keys()
    assert warnings == []
    with pytest.raises(SettingsError, match="would replace that of the queue 'old'"):
        record(lambda: shop(Queue(name="old", type="classic"), policies=[classic_only]))


def draw(*queues: Queue) -> str:
    return record(lambda: pulumi.export("diagram", shop(*queues).diagram)).outputs["diagram"]


def test_diagram_shows_bindings_retries_and_dead_letters() -> None:
    diagram = draw()
    names = dict(re.findall(r'(\w+)[\[{]+"([\w.]+)', diagram))
    arrows = re.findall(r'(\w+) -\.?->(?:\|"(.*)"\|)? (\w+)', diagram)
    assert {(names[source], label, names[target]) for source, label, target in arrows} >= {
        ("events", "order.#42;", "invoices"),
        ("invoices", "dead letters", "dlq.invoices"),
        ("invoices", "retries", "retry.invoices"),
        ("retry.invoices", "dead letters", "to.invoices"),
        ("to.invoices", "", "invoices"),
    }
    assert "TTL 30 s" in diagram


def test_diagram_shows_the_next_policy_if_the_broker_ignores_the_first() -> None:
    lazy = {"dead-letter-exchange": "ignored", "queue-mode": "lazy"}
    policies = [
        Policy(name="first", pattern=".*", apply_to="queues", definition=lazy, priority=1),
        Policy(name="next", pattern=".*", apply_to="queues", definition={"dead-letter-exchange": "applied"}),
    ]
    diagram = draw_topology(Definitions(vhost="shop", queues=[Queue(name="plain")], policies=policies), {})
    assert "applied" in diagram
    assert "ignored" not in diagram


def test_diagram_keeps_names_as_text() -> None:
    assert '["#34;#93;#60;b#62;#10;주문<br>quorum"]' in draw(Queue(name='"]<b>\n주문'))


def test_example_passes_the_policies() -> None:
    program = str(ROOT / "examples" / "queues" / "stacks")
    stack = record(lambda: runpy.run_path(program), stack_config("dev", image="registry.example/shop:1"))
    assert violations_by_rule(as_stack(stack), "library") == {}


@pytest.mark.parametrize(
    ("is_existing", "location"),
    [(False, {"vhost": "shop"}), (False, {"vhost": "/"}), (True, {"vhost": "shop", "create_vhost": False})],
)
def test_each_kind_of_queue_passes_the_policies_in_a_shared_vhost(is_existing: bool, location) -> None:
    def program() -> None:
        cluster = replace(PINNED, prometheus_namespace="metrics")
        broker = RabbitMQ.existing("mq", namespace="mq") if is_existing else RabbitMQ("mq", cluster=cluster)
        others = [
            Queue(name="old", type="classic", retry_after="1m"),
            Queue(name="log", type="stream", policy={"max-age": "7D"}),
            Queue(name="latest", policy={"overflow": "drop-head", "max-length": 5, "message-ttl": 1000}),
            Queue(name="fresh", retry_after="5s", policy={"message-ttl": 60_000}),
        ]
        first = shop(INVOICES, *others, broker=broker, **location)
        first.client("invoicer", publishes=["to.old"], egress_policy=True, **CLIENT)
        shared = [Exchange(name="events", existing=True)]
        shop(replace(INVOICES, name="mails"), name="mail", exchanges=shared, broker=broker, **location)

    found = violations_by_rule(as_stack(record(program)), "library")
    # A broker that may have several nodes gets one advisory about classic queues.
    assert [report.is_notice for report in found.pop("require-quorum-queues", [])] == [True] * is_existing
    assert found == {}


def test_delays_client_options_and_partial_alerts_pass_the_policies() -> None:
    def program() -> None:
        broker = own_broker("4.3.7-management")
        options = {"declares": ["invoices", "events"], "subscribes": ["events"], "replies": True}
        shop(INVOICES, DELAYED, broker=broker).client("invoicer", **CLIENT, **options)
        Vhost("streams", broker=broker, queues=[Queue(name="log", type="stream")])
        source = Queue(name="jobs", policy={"dead-letter-exchange": "to.failed"})
        Vhost("routed", broker=broker, queues=[source, Queue(name="failed", type="stream")])

    assert violations_by_rule(as_stack(record(program)), "library") == {}


def test_adopted_file_passes_the_policies() -> None:
    def program() -> None:
        broker = RabbitMQ("mq", cluster=PINNED)
        adopted = Vhost.from_definitions("legacy", ROOT / "tests" / "data" / "definitions.json", broker=broker)
        adopted.client("reader", namespace="tools", pods={}, consumes=["parked"], publishes=["amq.default"])

    found = violations_by_rule(as_stack(record(program)), "library")
    assert [report for reports in found.values() for report in reports if not report.is_notice] == []
