"""Tests which queues `eco2 deploy` asks the broker about, with the events and the state of the real engine."""

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from eco2._cli.release.deleted_messages import count_deleted_messages
from eco2._engine.events import Events
from eco2._engine.kubectl import Forbidden
from tests.preview.offline_stack import UP, OfflineStack, offline_stack

PROGRAM = """
from eco2 import Cluster, Queue, RabbitMQ, Vhost
broker = RabbitMQ.existing("mq", namespace="mq", cluster=Cluster(protect_data={protects}))
Vhost("shop", broker=broker, queues=[Queue(name="{name}", retry_after="1m"), Queue(name="mails")])
"""


def count_without_permission(stack: OfflineStack) -> list[str]:
    """Returns the report's lines for the last preview."""
    cluster = Mock(**{"items.side_effect": Forbidden("You may not\nlist pods.")})
    deployed = SimpleNamespace(resources=stack.resources(), clusters=SimpleNamespace(of_provider=lambda _: cluster))
    return count_deleted_messages(deployed, Events.read(stack.folder / "events.json")).lines


@pytest.mark.parametrize("protects", [True, False])
def test_renamed_queue_and_its_helpers_are_reported_even_without_an_answer(tmp_path: Path, protects: bool) -> None:
    with offline_stack(tmp_path) as stack:
        stack.run(UP, PROGRAM.format(name="invoices", protects=protects))
        stack.run("preview", PROGRAM.format(name="bills", protects=protects), fails=protects)
        lines = count_without_permission(stack)
    assert lines == [
        "Messages that would be deleted from the vhost shop of the broker mq/mq:",
        "  dlq.invoices, invoices, retry.invoices: cannot tell. You may not list pods.",
    ]


@pytest.mark.long
def test_whole_broker_is_reported_although_pulumi_stops_at_its_protected_queues(tmp_path: Path) -> None:
    broker = "eco2.RabbitMQ('mq', cluster=PINNED, install_operators=False)"
    with offline_stack(tmp_path) as stack:
        stack.run(UP, f"eco2.Vhost('shop', broker={broker}, queues=[eco2.Queue(name='mails')])")
        stack.run("preview", "", fails=True)
        assert count_without_permission(stack) == [
            "Messages that would be deleted from the broker mq/mq:",
            "  all queues: cannot tell. You may not list pods.",
        ]
