"""With default settings, the README's queue survives a rename, and is then retired as the manual says.

The tests build on each other.
"""

import json
import re
from collections.abc import Iterator

import httpx
import pytest

from lab.clients.apis import open_management_client
from tests.cluster.operator_project import Project, project_in_new_lab
from tests.cluster.program_edits import IMAGES, edit
from tests.common.clients import ROOT, Broker, wait_for

pytestmark = pytest.mark.long

REJECTION = {"count": 1, "ackmode": "reject_requeue_false", "encoding": "auto"}
CONSUMPTION = {"count": 10, "ackmode": "ack_requeue_false", "encoding": "auto"}
AS_WORKFLOW = "eco2 deploy --allow-data-loss --require-empty-queues"


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    [program] = re.findall(r"(?s)```python\n(.*?)```", (ROOT / "README.md").read_text())
    with project_in_new_lab(tmp_path_factory.mktemp("retirement")) as project:
        project.create(program, IMAGES)
        policies = project.folder / "policies" / "dev.json"
        lab_images = {"limit-image-registries": {"own": ["localhost/eco2/*"]}}
        policies.write_text(json.dumps(json.loads(policies.read_text()) | lab_images))
        project.run("kubectl create namespace billing && python -m eco2.infra.manifests pin --stack dev")
        project.run("pulumi up --yes --skip-preview")
        yield project


@pytest.fixture(scope="module")
def management(project: Project) -> Iterator[httpx.Client]:
    """Sends three messages, one of which becomes a dead letter."""
    user = project.shell.read_secret("mq", "mq-default-user")
    address = f"http://{project.shell.get_cluster_ip('mq', 'mq')}:15672"
    with open_management_client(address, (user["username"], user["password"])) as client:
        for body in "123":
            Broker(client, "shop").publish("events", "order.paid", body)
        client.post("/api/queues/shop/invoices/get", json=REJECTION).raise_for_status()
        wait_for("the dead letter", lambda: Broker(client, "shop").messages("dlq.invoices"))
        yield client


def rename(project: Project, old: str, new: str) -> None:
    edit(project, f'name="{old}"', f'name="{new}"')
    edit(project, f'consumes=["{old}"]', f'consumes=["{new}"]')


def list_queues(management: httpx.Client) -> set[str]:
    return {queue["name"] for queue in management.get("/api/queues/shop").json()}


@pytest.mark.parametrize("command", ["pulumi up --yes", "eco2 deploy --allow-data-loss"])
def test_rename_is_refused(project: Project, management: httpx.Client, command: str) -> None:
    rename(project, "invoices", "bills")
    refusal = project.run(f"! {command}")
    rename(project, "bills", "invoices")

    assert "eco2:unprotect to invoices." in refusal, refusal
    assert list_queues(management) == {"invoices", "dlq.invoices"}


def test_refusal_prints_a_command_that_counts_the_messages(project: Project, management: httpx.Client) -> None:
    rename(project, "invoices", "bills")
    [command] = set(re.findall(r"eco2 deploy --stack .*", project.run("! pulumi up --yes")))
    report = project.run(f"! {command}")
    rename(project, "bills", "invoices")

    assert re.search(r" dlq.invoices: 1 .*\n +invoices: 2 ", report), report


def test_deploy_counts_the_messages_of_an_unprotected_queue(project: Project, management: httpx.Client) -> None:
    project.run("pulumi config set eco2:unprotect invoices")
    project.run("pulumi up --yes")
    rename(project, "invoices", "bills")
    project.run("pulumi config rm eco2:unprotect")

    refusal = project.run("! eco2 deploy --yes")

    assert re.search(r" dlq.invoices: 1 .*\n +invoices: 2 ", refusal), refusal


def test_workflow_keeps_a_queue_with_messages(project: Project, management: httpx.Client) -> None:
    assert "may delete messages, so nothing was deployed" in project.run(f"! {AS_WORKFLOW}")
    assert list_queues(management) == {"invoices", "dlq.invoices"}


def test_emptied_queue_is_deleted_with_its_helpers(project: Project, management: httpx.Client) -> None:
    project.run("eco2 dead-letters retry --queue invoices --yes")
    management.post("/api/queues/shop/invoices/get", json=REJECTION).raise_for_status()
    wait_for("another dead letter", lambda: Broker(management, "shop").messages("dlq.invoices"))
    project.run("eco2 dead-letters discard --queue invoices --yes")
    assert len(management.post("/api/queues/shop/invoices/get", json=CONSUMPTION).json()) == 2

    output = project.run(AS_WORKFLOW)

    assert re.search(r" dlq.invoices: 0\n +invoices: 0\n", output), output
    assert list_queues(management) == {"bills", "dlq.bills"}


def test_stack_is_destroyed_only_after_one_more_command(project: Project, management: httpx.Client) -> None:
    assert "protected" in project.run("! pulumi destroy --yes")
    assert list_queues(management) == {"bills", "dlq.bills"}

    project.run("pulumi state unprotect --all --yes && pulumi destroy --yes")
    assert "namespace/mq" not in project.run("kubectl get namespaces --output=name").split()
