"""A released Vhost is refactored while messages wait, and loses nothing. The tests build on each other."""

import json
import re
from base64 import b64decode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import amqp
import httpx
import pytest

from lab.clients.apis import open_management_client
from tests.cluster.operator_project import Project, project_in_new_lab
from tests.cluster.program_edits import IMAGES, edit
from tests.common.clients import Broker, wait_for
from tests.preview.shared_objects import WITH_DUPLICATES

pytestmark = pytest.mark.long

PROGRAM = """
import pulumi
from eco2 import Exchange, Queue, RabbitMQ, Vhost, cluster_from_config

broker = RabbitMQ("mq", cluster=cluster_from_config())
events = Exchange(name="events", type="topic")
invoices = Queue(name="invoices", bindings={"events": ["order.*"]})
mails = Queue(name="mails", bindings={"events": ["order.paid"]}, defaults=False)
shop = Vhost("shop", broker=broker, exchanges=[events], queues=[invoices])
shop.client("invoicer", namespace="mq", pods={"app": "invoicer"}, consumes=["invoices"])
"""
SHARING = 'Vhost("mail", broker=broker, vhost="shop", exchanges=[events], queues=[mails])\n'
ADOPTION = 'Vhost.from_definitions("legacy", "definitions.json", broker=broker, vhost="legacy", create_vhost=False)\n'
MOVED = """
jobs = Queue(name="jobs", bindings={"work": ["jobs"]})
Vhost("jobs", broker=broker, vhost="legacy", create_vhost=False, exchanges=[Exchange(name="work")], queues=[jobs])
"""
MISSPELT = """
labels = Queue(name="labels", bindings={"parcels": ["snet"]})
Vhost("parcels", broker=broker, vhost="shop", exchanges=[Exchange(name="parcels")], queues=[labels])
"""
UP = "pulumi up --yes --skip-preview"
CTL = "kubectl -n mq exec mq-server-0 -c rabbitmq -- rabbitmqctl"
LOGIN = ("by-hand", "an-unreal-password")
BODIES = ["1", "2", "3"]
QUEUES = {"invoices": "shop", "mails": "shop", "jobs": "legacy", "reports": "legacy"}
BINDINGS = {
    ("events", "invoices", "order.*"),
    ("events", "mails", "order.paid"),
    ("events", "mails", "by.hand"),
    ("to.invoices", "invoices", ""),
    ("dlq.invoices", "dlq.invoices", ""),
    ("work", "jobs", "jobs"),
    ("work", "reports", "reports"),
}


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    with project_in_new_lab(tmp_path_factory.mktemp("vhost")) as project:
        project.create(PROGRAM + SHARING, IMAGES)
        project.run("python -m infra.manifests pin --stack dev", WITH_DUPLICATES.root)
        # Without the variable, the release accepts the second declaration only if it wins a race.
        project.run(f"PULUMI_K8S_UPSERT_EXISTING_OBJECTS=true {UP}", WITH_DUPLICATES.root)
        yield project


@pytest.fixture(scope="module")
def management(project: Project) -> Iterator[httpx.Client]:
    """Logs in as another user than the operator, which thus has no permissions in the vhost that this user creates."""
    operator = project.shell.read_secret("mq", "mq-default-user")
    address = f"http://{project.shell.get_cluster_ip('mq', 'mq')}:15672"
    name, password = LOGIN
    with open_management_client(address, (operator["username"], operator["password"])) as client:
        client.put(f"/api/users/{name}", json={"password": password, "tags": "administrator"}).raise_for_status()
        rights = dict.fromkeys(("configure", "write", "read"), ".*")
        client.put(f"/api/permissions/shop/{name}", json=rights).raise_for_status()
    with open_management_client(address, LOGIN) as client:
        fill_broker(client)
        yield client


