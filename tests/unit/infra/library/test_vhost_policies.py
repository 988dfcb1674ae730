"""Tests the policies, routes and monitor that each kind of queue gets in a Vhost."""

import re

import pytest
from eco2 import Binding, Cluster, Exchange, Policy, Queue, RabbitMQ

from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.definitions import Definitions
from infra.library.rabbitmq.queue_defaults import expand_queues
from infra.library.rabbitmq.watched_queues import select_watched_queues
from tests.common.infra.rabbitmq import BROKER_LABELS, declare_broker
from tests.common.infra.vhost import shop, specs
from tests.common.recording import Recording, record

SIZE = 256 * 2**20
QUEUES = [
    Queue(name="jobs", retry_after="2m", delivery_limit=0, policy={"max-length": 50}),
    Queue(name="old", type="classic", arguments={"x-consumer-timeout": 3_600_000}),
    Queue(name="log", type="stream", policy={"max-age": "7D", "max-length-bytes": SIZE}),
    Queue(name="last", policy={"overflow": "drop-head", "dead-letter-exchange": "", "dead-letter-routing-key": "raw"}),
    Queue(name="raw", defaults=False, bindings={"unrouted": []}),
]


@pytest.fixture(scope="module")
def stack() -> Recording:
    cluster = Cluster(prometheus_namespace="metrics")
    alternate = {"alternate-exchange": "unrouted"}
    return record(
        lambda: shop(
            *QUEUES,
            broker=RabbitMQ.existing("mq", namespace="brokers", cluster=cluster),
            vhost="store",
            exchanges=[Exchange(name="sorted", type="headers"), Exchange(name="unrouted", type="fanout")],
            bindings=[Binding(exchange="sorted", to_exchange="to.jobs", arguments={"size": size}) for size in (1, 2)],
            policies=[Policy(name="sorted", pattern="^sorted$", apply_to="exchanges", definition=alternate)],
            default_queue_type="quorum",
            tags=["sales"],
            alert_backlog=77,
        )
    )


def get_limits(stack: Recording, queue: str) -> dict:
    return specs(stack, "Policy")[f"queue.{queue}"]["definition"]


def test_queue_policy_applies_only_to_its_queue_and_beats_broad_policies(stack: Recording) -> None:
    queues = specs(stack, "Queue")
    targets = {"quorum": "quorum_queues", "classic": "classic_queues", "stream": "streams"}
    for name in queues.keys() - {"raw"}:
        policy = specs(stack, "Policy")[f"queue.{name}"]
        assert [other for other in (*queues, f"{name}2", "dlq-jobs") if re.search(policy["pattern"], other)] == [name]
        assert (policy["applyTo"], policy["priority"]) == (targets[queues[name]["type"]], 100)


def test_retry_queue_returns_messages_safely_after_the_delay(stack: Recording) -> None:
    limits = get_limits(stack, "retry.jobs")
    assert (limits["message-ttl"], limits["dead-letter-exchange"]) == (120_000, "to.jobs")
    assert (limits["dead-letter-strategy"], limits["overflow"]) == ("at-least-once", "reject-publish")


def test_dead_letter_queue_keeps_messages_however_often_they_are_read(stack: Recording) -> None:
    limits = get_limits(stack, "dlq.jobs")
    assert limits == {"delivery-limit": -1, "max-length-bytes": SIZE, "overflow": "reject-publish"}


def test_policy_has_only_the_keys_that_its_queue_supports(stack: Recording) -> None:
    classic = {"max-length-bytes": SIZE, "overflow": "reject-publish", "dead-letter-exchange": "dlq.old"}
    assert get_limits(stack, "old") == classic
    assert get_limits(stack, "log") == {"max-age": "7D", "max-length-bytes": SIZE}
    assert "dead-letter-strategy" not in get_limits(stack, "last")


def test_own_limits_override_the_defaults(stack: Recording) -> None:
    assert get_limits(stack, "jobs")["delivery-limit"] == 0
    assert get_limits(stack, "last")["overflow"] == "drop-head"


def test_generated_exchanges_ignore_the_routing_key(stack: Recording) -> None:
    assert {specs(stack, "Exchange")[f"{prefix}.jobs"]["type"] for prefix in ("to", "retry", "dlq")} == {"fanout"}


@pytest.mark.parametrize("options", [{}, {"defaults": False, "retry_after": "1s"}])
def test_queue_gets_an_exchange_for_its_replays_or_retries(options) -> None:
    expanded = expand_queues(Definitions(vhost="shop", queues=[Queue(name="a", **options)]), None)
    assert Binding(exchange="to.a", queue="a") in expanded.bindings


def test_nack_delay_follows_the_image_of_an_own_broker() -> None:
    stack = record(lambda: shop(Queue(name="a"), broker=declare_broker(image="rabbitmq:4.3.8")))
    assert get_limits(stack, "a")["delayed-retry-type"] == "returned"
    assert stack.one("RabbitmqCluster", "mq") in stack.dependencies_of(stack.of_kind("Vhost")[0])


@pytest.mark.parametrize("name", ["sorted", "queue.last"])
def test_policy_waits_for_the_queue_at_the_end_of_its_route(stack: Recording, name: str) -> None:
    [policy] = (policy for policy in stack.of_kind("Policy") if policy.spec["name"] == name)
    assert specs(stack, "Queue")["raw"] in [resource.spec for resource in stack.dependencies_of(policy)]


