"""Plain Pulumi, without the policy pack, refuses a routing mistake before it changes the topology."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.common.stacks import ROOT
from tests.preview.offline_stack import UP, OfflineStack, offline_stack
from tests.preview.repository import create_small_project
from tests.preview.shared_objects import read_messages

HEAD = """
import asyncio
import pulumi
from pulumi_kubernetes.apiextensions import CustomResource
from pulumi_kubernetes.core.v1 import ConfigMap
from eco2 import Exchange, Queue, RabbitMQ, Vhost
def team(name, exchanges, queues, vhost="shop", **more):
    broker = RabbitMQ.existing("mq", namespace="mq")
    return Vhost(name, broker=broker, vhost=vhost, exchanges=exchanges, queues=queues, **more)
def shop(**options):
    invoices = Queue(name="invoices", bindings={"events": ["order.*"]}, **options)
    return team("shop", [Exchange(name="events", type="topic")], [invoices])
def parking():
    return team("parking", [Exchange(name="dead", type="fanout")], [Queue(name="parked", bindings={"dead": []})])
"""
MISSPELT = f"{HEAD}shop(policy={{'dead-letter-exchange': 'daed'}}); parking()"
SHOP_FILE = f"""{HEAD}
broker = RabbitMQ.existing("mq", namespace="mq")
Vhost.from_definitions("shop", "{ROOT}/examples/topologies/shop.json", broker=broker, vhost="shop")
"""


@pytest.fixture
def stack(tmp_path: Path) -> Iterator[OfflineStack]:
    with offline_stack(tmp_path) as created:
        yield created


def read_objects(stack: OfflineStack) -> dict[str, str]:
    files = (file for file in stack.folder.glob("objects/*/*") if "rabbitmq.com" in file.name)
    return {file.name: file.read_text() for file in files}


def test_mistake_changes_no_object(stack: OfflineStack) -> None:
    assert "goes to daed" in read_messages(stack.run("preview", MISSPELT, fails=True), "error")
    assert "accept=['no-route:invoices']" in read_messages(stack.run(UP, SHOP_FILE, fails=True), "error")
    assert read_objects(stack) == {}

    stack.run(UP, f"{HEAD}shop(policy={{'dead-letter-exchange': 'dead'}}); parking()")
    before = read_objects(stack)
    assert before
    assert "goes to daed" in read_messages(stack.run(UP, MISSPELT, fails=True), "error")
    assert read_objects(stack) == before


@pytest.mark.long
def test_output_is_checked_as_soon_as_it_is_known(stack: OfflineStack) -> None:
    program = f"""{HEAD}
name = ConfigMap("names", metadata={{"name": "names"}}).id.apply(lambda _: "daed")
shop(policy={{"dead-letter-exchange": name}})
"""
    stack.run("preview", program)
    assert "goes to daed" in read_messages(stack.run(UP, program, fails=True), "error")
    assert read_objects(stack) == {}


DEAD = "shop(policy={'dead-letter-exchange': 'dead'})"
CORRECT = {
    "own resource first": f"""
spec = {{"name": "dead", "vhost": "shop", "rabbitmqClusterReference": {{"name": "mq"}}}}
CustomResource("dead", "rabbitmq.com/v1beta1", "Exchange", spec, {{"name": "dead", "namespace": "mq"}})
{DEAD}
""",
    "blocking call": f"""
from pulumi.runtime.sync_await import _sync_await
{DEAD}; _sync_await(asyncio.sleep(1)); parking()
""",
    "asynchronous program": f"""
async def main():
    {DEAD}; await asyncio.sleep(1); parking()
pulumi.run(main)
""",
}


@pytest.mark.long
@pytest.mark.parametrize("case", CORRECT)
def test_route_may_be_completed_elsewhere_in_the_program(stack: OfflineStack, case: str) -> None:
    stack.run(UP, HEAD + CORRECT[case])
    assert any("invoices" in name for name in read_objects(stack))


@pytest.mark.long
def test_render_refuses_a_mistake(tmp_path: Path) -> None:
    project = create_small_project(tmp_path, MISSPELT)
    error = project.shell("eco2 render --set rabbitmqImage=rabbitmq:4.4.2 --out manifests", fails=True)
    assert "goes to daed" in error
    assert not (project.folder / "manifests").exists()