def fill_broker(management: httpx.Client) -> None:
    management.put("/api/vhosts/legacy", json={"default_queue_type": "quorum"}).raise_for_status()
    management.put("/api/exchanges/legacy/work", json={"type": "direct", "durable": True}).raise_for_status()
    for queue in ("jobs", "reports"):
        management.put(f"/api/queues/legacy/{queue}", json={"durable": True}).raise_for_status()
        management.post(f"/api/bindings/legacy/e/work/q/{queue}", json={"routing_key": queue}).raise_for_status()
        for body in BODIES:
            Broker(management, "legacy").publish("work", queue, body)
    # The operator cannot restore this binding, so it proves that the exchange was never deleted.
    management.post("/api/bindings/shop/e/events/q/mails", json={"routing_key": "by.hand"}).raise_for_status()
    for body in BODIES:
        Broker(management, "shop").publish("events", "order.paid", body)


def list_bindings(management: httpx.Client) -> set[tuple[str, str, str]]:
    bindings = management.get("/api/bindings").json()
    return {(item["source"], item["destination"], item["routing_key"]) for item in bindings if item["source"]}


def assert_nothing_is_lost(project: Project, management: httpx.Client) -> None:
    """Only counts the messages, because reading them would use up their delivery limit."""
    assert list_bindings(management) >= BINDINGS
    for vhost in set(QUEUES.values()):
        rows = json.loads(project.run(f"{CTL} list_queues -p {vhost} name messages --formatter json"))
        counts = {row["name"]: row["messages"] for row in rows if row["name"] in QUEUES}
        assert counts == {queue: len(BODIES) for queue in QUEUES if QUEUES[queue] == vhost}


def read_dead_letter_ttl(project: Project) -> int | None:
    rows = json.loads(project.run(f"{CTL} list_queues -p shop name effective_policy_definition --formatter json"))
    [limits] = (dict(row["effective_policy_definition"]) for row in rows if row["name"] == "dlq.invoices")
    assert limits["delivery-limit"] == -1
    return limits.get("message-ttl")


def test_release_lets_dead_letters_expire(project: Project) -> None:
    assert read_dead_letter_ttl(project) == 30 * 86_400_000


def test_shared_exchange_survives_when_a_component_gives_it_up(project: Project, management: httpx.Client) -> None:
    assert len(re.findall(r"URN: \S+-exchange-shop-events-", project.run("pulumi stack --show-urns"))) == 2
    edit(project, "[events]", '[Exchange(name="events", existing=True)]')
    project.run("pulumi up --yes")
    assert_nothing_is_lost(project, management)


def test_update_has_stopped_the_expiry_of_dead_letters(project: Project) -> None:
    wait_for("the new policy", lambda: read_dead_letter_ttl(project) is None)


def test_adoption_prints_the_command_that_admits_the_operator(project: Project, management: httpx.Client) -> None:
    project.run(f"({CTL} export_definitions - > stacks/definitions.json)")
    edit(project, SHARING, SHARING + ADOPTION)
    log = project.folder / "update.log"
    log.touch()
    with ThreadPoolExecutor(1) as thread:
        update = thread.submit(project.run, f"{UP} > {log}")
        advice = re.compile(r"401 Unauthorized.* run: (.*)\n")
        project.run(wait_for("the broker's reason", lambda: advice.findall(log.read_text()), 300, 1)[0])
        update.result()
    assert_nothing_is_lost(project, management)


def test_queue_moves_from_the_file_into_python(project: Project, management: httpx.Client) -> None:
    file = project.folder / "stacks" / "definitions.json"
    export = json.loads(file.read_text())
    export["queues"] = [queue for queue in export["queues"] if queue["name"] != "jobs"]
    export["bindings"] = [binding for binding in export["bindings"] if binding["destination"] != "jobs"]
    file.write_text(json.dumps(export))
    edit(project, ADOPTION, ADOPTION + MOVED)
    project.run("pulumi up --yes")
    assert ("dlq.jobs", "dlq.jobs", "") in list_bindings(management)
    assert_nothing_is_lost(project, management)


