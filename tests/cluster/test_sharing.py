"""Shares a broker as the Vhost guide shows: with a client outside the cluster, with a viewer, and within limits."""

import json
import re
from collections.abc import Iterator
from contextlib import ExitStack

import httpx
import pytest
from amqp import NotAllowed
from kombu import Connection

from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT
from lab.kubernetes.nodes import BRIDGE_ADDRESS
from tests.certificates import Authority
from tests.cluster.new_user import find_lab_image
from tests.cluster.operator_project import Project, project_in_new_lab
from tests.common.clients import ROOT, wait_for

pytestmark = pytest.mark.long

GUIDE = (ROOT / "docs" / "how-to" / "queues.md").read_text()
OTHER_RANGE = "10.20.0.0/16"
UP = "pulumi up --yes --skip-preview"
BROKER = """
import pulumi
from eco2 import Exchange, Queue, RabbitMQ, Vhost
from pulumi_kubernetes.core.v1 import Secret

broker = RabbitMQ("mq", tls_secret="tls", tls_ca={ca!r})
files = pulumi.Output.secret({files!r})
after = pulumi.ResourceOptions(depends_on=broker.namespaces)
Secret("tls", after, metadata=dict(name="tls", namespace="mq"), string_data=files)
invoices = Queue(name="invoices", bindings=dict(events=["order.*"]))
shop = Vhost("shop", broker=broker, exchanges=[Exchange(name="events", type="topic")], queues=[invoices])
"""


def read_snippet(heading: str) -> str:
    return re.search(rf"## {heading}\n.*?```python\n(.*?)```", GUIDE, re.DOTALL)[1]


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    base = tmp_path_factory.mktemp("sharing")
    authority = Authority.create(base / "ca")
    issued = authority.issue("mq.mq.svc")
    files = {"tls.crt": issued.certificate.read_text(), "tls.key": issued.key.read_text()}
    headings = ("Connect from outside the cluster", "Let a person look", "Limit connections and queues")
    program = BROKER.format(ca=authority.certificate.read_text(), files=files) + "".join(map(read_snippet, headings))
    with project_in_new_lab(base, f"--set=topologyOperatorImage={TOPOLOGY_OPERATOR_NEXT}") as project:
        images = {"rabbitmqImage": "rabbitmq", "clusterOperatorImage": "cluster-operator"}
        project.create(program.replace(OTHER_RANGE, str(BRIDGE_ADDRESS)), images)
        project.run("eco2 setup --stack dev --yes")
        project.run(f"pulumi config set eco2:topologyOperatorImage {find_lab_image(TOPOLOGY_OPERATOR_NEXT)}")
        project.run(UP)
        yield project


def read_broker_revision(project: Project) -> str:
    return project.shell.kubectl("get", "sts/mq-server", "--namespace=mq", "-o=jsonpath={.status.updateRevision}")


def update(project: Project, old: str, new: str) -> None:
    """Edits the program and deploys it, which must restart no broker."""
    file = project.folder / "stacks" / "__main__.py"
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))
    before = read_broker_revision(project)
    project.run(UP)
    assert read_broker_revision(project) == before


def read_url(project: Project) -> str:
    return project.run("pulumi stack output warehouse_url --show-secrets").strip()


def connect(project: Project, url: str) -> Connection:
    trusted = {"cafile": str(project.base / "ca" / "ca.crt"), "check_hostname": True}
    connection = Connection(url, ssl={"context": trusted, "server_hostname": "mq.mq.svc"}, connect_timeout=10)
    connection.ensure_connection(max_retries=0, reraise_as_library_errors=False)
    return connection


def test_outside_client_publishes_and_consumes_over_tls(project: Project) -> None:
    assert json.loads(project.run("pulumi stack output --json")) == dict.fromkeys(
        ("support_password", "warehouse_url"), "[secret]"
    )
    url = read_url(project)
    with connect(project, url) as connection:
        connection.Producer().publish("42", exchange="events", routing_key="order.paid")
        message = wait_for("the message", lambda: connection.default_channel.basic_get("invoices", no_ack=True))
    assert message.body == "42"
    for port in (15672, 15692):
        with pytest.raises(httpx.ConnectError):
            httpx.get(f"http://{httpx.URL(url).host}:{port}")


def test_viewer_logs_in_and_is_refused_each_action(project: Project) -> None:
    login = ("mq.shop.support", project.run("pulumi stack output support_password --show-secrets").strip())
    queue = "/api/queues/shop/invoices"
    message = {"properties": {}, "routing_key": "order.paid", "payload": "", "payload_encoding": "string"}
    with httpx.Client(base_url=f"http://{project.shell.get_cluster_ip('mq', 'mq')}:15672", auth=login) as viewer:
        assert {entry["vhost"] for entry in viewer.get("/api/queues").json()} == {"shop"}
        answers = [
            viewer.post(f"{queue}/get", json={"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}),
            viewer.post("/api/exchanges/shop/events/publish", json=message),
            viewer.delete(f"{queue}/contents"),
            viewer.delete(queue),
        ]
    assert all("refused" in answer.text for answer in answers), [answer.text for answer in answers]


def test_connection_beyond_the_limit_is_refused_until_the_limit_is_removed(project: Project) -> None:
    url = read_url(project)
    update(project, "queues=[invoices]", "queues=[invoices], max_connections=2")
    with ExitStack() as connections:
        for _ in range(2):
            connections.enter_context(connect(project, url))
        with pytest.raises(NotAllowed, match="connection limit"):
            connect(project, url)
        assert "differs" not in project.run("eco2 doctor --stack dev || true")
        update(project, ", max_connections=2", "")
        assert connections.enter_context(connect(project, url)).connected


def test_client_from_another_range_cannot_connect(project: Project) -> None:
    url = read_url(project)
    update(project, str(BRIDGE_ADDRESS), OTHER_RANGE)
    assert read_url(project) == url

    def is_refused() -> bool:
        try:
            connect(project, url).release()
        except TimeoutError:
            return True
        return False

    wait_for("kube-proxy to drop the host's connections", is_refused, 60)


def test_load_balancer_is_removed_with_its_last_client(project: Project) -> None:
    update(project, read_snippet("Connect from outside the cluster"), "")
    services = project.shell.get("services")["items"]
    assert {service["spec"]["type"] for service in services} == {"ClusterIP"}
