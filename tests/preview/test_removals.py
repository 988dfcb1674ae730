"""An update without a preview deletes nothing if the program has dropped protected data. The engine is real."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest
from pulumi import automation

from tests.common.checkout import copy_checkout
from tests.common.releases import LAST_RELEASE
from tests.common.stacks import ROOT
from tests.preview.offline_stack import UP, OfflineStack, offline_stack
from tests.preview.repository import Repository
from tests.preview.shared_objects import read_messages

HEAD = """
import asyncio
from eco2 import CeleryApp, Exchange, PostgreSQL, Queue, RabbitMQ, Redis, Vhost, Worker
from pulumi import Alias, ComponentResource, ResourceOptions
def mq():
    return RabbitMQ.existing("mq", namespace="mq", cluster=PINNED)
def shop(*queues, key="*", exchanges=("events",), broker=None, **options):
    declared = [Queue(name=name, bindings=dict.fromkeys(exchanges, [f"{name}.{key}"])) for name in queues]
    topics = [Exchange(name=name, type="topic") for name in exchanges]
    Vhost("shop", broker=broker or mq(), exchanges=topics, queues=declared, opts=ResourceOptions(**options))
def app(*queues):
    CeleryApp("app", broker=mq(), image="registry.example/app:1", app="app", workers={"all": Worker(queues=queues)})
def redis(name="cache", **options):
    Redis(name, cluster=PINNED, opts=ResourceOptions(**options))
def group(name, **options):
    return ComponentResource("shop:index:Group", name, opts=ResourceOptions(**options))
def later(declare):
    pulumi.Output.from_input(asyncio.sleep(1)).apply(lambda _: declare())
