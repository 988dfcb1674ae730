"""No update deletes a broker's object that the program still declares. A deleted object's file disappears."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.common.releases import Release
from tests.preview.change_cases import DELETION
from tests.preview.offline_stack import UP, Json, OfflineStack, offline_stack
from tests.preview.repository import create_small_project

WITH_DUPLICATES = Release("76f7cb078d656d900ad108e1f44c41cd32f385ae")
"""In this release, each component has a resource of its own for a shared object."""
HEAD = """
from pulumi_kubernetes import Provider
from pulumi_kubernetes.apiextensions import CustomResource
EVENTS = eco2.Exchange(name="events", type="topic")
EXISTING = eco2.Exchange(name="events", existing=True)
def team(name, exchange, *queues, broker="mq", where="shop", **options):
    declared = [eco2.Queue(name=queue, bindings={"events": ["c++"]}, defaults=False) for queue in queues]
    vhost(name, broker, vhost=where, exchanges=[exchange], queues=declared, opts=pulumi.ResourceOptions(**options))
def plain_queue():
    spec = {"name": "orders", "vhost": "shop", "rabbitmqClusterReference": {"name": "mq"}}
    CustomResource("orders", "rabbitmq.com/v1beta1", "Queue", spec, {"name": "orders", "namespace": "mq"})
"""
TWO_TEAMS = """
from eco2 import Exchange, Queue, RabbitMQ, Vhost
shop = {{"broker": RabbitMQ.existing("mq", namespace="mq"), "vhost": "shop"}}
orders = Queue(name="orders", bindings={{"events": ["paid"]}})
Vhost("a", exchanges=[Exchange(name="events", existing={existing})], queues=[{first}], **shop)
Vhost("b", exchanges=[Exchange(name="events")], queues=[{second}], **shop)
"""
UNCHANGED = "preview --expect-no-changes"


@pytest.fixture
def stack(tmp_path: Path) -> Iterator[OfflineStack]:
    with offline_stack(tmp_path) as created:
        yield created


def read_specs(stack: OfflineStack, folder: str = "objects") -> dict[str, Json]:
    manifests = {file.name: yaml.safe_load(file.read_text()) for file in stack.folder.glob(f"{folder}/*/*")}
    return {name: item["spec"] for name, item in manifests.items() if item["kind"] in ("Exchange", "Queue", "Binding")}


def test_shared_exchange_and_moved_queue_survive(stack: OfflineStack) -> None:
    stack.run(UP, f"{HEAD}team('a', EVENTS, 'orders'); team('b', EVENTS, 'mails')", root=WITH_DUPLICATES.root)
    before = read_specs(stack)
    assert len(before) == 5

    stack.run(UP, f"{HEAD}team('a', EXISTING); team('b', EVENTS, 'mails', 'orders')")
    assert read_specs(stack) == before

    stack.run(UP, f"{HEAD}team('c', EVENTS, 'mails'); team('b', EVENTS)")
    assert read_specs(stack) == {name: spec for name, spec in before.items() if "orders" not in name}
    assert sum(resource["type"].endswith(":Exchange") for resource in stack.resources()) == 1


@pytest.mark.long
@pytest.mark.parametrize("options", ["protect=True", "where=pulumi.Output.secret('shop')"])
def test_protected_or_secret_duplicates_are_merged(stack: OfflineStack, options: str) -> None:
    program = f"{HEAD}team('a', EVENTS, 'orders', {options}); team('b', EVENTS, {options})"
    stack.run(UP, program, root=WITH_DUPLICATES.root)
    before = read_specs(stack)
    edited = f"{HEAD}team('a', EXISTING, {options}); team('b', EVENTS, 'orders', {options})"
    for step in (program, edited, edited):
        stack.run(UP, step)
        assert read_specs(stack) == before
    stack.run(UNCHANGED, edited)


@pytest.mark.long
@pytest.mark.parametrize(
    ("old", "new", "refusal"),
    [
        ("team('a', EVENTS, 'orders')", "team('a', EXISTING, 'orders')", DELETION),
        ("plain_queue(); team('a', EVENTS, 'orders')", "team('a', EVENTS, 'orders')", "delete the queue 'orders'"),
    ],
    ids=["existing", "plain resource"],
)
def test_deletion_is_refused_with_steps_that_work(stack: OfflineStack, old: str, new: str, refusal: str) -> None:
    stack.run(UP, HEAD + old)
    stack.run(UNCHANGED, HEAD + old)
    before = read_specs(stack)

    errors = "\n".join(event["message"] for event in stack.run(UP, HEAD + new, fails=True).diagnostics)
    assert refusal in errors
    assert read_specs(stack) == before

    [command] = set(re.findall(r"pulumi (state delete .*)", errors))
    stack.pulumi(*shlex.split(command), "--yes")
    stack.run(UP, HEAD + new)
    assert read_specs(stack) == before


@pytest.mark.long
def test_objects_of_two_brokers_keep_their_names_in_any_order(stack: OfflineStack) -> None:
    first, second = "team('a', EVENTS, 'orders')", "team('b', EVENTS, 'orders', broker='other')"
    stack.run(UP, HEAD + first)
    before = read_specs(stack)
    stack.run(UP, f"{HEAD}{second}; {first}")
    both = read_specs(stack)
    assert len(both) == 2 * len(before)
    assert before.items() <= both.items()
    stack.run(UP, HEAD + second)
    stack.run(UNCHANGED, HEAD + second)
    assert read_specs(stack).keys() == both.keys() - before.keys()


@pytest.mark.long
def test_objects_of_two_clusters_are_not_shared(stack: OfflineStack) -> None:
    provider = "Provider('other', kubeconfig='', render_yaml_to_directory='other')"
    first = f"{HEAD}other = {provider}; team('a', EVENTS, 'orders')"
    stack.run(UP, f"{first}; team('b', EVENTS, 'orders', providers=[other])")
    before = read_specs(stack)
    assert read_specs(stack, "other") == before
    stack.run(UP, first)
    assert (read_specs(stack), read_specs(stack, "other")) == (before, {})


@pytest.mark.long
def test_pull_request_with_a_move_between_two_components_deletes_nothing(tmp_path: Path) -> None:
    repository = create_small_project(tmp_path, TWO_TEAMS.format(existing=False, first="orders", second=""))
    repository.write("__main__.py", TWO_TEAMS.format(existing=True, first="", second="orders"))
    assert not re.search(r"(delete|replace|create) (Queue|Exchange)", repository.shell("eco2 preview --base main"))
