"""A released Vhost gets its queue of unrouted messages, and only an explicit step deletes it. The state is real."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.common.releases import LAST_RELEASE
from tests.preview.offline_stack import UP, OfflineStack, offline_stack
from tests.preview.shared_objects import read_messages

KEPT = "eco2.unrouted.orders"
ORDERS = 'eco2.Exchange(name="orders")'


@pytest.fixture
def stack(tmp_path: Path) -> Iterator[OfflineStack]:
    with offline_stack(tmp_path) as created:
        yield created


def build_program(exchange: str) -> str:
    return f"""
broker = eco2.RabbitMQ.existing("mq", namespace="mq", cluster=replace(CLUSTER, protect_data=True))
eco2.Vhost("shop", broker=broker, exchanges=[{exchange}], queues=[eco2.Queue(name="jobs", defaults=False)])
"""


def list_queues(stack: OfflineStack) -> set[str]:
    return {item["inputs"]["spec"]["name"] for item in stack.resources() if item["type"].endswith(":Queue")}


@pytest.mark.long
def test_upgrade_only_adds_objects(stack: OfflineStack) -> None:
    stack.run(UP, build_program(ORDERS), root=LAST_RELEASE.root)
    steps = stack.run(UP, build_program(ORDERS)).steps
    assert {step["op"] for step in steps if "rabbitmq.com" in step["type"]} <= {"same", "create"}
    assert list_queues(stack) == {"jobs", KEPT}


@pytest.mark.long
@pytest.mark.parametrize(
    ("exchange", "entry"),
    [("", "orders"), ('eco2.Exchange(name="orders", keep_unrouted=False)', KEPT)],
    ids=["exchange removed", "turned off"],
)
def test_queue_is_deleted_only_after_one_entry_has_unprotected_it(
    stack: OfflineStack, exchange: str, entry: str
) -> None:
    stack.run(UP, build_program(ORDERS))
    assert KEPT in read_messages(stack.run("preview", build_program(exchange), fails=True), "warning")

    stack.pulumi("config", "set", "eco2:unprotect", entry)
    stack.run(UP, build_program(ORDERS))
    stack.run(UP, build_program(exchange))
    assert list_queues(stack) == {"jobs"}
