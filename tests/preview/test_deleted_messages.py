"""Tests which queues `eco2 deploy` asks the broker about, with the events and the state of the real engine."""

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from eco2._cli.release.deleted_messages import describe_deleted_messages
from eco2._engine.events import Events
from eco2._engine.kubectl import Forbidden
from tests.preview.offline_stack import UP, offline_stack

PROGRAM = """
from eco2 import Cluster, Queue, RabbitMQ, Vhost
broker = RabbitMQ.existing("mq", namespace="mq", cluster=Cluster(protect_data={protects}))
Vhost("shop", broker=broker, queues=[Queue(name="{name}", retry_after="1m"), Queue(name="mails")])
"""


@pytest.mark.parametrize("protects", [True, False])
def test_renamed_queue_and_its_helpers_are_reported_even_without_an_answer(tmp_path: Path, protects: bool) -> None:
    with offline_stack(tmp_path) as stack:
        stack.run(UP, PROGRAM.format(name="invoices", protects=protects))
        stack.run("preview", PROGRAM.format(name="bills", protects=protects), fails=protects)
        resources = stack.resources()
    cluster = Mock(**{"items.side_effect": Forbidden("You may not\nlist pods.")})
    deployed = SimpleNamespace(resources=resources, clusters=SimpleNamespace(of_provider=lambda _: cluster))
    assert describe_deleted_messages(deployed, Events.read(tmp_path / "events.json")) == [
        "Messages that would be deleted from the vhost shop of the broker mq/mq:",
        "  dlq.invoices, invoices, retry.invoices: cannot tell. You may not list pods.",
    ]
