"""No update deletes a broker's object that the program still declares. A deleted object's file disappears."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.preview.change_cases import DELETION
from tests.preview.offline_stack import UP, Json, OfflineStack, offline_stack
from tests.preview.repository import create_small_project
from tests.preview.shared_objects import WITH_DUPLICATES, read_messages

HEAD = """
import asyncio
from pulumi_kubernetes import Provider
from pulumi_kubernetes.apiextensions import CustomResource
EVENTS = eco2.Exchange(name="events", type="topic")
EXISTING = eco2.Exchange(name="events", existing=True)
def team(name, exchange, *queues, broker="mq", where="shop", **options):
    declared = [eco2.Queue(name=queue, bindings={"events": ["c++"]}, defaults=False) for queue in queues]
    mq, opts = eco2.RabbitMQ.existing(broker, namespace="mq", cluster=CLUSTER), pulumi.ResourceOptions(**options)
    return eco2.Vhost(name, broker=mq, vhost=where, exchanges=[exchange], queues=declared, opts=opts)
def plain(kind, name, resource="", where="shop", namespace="mq", **options):
    spec = {"name": name, "vhost": where, "rabbitmqClusterReference": {"name": "mq"}}
    metadata, opts = {"name": f"{where}-{name}", "namespace": namespace}, pulumi.ResourceOptions(**options)
    CustomResource(resource or metadata["name"], "rabbitmq.com/v1beta1", kind, spec, metadata, opts=opts)
def later(value):
    return pulumi.Output.from_input(asyncio.sleep(2, value))
def retain(resource):
    opts = resource.opts.merge(pulumi.ResourceOptions(retain_on_delete=True))
    return pulumi.ResourceTransformationResult(resource.props, opts)
def group(name, **options):
    return pulumi.ComponentResource("shop:index:Group", name, opts=pulumi.ResourceOptions(**options))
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
    with offline_stack(tmp_path, PULUMI_SKIP_CHECKPOINTS="false") as created:
        yield created


def read_specs(stack: OfflineStack, folder: str = "objects") -> dict[str, Json]:
    manifests = {file.name: yaml.safe_load(file.read_text()) for file in stack.folder.glob(f"{folder}/*/*")}
    return {name: item["spec"] for name, item in manifests.items() if item["kind"] in ("Exchange", "Queue", "Binding")}


def test_shared_exchange_and_moved_queue_survive(stack: OfflineStack) -> None:
    program = f"{HEAD}a = team('a', EVENTS, 'orders'); team('b', EVENTS, 'mails', depends_on=[a])"
    stack.run(UP, program, root=WITH_DUPLICATES.root)
    before = read_specs(stack)
    assert len(before) == 5

    stack.run(f"{UP} --target=**::b-exchange-*", program)
    assert read_specs(stack) == before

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
    "selection", ["--target=**::b-*", "--target=**::c-binding-*", "--target=**::a-*", "--exclude=**::b-exchange-*"]
)
def test_first_update_of_duplicates_can_be_partial(stack: OfflineStack, selection: str) -> None:
    program = f"""{HEAD}
team('a', EVENTS, 'orders'); b = team('b', EVENTS, 'orders'); c = team('c', EVENTS, 'orders', 'mails', depends_on=[b])
plain('Queue', 'own', depends_on=[c])
"""
    stack.run(UP, program, root=WITH_DUPLICATES.root)
    before = read_specs(stack)
    for command in (f"{UP} {selection}", UP, UP):
        stack.run(command, program)
        assert read_specs(stack) == before
    assert sum(resource["type"].endswith(":Exchange") for resource in stack.resources()) == 1


def test_update_is_refused_only_if_it_would_delete_a_used_exchange(stack: OfflineStack) -> None:
    users = f"{HEAD}team('b', EXISTING, 'mails'); team('d', EXISTING, 'mails', where='other');"
    stack.run(UP, f"{users}team('a', EVENTS); team('c', EVENTS, where='other', retain_on_delete=True)")
    before = read_specs(stack)

    errors = read_messages(stack.run(UP, users, fails=True), "error")
    assert DELETION in errors
    assert read_specs(stack) == before

    [command] = set(re.findall(r"pulumi (state delete .*)", errors))
    assert "::a-exchange-" in command
    stack.pulumi(*shlex.split(command), "--yes")
    assert "events" not in read_messages(stack.run(UP, users), "warning")
    assert read_specs(stack) == before