def test_unrouted_message_is_resent_once_it_has_a_binding(project: Project, management: httpx.Client) -> None:
    edit(project, MOVED, MOVED + MISSPELT)
    project.run(UP)
    broker = Broker(management, "shop")
    broker.publish("parcels", "sent", "4")
    assert "eco2.unrouted.parcels" in project.run("eco2 dead-letters list --reason unrouted")
    retry = "eco2 dead-letters retry --vhost shop --reason unrouted --yes"
    assert "stays: 'parcels' routes its key to no queue" in project.run(f"! {retry}")

    edit(project, '"snet"', '"sent"')
    project.run(UP)
    assert "Sent again: 1." in project.run(retry)
    assert (len(broker.messages("labels")), broker.messages("eco2.unrouted.parcels")) == (1, [])


def test_dead_letter_is_replayed(project: Project, management: httpx.Client) -> None:
    rejection = {"count": 1, "ackmode": "reject_requeue_false", "encoding": "auto"}
    management.post("/api/queues/shop/invoices/get", json=rejection).raise_for_status()
    wait_for("the dead letter", lambda: Broker(management, "shop").messages("dlq.invoices"))
    assert "order.paid" in project.run("eco2 dead-letters list --vhost shop")
    assert "rejected" in project.run("eco2 dead-letters show --vhost shop --queue invoices")
    assert "Sent again: 1." in project.run("eco2 dead-letters retry --vhost shop --queue invoices --yes")
    assert Broker(management, "shop").messages("dlq.invoices") == []


def test_doctor_reports_a_deleted_binding_and_how_to_restore_it(project: Project, management: httpx.Client) -> None:
    management.delete("/api/bindings/shop/e/events/q/mails/order.paid").raise_for_status()
    report = project.run("! eco2 doctor")
    assert "lacks the binding events -> mails" in report
    [command] = re.findall(r"kubectl .* rollout restart \S+", report)
    project.run(command)
    wait_for("the binding", lambda: list_bindings(management) >= BINDINGS, 180, 1)
    # Doctor still fails, because the waiting messages have no consumer.
    [line] = re.findall(r"\w+ +topology: .*", project.run("! eco2 doctor"))
    assert line.startswith("warning topology: The vhost shop has the binding events -> mails (by.hand)")


def test_binding_with_a_plus_is_removed(project: Project, management: httpx.Client) -> None:
    before = list_bindings(management)
    edit(project, '["order.paid"]', '["order.paid", "c++", "100%"]')
    project.run(UP)
    assert {key for *_, key in list_bindings(management) - before} == {"c++", "100%"}
    project.run("pulumi preview --refresh --expect-no-changes")
    edit(project, ', "c++", "100%"', "")
    project.run(UP)
    assert list_bindings(management) == before


def test_password_is_rotated(project: Project) -> None:
    old = project.shell.read_secret("mq", "shop.invoicer")
    project.run("kubectl -n mq delete secret shop.invoicer.password")
    project.run("pulumi up --refresh --yes")
    new = project.shell.read_secret("mq", "shop.invoicer")
    host = project.shell.get_cluster_ip("mq", "mq")
    with amqp.Connection(host, new["RABBITMQ_USERNAME"], new["RABBITMQ_PASSWORD"], virtual_host="shop") as connection:
        assert connection.connected
    with pytest.raises(amqp.AccessRefused):
        amqp.Connection(host, old["RABBITMQ_USERNAME"], old["RABBITMQ_PASSWORD"], virtual_host="shop").connect()


def test_adoption_is_undone(project: Project, management: httpx.Client) -> None:
    retained = ADOPTION.replace(")", ", opts=pulumi.ResourceOptions(retain_on_delete=True))")
    edit(project, ADOPTION, retained)
    project.run("pulumi config set eco2:unprotect legacy")
    project.run(UP)
    edit(project, retained, "")
    project.run("pulumi config rm eco2:unprotect")
    project.run(UP)
    assert_nothing_is_lost(project, management)


def test_last_declaration_of_a_used_exchange_cannot_be_removed(project: Project, management: httpx.Client) -> None:
    edit(project, SHARING, "")
    assert "would delete the exchange 'events'" in project.run(f"! {UP}")
    assert_nothing_is_lost(project, management)


def test_every_message_is_still_there(management: httpx.Client) -> None:
    for queue, vhost in QUEUES.items():
        messages = Broker(management, vhost).messages(queue)
        assert sorted(b64decode(message["payload"]).decode() for message in messages) == BODIES, queue
