"""Tests when the queues that an update deletes count as empty."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from eco2._cli.broker_pod import CountedQueue, MessageCount
from eco2._cli.release import deleted_messages
from eco2._engine.events import Events, Step
from eco2._engine.kubectl import Forbidden

EMPTY = MessageCount(total=0, ready=0, unacknowledged=0)
READY = MessageCount(total=1, ready=1, unacknowledged=0)
QUEUES = ("mail", "dlq.mail", "retry.mail")


@pytest.fixture
def broker(monkeypatch):
    server = Mock(**{"list_bindings.return_value": [], "list_queues.return_value": {}})
    monkeypatch.setattr(deleted_messages, "find_ready_pod", lambda *_: server)
    return server


def fill(broker, counts):
    counts = dict.fromkeys(QUEUES, EMPTY) | counts
    broker.count_messages.return_value = [CountedQueue("shop", name, False, count) for name, count in counts.items()]


def may_lose_messages(kind="Queue", names=QUEUES):
    type_token = f"kubernetes:rabbitmq.com/v1beta1:{kind}"
    location = {"vhost": "shop", "rabbitmqClusterReference": {"name": "mq"}}
    inputs = {
        name: {"metadata": {"namespace": "mq", "name": name}, "spec": {"name": name, **location}} for name in names
    }
    resources = [{"urn": name, "type": type_token, "inputs": inputs[name]} for name in names]
    events = Events(steps={name: Step(operation="delete", urn=name, type=type_token) for name in names})
    stack = SimpleNamespace(resources=resources, clusters=Mock())
    return deleted_messages.count_deleted_messages(stack, events).may_exist


def test_messages_in_a_kept_queue_do_not_count(broker):
    fill(broker, {"photos": READY})
    assert not may_lose_messages()


def test_queue_that_the_broker_lacks_is_empty(broker):
    fill(broker, {})
    assert not may_lose_messages(names=["gone"])


@pytest.mark.parametrize("queue", QUEUES)
@pytest.mark.parametrize(
    "count",
    [READY, MessageCount(total=1, ready=0, unacknowledged=1), MessageCount(total=1, ready=0, unacknowledged=0), None],
    ids=["ready", "unacknowledged", "delayed", "unknown"],
)
def test_message_in_a_queue_or_its_helpers_counts(broker, queue, count):
    fill(broker, {queue: count})
    assert may_lose_messages()


@pytest.mark.parametrize(("kind", "name"), [("Vhost", "shop"), ("RabbitmqCluster", "mq")])
def test_vhost_or_broker_is_empty_only_if_all_its_queues_are(broker, kind, name):
    fill(broker, {})
    assert not may_lose_messages(kind, [name])
    fill(broker, {"undeclared": READY})
    assert may_lose_messages(kind, [name])


@pytest.mark.parametrize("query", ["count_messages", "list_bindings"])
def test_failed_query_is_not_taken_for_empty_queues(broker, query):
    fill(broker, {"photos": READY})
    getattr(broker, query).side_effect = Forbidden("You may not exec.")
    assert may_lose_messages()