@pytest.mark.long
@pytest.mark.parametrize(
    ("old", "new", "refusal", "preview_fails"),
    [
        ("team('a', EVENTS, 'orders')", "team('a', EXISTING, 'orders')", DELETION, True),
        ("team('a', EVENTS); team('b', EXISTING, 'orders')", "team('b', EXISTING, 'orders')", DELETION, False),
        (
            "plain('Queue', 'orders'); team('a', EVENTS, 'orders')",
            "team('a', EVENTS, 'orders')",
            "delete the queue 'orders'",
            False,
        ),
    ],
    ids=["existing", "removed component", "plain resource"],
)
def test_deletion_is_refused_with_steps_that_work(
    stack: OfflineStack, old: str, new: str, refusal: str, preview_fails: bool
) -> None:
    stack.run(UP, HEAD + old, root=WITH_DUPLICATES.root)
    before = read_specs(stack)

    preview = stack.run("preview", HEAD + new, fails=preview_fails)
    assert refusal.removeprefix("would ") in read_messages(preview, "error" if preview_fails else "warning")
    errors = read_messages(stack.run(UP, HEAD + new, fails=True), "error")
    assert refusal in errors
    assert read_specs(stack) == before

    [command] = set(re.findall(r"pulumi (state delete .*)", errors))
    stack.pulumi(*shlex.split(command), "--yes")
    stack.run(UP, HEAD + new)
    assert read_specs(stack) == before


HARMLESS_EDITS = {
    "option": ("team('{0}', EVENTS, where='{0}', retain_on_delete=True)", ""),
    "parent": ("team('{0}', EVENTS, where='{0}', parent=group('{0}', retain_on_delete=True))", ""),
    "transformation": ("team('{0}', EVENTS, where='{0}', transformations=[retain])", ""),
    "handover": ("team('{0}', EVENTS, where='{0}', retain_on_delete=True)", "team('{0}', EXISTING, where='{0}')"),
    "plain": ("plain('Exchange', 'events', where='{0}', retain_on_delete=True)", ""),
    "slow": ("plain('Exchange', 'events', where='{0}', namespace=later('mq'))",) * 2,
    "applied": ("later(1).apply(lambda _: team('{0}', EVENTS, where='{0}') and None)",) * 2,
    "alias": (
        "plain('Exchange', 'events', 'old', where='{0}')",
        "plain('Exchange', 'events', 'new', where='{0}', aliases=[pulumi.Alias(name='old')])",
    ),
}
"""By the name of a vhost, how an exchange is declared before and after an edit that does not delete it."""


@pytest.mark.long
def test_edits_that_delete_no_exchange_are_accepted(stack: OfflineStack) -> None:
    def write_program(step: int) -> str:
        user = "\nteam('{0}-user', EXISTING, 'mails', where='{0}')\n"
        return HEAD + "".join((edit[step] + user).format(name) for name, edit in HARMLESS_EDITS.items())

    stack.run(UP, write_program(0), root=WITH_DUPLICATES.root)
    before = read_specs(stack)
    stack.run("preview", write_program(1))
    assert "events" not in read_messages(stack.run(UP, write_program(1)), "warning")
    assert read_specs(stack) == before


@pytest.mark.long
def test_deletion_of_a_fallback_is_refused(stack: OfflineStack) -> None:
    user = f"""{HEAD}
policy = {{"dead-letter-exchange": later("events")}}
arguments = {{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "orders"}}
queues = [eco2.Queue(name="mails", policy=policy), eco2.Queue(name="letters", arguments=arguments, defaults=False)]
vhost("b", vhost="shop", queues=queues, accept=["missing-exchange", "no-route"])
"""
    stack.run(UP, f"{user}team('a', EVENTS, 'orders')")
    before = read_specs(stack)
    errors = read_messages(stack.run(UP, user, fails=True), "error")
    assert "would delete the exchange 'events', the queue 'orders'" in errors
    assert read_specs(stack) == before


@pytest.mark.long
def test_deletion_gets_a_warning_if_the_program_cannot_export_the_state(stack: OfflineStack) -> None:
    stack.run(UP, f"{HEAD}team('a', EVENTS, retain_on_delete=True); team('b', EXISTING, 'mails')")
    result = stack.run(UP, f"{HEAD}os.environ['PATH'] = ''; team('b', EXISTING, 'mails')")
    assert "may delete the exchange 'events'" in read_messages(result, "warning")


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
