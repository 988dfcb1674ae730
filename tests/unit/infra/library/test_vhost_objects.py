"""Tests how Vhosts share, name and order objects. tests/preview/test_shared_objects.py adds a real state."""

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock

import grpc
import pulumi
import pytest
from eco2 import Binding, Cluster, Exchange, Queue, RabbitMQ

from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.api import ClusterReadError
from infra.library.kubernetes.broker_refusals import explain_refusal
from infra.library.rabbitmq import deployed
from infra.library.rabbitmq.deployed import DeployedObject, DeployedTopology
from infra.library.rabbitmq.identity import Identity
from tests.common.infra.vhost import shop, specs
from tests.common.recording import record

MAILS = Queue(name="mails", defaults=False)


def share_events(kind: str = "topic") -> None:
    shop()
    mail = shop(MAILS, name="mail", vhost="shop", exchanges=[Exchange(name="events", type=kind)])
    mail.client("sender", namespace="mail", pods={}, publishes=["events"])


def test_shared_exchange_has_one_resource_that_all_clients_wait_for(warnings) -> None:
    stack = record(share_events)
    [events] = (exchange for exchange in stack.of_kind("Exchange") if exchange.spec["name"] == "events")
    assert events.spec["type"] == "topic"
    assert events in stack.dependencies_of(stack.one("Secret", "mail.sender"))
    assert warnings == []


def share_queue(limit: pulumi.Input[int]) -> None:
    shop(Queue(name="a", delivery_limit=3))
    shop(Queue(name="a", delivery_limit=limit), name="mail", vhost="shop")


def share_vhost(*types: str) -> None:
    for number, kind in enumerate(types):
        shop(name=f"team{number}", vhost="shop", default_queue_type=kind)


def share_tags(*lists: list[str]) -> None:
    for number, tags in enumerate(lists):
        shop(name=f"team{number}", vhost="shop", tags=tags)


