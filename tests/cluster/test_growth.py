"""A running stack grows from one broker to three and keeps its queued messages.

This is the first test of prod, which starts with one broker.
"""

import subprocess
import sys
from base64 import b64decode

import pytest

from app import topology
from lab.clients.brokers import BROKER_PODS
from tests.cluster.docs_reader import DocsReader
from tests.cluster.outages import Lab
from tests.cluster.profiles import PROD_OPTIONS
from tests.common.clients import ROOT, Broker, Json, wait_for

pytestmark = [pytest.mark.long, pytest.mark.prod]

MESSAGES = 500
QUEUE = topology.ARCHIVES[0].name
"""A queue without consumers."""
GROUP_SIZE = 3


def test_scaling_to_three_brokers_keeps_messages(broker: Broker, lab: Lab, docs_reader: DocsReader) -> None:
    bodies = {f"message-{position}" for position in range(MESSAGES)}
    for body in bodies:
        broker.publish(topology.DLX.name, QUEUE, body)
    assert [queue["node"] for queue in broker.list_in_vhost("queues") if queue["name"] == QUEUE] == [node(0)]

    subprocess.run([sys.executable, "-m", "eco2", "lab", "up", *PROD_OPTIONS], cwd=ROOT, check=True)

    # Continuous membership reconciliation runs once a minute.
    lab.wait_until_healthy()
    for queue in broker.list_in_vhost("queues"):
        if queue["type"] == "quorum":
            assert sorted(queue["members"]) == [node(position) for position in range(GROUP_SIZE)]
    assert {decoded(message) for message in broker.messages(QUEUE)} == bodies
    broker.purge(QUEUE)

    # As docs/how-to/change-a-stack.md says, queue leaders do not move until they are rebalanced.
    docs_reader("kubectl -n rabbitmq exec eco2-rabbitmq-server-0 -- rabbitmq-queues rebalance quorum")
    wait_for("leaders on every broker", lambda: len(leaders(broker)) == GROUP_SIZE, 30)


def node(position: int) -> str:
    return f"rabbit@{BROKER_PODS}-{position}.eco2-rabbitmq-nodes.rabbitmq"


def leaders(broker: Broker) -> set[str]:
    return {queue["leader"] for queue in broker.list_in_vhost("queues") if queue["type"] == "quorum"}


def decoded(message: Json) -> str:
    return b64decode(message["payload"]).decode()
