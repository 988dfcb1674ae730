"""The installed package runs the example `queues` and adopts a topology in the lab, as in docs/how-to/queues.md."""

import json
import re
from collections.abc import Iterator

import httpx
import pytest

from lab.clients.apis import open_management_client
from tests.cluster.shop import Shop
from tests.common.clients import ROOT, Broker, Json, wait_for
from tests.common.manual import commands_in
from tests.common.package import UvTool, build_wheel

pytestmark = pytest.mark.long

GUIDE = (ROOT / "docs" / "how-to" / "queues.md").read_text()
PROGRAM = "stacks/__main__.py"
ENVIRONMENT = 'eval "$(eco2 lab env)"'
SECTIONS = ("vhosts", "exchanges", "queues", "bindings", "policies")
ATTEMPT = """
import logging, sys, warnings
from app.broker import Publisher, open_channel
logging.basicConfig(stream=sys.stdout)
warnings.simplefilter("error", DeprecationWarning)
try:
    with open_channel() as channel:
        eval(sys.argv[1])
except Exception as error:
    print(error)
"""


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """Deploys the example in a new lab, which replaces the lab of the other tests."""
    base_dir = tmp_path_factory.mktemp("package")
    shop = Shop(UvTool(base_dir, build_wheel(base_dir)))
    shop.package.run_shell("eco2 lab down")
    shop.package.run_shell("eco2 init shop --example queues")
    try:
        shop.up()
        yield shop
    finally:
        shop.package.run_shell("eco2 lab down")


@pytest.fixture
def management(shop: Shop) -> Iterator[httpx.Client]:
    user = shop.shell.read_secret("mq", "mq-default-user")
    address = f"http://{shop.shell.get_cluster_ip('mq', 'mq')}:15672"
    with open_management_client(address, (user["username"], user["password"])) as client:
        yield client


def in_lab(shop: Shop, command: str) -> str:
    return shop.run_shell(f"{ENVIRONMENT} && {command}")


def run_documented(shop: Shop, part: str) -> str:
    """Runs the guide's first command that has this part."""
    return in_lab(shop, next(command for command in commands_in(GUIDE) if part in command))


def wait_for_log(shop: Shop, line: str) -> None:
    wait_for(f"the line {line!r}", lambda: line in run_documented(shop, " logs "), every_seconds=2)


def read_topology(management: httpx.Client) -> Json:
    export = management.get("/api/definitions").json()
    return {section: sorted(json.dumps(item, sort_keys=True) for item in export[section]) for section in SECTIONS}


def test_message_is_consumed(shop: Shop) -> None:
    run_documented(shop, "order.paid 42")
    wait_for_log(shop, "order.paid: wrote the invoice for order 42")
    assert run_documented(shop, "output diagram").startswith("flowchart")


def test_message_is_retried_dead_lettered_and_replayed(shop: Shop, management: httpx.Client) -> None:
    run_documented(shop, "touch /tmp/outage")
    run_documented(shop, "order.paid 43")
    wait_for_log(shop, "giving up")
    assert re.findall(r"retry (\d)", run_documented(shop, " logs ")) == ["1", "2", "3"]
    assert "order.paid" in run_documented(shop, "eco2 dead-letters list")
    assert "43" in run_documented(shop, "eco2 dead-letters show --queue invoices")
    wait_for("doctor's warning", lambda: "dlq.invoices (1)" in shop.run_shell("eco2 doctor"))

    run_documented(shop, "rm /tmp/outage")
    assert "Sent again: 1." in run_documented(shop, "eco2 dead-letters retry --queue invoices --yes")
    wait_for_log(shop, "order.paid: wrote the invoice for order 43")
    assert Broker(management, "shop").messages("dlq.invoices") == []


@pytest.mark.parametrize(
    "call",
    [
        "channel.basic_get('dlq.invoices')",
        "Publisher(channel).publish('', 'dlq.invoices', b'1', None)",
        "channel.queue_delete('invoices')",
    ],
)
def test_user_is_refused_beyond_its_declared_rights(shop: Shop, call: str) -> None:
    command = ("exec", "-n=billing", "deployment/invoicer", "--", "python", "-c", ATTEMPT, call)
    assert "ACCESS_REFUSED" in shop.shell.kubectl(*command)


def test_broker_that_was_filled_by_hand_is_adopted_with_its_messages(shop: Shop, management: httpx.Client) -> None:
    sample = json.loads((ROOT / "tests" / "data" / "definitions.json").read_bytes())
    management.post("/api/definitions", json=sample).raise_for_status()
    default_vhost = Broker(management, "%2F")
    default_vhost.publish("orders", "order.paid", "kept", headers={"region": "kr"})
    before = read_topology(management)

    run_documented(shop, "export_definitions")
    [line] = re.findall(r"(?m)^Vhost\.from_definitions.*\n", GUIDE)
    shop.edit(PROGRAM, lambda text: text + line)
    shop.up()

    assert read_topology(management) == before
    assert len(default_vhost.messages("urgent")) == 1
    # A quorum queue with a single active consumer refuses basic.get.
    wait_for("the message count", lambda: management.get("/api/queues/%2F/주문%2Fnew").json().get("messages") == 1)
    state = in_lab(shop, "pulumi stack export --show-secrets")
    assert "x-max-priority" in state
    exported = (shop.folder / "stacks" / "definitions.json").read_text()
    for user in management.get("/api/definitions").json()["users"]:
        assert user["password_hash"] not in exported + state + shop.output
    assert "legacy leaves out" in in_lab(shop, "pulumi preview --refresh --expect-no-changes")


def test_removed_components_leave_their_vhosts_and_can_return(shop: Shop, management: httpx.Client) -> None:
    for vhost in ("shop", "%2F"):
        management.put(f"/api/queues/{vhost}/theirs", json={"durable": True}).raise_for_status()
    before = read_topology(management)
    program = (shop.folder / PROGRAM).read_text()

    shop.up("--set unprotect=vhost/shop,legacy")
    shop.edit(PROGRAM, lambda text: text.partition("shop = Vhost(")[0])
    shop.up()
    assert [queue["name"] for queue in management.get("/api/queues").json()] == ["theirs", "theirs"]

    shop.edit(PROGRAM, lambda _: program)
    shop.up()
    assert read_topology(management) == before


def test_retained_vhost_does_not_block_the_destruction_of_its_broker(shop: Shop) -> None:
    in_lab(shop, "pulumi state unprotect --all --yes && pulumi destroy --yes --skip-preview")
    assert "mq" not in {namespace["metadata"]["name"] for namespace in shop.shell.get("namespaces")["items"]}