@pytest.mark.parametrize(
    ("program", "message"),
    [
        (lambda: share_events("fanout"), "exchange 'events' with different settings: type is 'topic' and 'fanout'"),
        (lambda: share_queue(4), "policy 'queue.a' with different settings: delivery-limit is 3 and 4"),
        (lambda: share_queue(pulumi.Output.from_input(4)), "delivery-limit is 3 and 4"),
        (lambda: share_queue(pulumi.Output.secret(4)), r"delivery-limit is 3 and \[secret\]"),
        (lambda: share_vhost("quorum", "", "classic"), "team0 and team2 .* is 'quorum' and 'classic'"),
        (lambda: share_tags(["orders"], ["billing"]), r"tags is \['orders'\] and \['billing'\].*create_vhost=False"),
    ],
)
def test_different_declarations_of_one_object_are_refused(program, message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        record(program)


def test_equal_declarations_are_accepted() -> None:
    stack = record(lambda: (share_queue(pulumi.Output.from_input(3)), share_vhost("quorum", "", "quorum")))
    assert specs(stack, "Policy")["queue.a"]["definition"]["delivery-limit"] == 3


def test_shared_vhost_accepts_its_tags_in_any_order() -> None:
    stack = record(lambda: share_tags(["orders", "billing"], ["billing", "orders"]))
    assert set(specs(stack, "Vhost")["shop"]["tags"]) == {"orders", "billing"}


def test_unreadable_state_stops_only_a_program_that_shares_objects(monkeypatch, warnings) -> None:
    error = grpc.RpcError()
    error.details = lambda: "timeout"
    monkeypatch.setattr(deployed, "has_engine", lambda: True)
    monkeypatch.setattr(deployed, "read_state", AsyncMock(side_effect=error))
    record(shop)
    assert "Cannot read the stack's state" in str(warnings)
    with pytest.raises(SettingsError, match="timeout"):
        record(share_events)


@pytest.mark.parametrize(
    ("live", "is_found", "warns"),
    [("own", True, False), ("other cluster", False, False), (None, False, False), ("recreated", False, True)],
)
def test_object_with_an_unknown_uid_gets_a_warning(warnings, live, is_found, warns) -> None:
    events = Identity("mq", "mq", "shop", "Exchange", "events")
    manifest = {"apiVersion": "rabbitmq.com/v1beta1", "kind": "Exchange"}
    state = DeployedTopology()
    state.by_identity[events] = [
        DeployedObject(uid, events, manifest | {"metadata": {"name": "events", "uid": uid}})
        for uid in ("own", "other cluster")
    ]
    cluster = AsyncMock(**{"get.return_value": live and {"metadata": {"uid": live}}})
    assert asyncio.run(state.is_on_cluster(state.by_identity[events][0], cluster)) == is_found
    assert ("has another UID" in str(warnings)) == warns


def test_unreadable_cluster_gets_a_warning_with_its_cause(warnings) -> None:
    events = Identity("mq", "mq", "shop", "Exchange", "events")
    manifest = {"apiVersion": "rabbitmq.com/v1beta1", "kind": "Exchange", "metadata": {"name": "events", "uid": "own"}}
    cluster = AsyncMock(**{"get.side_effect": ClusterReadError("403 Forbidden")})
    assert not asyncio.run(DeployedTopology().is_on_cluster(DeployedObject("", events, manifest), cluster))
    assert "403 Forbidden" in str(warnings)


@pytest.mark.parametrize(("namespace", "is_monitored"), [("metrics", True), ("", False)])
def test_queues_are_monitored_only_with_a_prometheus(namespace, is_monitored) -> None:
    cluster = Cluster(prometheus_namespace=namespace)
    stack = record(lambda: shop(broker=RabbitMQ.existing("mq", namespace="mq", cluster=cluster)))
    assert bool(stack.of_kind("ServiceMonitor")) == bool(stack.of_kind("PrometheusRule")) == is_monitored


def test_two_brokers_in_one_namespace_get_separate_objects() -> None:
    def program() -> None:
        for name in ("old", "new"):
            shop(MAILS, name=name, vhost="shop", broker=RabbitMQ.existing(name, namespace="mq"))

    assert len({queue.metadata["name"] for queue in record(program).of_kind("Queue")}) == 2


def test_policy_waits_for_the_whole_route_of_its_dead_letters() -> None:
    orders = Queue(name="orders", policy={"dead-letter-exchange": "dead", "dead-letter-routing-key": "orders"})
    exchanges = [Exchange(name="dead"), Exchange(name="archive", type="fanout")]
    bindings = [
        Binding(exchange="dead", to_exchange="archive", routing_key="orders"),
        Binding(exchange="dead", queue="mails", routing_key="other"),
        Binding(exchange="archive", queue="mails"),
    ]
    stack = record(lambda: shop(orders, MAILS, exchanges=exchanges, bindings=bindings))
    [policy] = (item for item in stack.of_kind("Policy") if "dead-letter-exchange" in item.spec["definition"])
    needed = [item.spec for item in stack.dependencies_of(policy) if item.type.endswith(":Binding")]
    assert {(spec["source"], spec["destination"]) for spec in needed} == {("dead", "archive"), ("archive", "mails")}


@pytest.mark.parametrize(("version", "durable"), [("1.16.0", None), ("1.20.1", False)])
def test_transient_queue_is_explicit_for_the_operator_that_defaults_to_durable(version, durable) -> None:
    cluster = Cluster(operators=replace(Cluster().operators, topology_version=version))
    queue = replace(MAILS, type="classic", durable=False)
    stack = record(lambda: shop(queue, broker=RabbitMQ.existing("mq", namespace="mq", cluster=cluster)))
    assert specs(stack, "Queue")["mails"].get("durable") is durable


def test_binding_gets_empty_arguments_if_the_operator_cannot_escape_its_key() -> None:
    stack = record(lambda: shop(replace(MAILS, bindings={"events": ["c++", "5%", "c.#"]})))
    arguments = {item.spec["routingKey"]: item.spec.get("arguments") for item in stack.of_kind("Binding")}
    assert arguments == {"c++": {}, "5%": {}, "c.#": None}


@pytest.mark.parametrize(("message", "has_command"), [("401 Unauthorized", True), ("inequivalent arg", False)])
def test_refusal_quotes_the_broker(message, has_command) -> None:
    live = {"metadata": {"namespace": "mq"}, "spec": {"vhost": "a b", "rabbitmqClusterReference": {"name": "mq"}}}
    assert explain_refusal(live, "kubectl") == ""
    reason = explain_refusal(
        live | {"status": {"conditions": [{"type": "Ready", "status": "False", "message": message}]}}, "kubectl"
    )
    assert message in reason
    assert ("set_permissions -p 'a b'" in reason) == has_command


@pytest.mark.parametrize(
    ("uids", "providers", "are_same"), [("aa", {"x", "y"}, True), ("ab", {"x"}, False), ([None] * 2, {"x", "y"}, False)]
)
def test_objects_of_one_name_may_be_on_different_clusters(warnings, uids, providers, are_same) -> None:
    events = Identity("mq", "mq", "shop", "Exchange", "events")
    manifest = {"apiVersion": "rabbitmq.com/v1beta1", "kind": "Exchange"}
    first, second = (DeployedObject("", events, manifest | {"metadata": {"name": "e", "uid": uid}}) for uid in uids)
    state = DeployedTopology(providers=providers)
    assert state.are_same_object(first, second) == are_same
    assert not asyncio.run(state.is_on_cluster(first, None))
    assert "the cluster is not known yet" in str(warnings)