"""
BOTH = f"{HEAD}shop('photos', 'mail')"
WITHOUT_MAIL = f"{HEAD}shop('photos')"
REFUSAL = "The program no longer declares"


@pytest.fixture
def stack(tmp_path: Path) -> Iterator[OfflineStack]:
    with offline_stack(tmp_path, PULUMI_SKIP_CHECKPOINTS="false") as created:
        yield created


def list_objects(stack: OfflineStack) -> set[str]:
    return {file.name for file in stack.folder.glob("objects/*/*")}


def refuse(stack: OfflineStack, program: str, command: str = UP, root: Path = ROOT) -> str:
    """Returns the errors of an update that must fail without deleting anything."""
    before = list_objects(stack)
    result = stack.run(command, program, root=root, fails=True)
    assert not [step["urn"] for step in result.steps if step["op"] == "delete"]
    assert list_objects(stack) >= before
    return read_messages(result, "error")


def test_removed_queue_keeps_its_bindings_and_policies_until_it_is_unprotected(stack: OfflineStack) -> None:
    stack.run(UP, BOTH)
    for kind in ("binding", "policy", "queue"):
        assert list(stack.folder.glob(f"objects/*/*-{kind}-*mail*"))

    errors = refuse(stack, WITHOUT_MAIL)

    assert f"{REFUSAL} mail." in errors
    count, unprotect = re.findall(r"(?m)^  (\S.*)", errors)[:2]
    assert count == "eco2 deploy --stack dev --keep-image --skip-policies --dry-run"
    stack.pulumi(*shlex.split(unprotect)[1:])
    stack.run(UP, WITHOUT_MAIL)
    assert not [name for name in list_objects(stack) if "mail" in name]


REMOVALS = {
    "exchange": ("shop('mail', exchanges=['events', 'audit'])", "shop('mail')", "audit"),
    "queue of an app": ("app('celery', 'reports')", "app('celery')", "reports"),
    "app": ("app('celery'); redis()", "redis()", "app"),
    "last component": ("shop('mail')", "", "shop"),
    "broker": ("shop('mail', broker=RabbitMQ('own', cluster=PINNED, install_operators=False))", "", "own, shop"),
    "database": ("PostgreSQL('db', cluster=PINNED, install_operator=False); redis()", "redis()", "db"),
    "parent of a store": ("redis(parent=group('team'))", "", "cache"),
    "move without an alias": ("redis()", "redis(parent=group('team'))", "cache"),
}


@pytest.mark.long
@pytest.mark.parametrize(("old", "new", "names"), REMOVALS.values(), ids=REMOVALS)
def test_removal_of_protected_data_deletes_nothing(stack: OfflineStack, old: str, new: str, names: str) -> None:
    stack.run(UP, HEAD + old)
    assert f"{REFUSAL} {names}." in refuse(stack, HEAD + new)


OWN_MESSAGING = f"""{HEAD}
values = stack_config("dev", Path(settings.__file__).parents[2]).items()
texts = {{key: value if isinstance(value, str) else json.dumps(value) for key, value in values}}
pulumi.runtime.set_all_config(texts, ["eco2:modelApiKey", "eco2:redisPassword", "eco2:postgresPassword"])
declare_messaging(settings.load(), mq(), (), group("network"))
"""


@pytest.mark.long
def test_renamed_queue_of_the_own_stack_deletes_nothing(stack: OfflineStack, tmp_path: Path) -> None:
    stack.run(UP, OWN_MESSAGING)
    checkout = Repository(copy_checkout(tmp_path / "checkout"))
    checkout.edit("app/topology.py", 'queue="scan.webhook"', 'queue="scan.callback"')
    assert f"{REFUSAL} scan.webhook." in refuse(stack, OWN_MESSAGING, root=checkout.folder)


@pytest.mark.long
@pytest.mark.parametrize("skips_checkpoints", ["true", "false"])
def test_first_update_after_an_upgrade_is_guarded(stack: OfflineStack, skips_checkpoints: str) -> None:
    stack.environment["PULUMI_SKIP_CHECKPOINTS"] = skips_checkpoints
    stack.run(UP, BOTH, root=LAST_RELEASE.root)
    assert f"{REFUSAL} mail." in refuse(stack, WITHOUT_MAIL)


@pytest.mark.long
def test_targeted_removal_deletes_nothing(stack: OfflineStack) -> None:
    stack.run(UP, BOTH)
    assert REFUSAL in refuse(stack, WITHOUT_MAIL, f"{UP} --target=**mail* --target-dependents")
    stack.run(f"{UP} --target=**photos*", BOTH)


HARMLESS_EDITS = {
    "binding": ("shop('mail')", "shop('mail', key='sent')"),
    "alias": ("redis()", "redis('renamed', aliases=[Alias(name='cache')])"),
    "move": ("redis()", "redis(parent=group('team'), aliases=[Alias(parent=pulumi.ROOT_STACK_RESOURCE)])"),
    "alias of a parent": (
        "redis(parent=group('team'))",
        "redis(parent=ComponentResource('shop:index:Team', 'team', opts=ResourceOptions(aliases=[Alias(type_="
        "'shop:index:Group')])))",
    ),
    "apply": ("later(lambda: shop('mail')); later(redis)",) * 2,
}


@pytest.mark.long
@pytest.mark.parametrize("skips_checkpoints", ["true", "false"])
@pytest.mark.parametrize(("old", "new"), HARMLESS_EDITS.values(), ids=HARMLESS_EDITS)
def test_edit_that_keeps_the_data_is_accepted(stack: OfflineStack, old: str, new: str, skips_checkpoints: str) -> None:
    stack.environment["PULUMI_SKIP_CHECKPOINTS"] = skips_checkpoints
    stack.run(UP, HEAD + old)
    assert REFUSAL not in read_messages(stack.run(UP, HEAD + new), "warning")


@pytest.mark.long
def test_retained_component_is_forgotten_after_its_protection_is_lifted(stack: OfflineStack) -> None:
    stack.pulumi("config", "set", "eco2:unprotect", "shop")
    stack.run(UP, f"{HEAD}shop('mail', retain_on_delete=True); redis()")
    before = list_objects(stack)
    stack.run(UP, f"{HEAD}redis()")
    assert list_objects(stack) == before


@pytest.mark.long
def test_update_restores_what_a_refused_destroy_has_deleted(stack: OfflineStack) -> None:
    stack.run(UP, BOTH)
    before = list_objects(stack)
    stack.run("destroy --yes --skip-preview", fails=True)
    assert list_objects(stack) >= {name for name in before if "v1beta1-queue-" in name}
    stack.run(UP, BOTH)
    assert list_objects(stack) == before


@pytest.mark.long
def test_inline_program_is_guarded_although_it_cannot_export_the_state(
    stack: OfflineStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    stack.run(UP, BOTH)
    before = list_objects(stack)
    monkeypatch.setenv("PATH", stack.environment["PATH"])
    monkeypatch.setenv("PULUMI_HOME", str(stack.folder / "home"))
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{stack.folder}")
    options = automation.LocalWorkspaceOptions(work_dir=str(stack.folder), env_vars=stack.environment)

    def deploy(program: str) -> None:
        source = f"from tests.common.stacks import PINNED\nimport pulumi\n{program}"
        automation.select_stack("dev", "eco2", lambda: exec(source, {}), opts=options).up()

    with pytest.raises(automation.CommandError, match=f"{REFUSAL} mail. Nothing was deleted"):
        deploy(WITHOUT_MAIL)
    assert list_objects(stack) == before

    stack.pulumi("config", "set", "eco2:unprotect", "mail")
    deploy(BOTH)
    deploy(WITHOUT_MAIL)
    assert list_objects(stack) == {name for name in before if "mail" not in name}