def test_exchange_bindings_may_differ_only_in_their_arguments(stack: Recording) -> None:
    bindings = [binding for binding in stack.of_kind("Binding") if binding.spec["source"] == "sorted"]
    assert {binding.spec["arguments"]["size"] for binding in bindings} == {1, 2}
    for binding in bindings:
        assert (binding.spec["destinationType"], binding.spec["destination"]) == ("exchange", "to.jobs")
        assert {"sorted", "to.jobs", "store"} <= {item.spec.get("name") for item in stack.dependencies_of(binding)}


def test_vhost_gets_its_tags_and_default_queue_type(stack: Recording) -> None:
    vhost = specs(stack, "Vhost")["store"]
    assert (vhost["tags"], vhost["defaultQueueType"]) == (["sales"], "quorum")


def test_vhost_monitor_scrapes_its_own_queues_once(stack: Recording) -> None:
    [monitor] = stack.of_kind("ServiceMonitor")
    assert monitor.spec["selector"] == {"matchLabels": BROKER_LABELS}
    assert monitor.spec["namespaceSelector"] == {"matchNames": ["brokers"]}
    [endpoint] = monitor.spec["endpoints"]
    assert (endpoint["targetPort"], endpoint["params"]["vhost"]) == ("prometheus", ["store"])
    assert {"queue_delivery_metrics", "queue_metrics"} <= set(endpoint["params"]["family"])
    service = {"action": "keep", "sourceLabels": ["__meta_kubernetes_service_name"], "regex": "mq"}
    assert service in endpoint["relabelings"]
    [kept] = endpoint["metricRelabelings"]
    assert [name for name in specs(stack, "Queue") if not re.fullmatch(kept["regex"], name)] == ["raw"]


def test_vhost_with_only_adopted_queues_is_not_monitored() -> None:
    def program() -> None:
        broker = RabbitMQ.existing("mq", namespace="mq", cluster=Cluster(prometheus_namespace="metrics"))
        shop(Queue(name="raw", defaults=False), broker=broker, alert_backlog=0)

    assert not record(program).of_kind("ServiceMonitor")


def test_backlog_alert_uses_the_given_threshold(stack: Recording) -> None:
    assert "> 77" in str(stack.of_kind("PrometheusRule")[0].spec)


def test_alerts_skip_queues_that_are_meant_to_be_full_or_slow() -> None:
    given = Definitions(vhost="shop", queues=QUEUES)
    watched = select_watched_queues(given, expand_queues(given, None))
    assert (watched.work, watched.prompt) == (["jobs", "old", "last"], ["jobs", "last"])
    assert watched.dead_letters == ["dlq.jobs", "dlq.old"]
    assert {(item.queue, item.limit, item.is_in_bytes) for item in watched.capacities} == {
        ("jobs", 50, False),
        *((name, SIZE, True) for name in ("jobs", "dlq.jobs", "retry.jobs", "old")),
    }


def make_policy(**fields) -> Policy:
    return Policy(**{"name": "own", "pattern": "^own$", "definition": {"max-length": 1}, **fields})


@pytest.mark.parametrize(
    ("program", "message"),
    [
        (lambda: shop(name="s" * 32), "at most 31"),
        (lambda: shop(broker="mq"), "A Vhost's broker"),
        (lambda: shop(tags="sales"), "A Vhost's tags"),
        (lambda: shop(alert_backlog=-1), "alert_backlog"),
        (lambda: shop(Queue(name="a", bindings=["events"])), "The bindings of the queue"),
        (lambda: shop(Queue(name="a", delivery_limit=-2)), "delivery_limit"),
        (lambda: shop(Queue(name="a", auto_delete=True)), "cannot be auto-deleted"),
        (lambda: shop(Queue(name="a", arguments={"x-max-length": 2**53 + 1})), "cannot pass on unchanged"),
        (lambda: shop(Queue(name="a", bindings={"events": ["가" * 86]})), "longer than 255 bytes"),
        (lambda: shop(exchanges=[Exchange(name="amq.own")]), "reserves the prefix"),
        (lambda: shop(exchanges=[Exchange(name="events", arguments={"a": None})]), "cannot pass on unchanged"),
        (lambda: shop(bindings=[Binding(exchange="events", to_exchange="gone")]), "names the exchange 'gone'"),
        (lambda: shop(Queue(name="a", policy={"queue-mode": "lazy"})), "Remove queue-mode from the policy"),
        (lambda: shop(Queue(name="a", dead_letter_policy={"max-age": "7D"})), "max-age from the dead_letter_policy"),
        (lambda: shop(policies=[make_policy(pattern="^invoices$")]), "has no effect on the queue 'invoices'"),
        (lambda: shop(policies=[make_policy(definition={})]), "empty definition"),
        (lambda: shop(policies=[make_policy(apply_to="queue")]), "The target of the policy"),
        (lambda: shop(policies=[make_policy(pattern="^retry", priority=100)]), "of the queue 'retry.invoices'"),
    ],
)
def test_invalid_vhost_argument_is_refused(program, message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        record(program)
