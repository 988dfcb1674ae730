"""A running stack switches to AMQP over TLS through its settings alone.

This runs late: test_restore.py then restores the brokers, and with them all clients, without TLS.
"""

from collections.abc import Iterator

import httpx
import pytest

from app import topology
from lab.clients.rewards import RewardRows
from lab.clients.shell import Shell
from tests.certificates import Authority, Certificate
from tests.cluster.clients import Stack
from tests.cluster.monitoring import Prometheus
from tests.cluster.outages import Lab
from tests.cluster.reachability import running_pods
from tests.common.clients import Broker, ModelControl, Scans, wait_for
from tests.common.rewards import assert_granted, submit

pytestmark = pytest.mark.long

BROKER_NAME = "eco2-rabbitmq.rabbitmq.svc"
SECRET = "rabbitmq-tls"
AMQP = 5672
AMQPS = 5671
STATISTICS_SECONDS = 15
"""The management API's lists are several seconds old."""
SCRAPES_SECONDS = 45
SELDOM_CONNECTED = {"celery-beat"}
"""These connect only when they have something to send."""


@pytest.fixture(scope="module")
def tls_enabled(
    request: pytest.FixtureRequest, stack: Stack, shell: Shell, lab: Lab, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[None]:
    """Enables TLS in the stack for the tests in this module."""
    folder = tmp_path_factory.mktemp("tls")
    authority = Authority.create(folder / "ca")
    certificates = authority.certificate.read_text()
    configured = stack.with_settings(folder / "Pulumi.yaml", rabbitmqTlsSecret=SECRET, rabbitmqTlsCa=certificates)
    try:
        create_secret(shell, authority.issue(BROKER_NAME))
        configured.update()
        lab.wait_until_healthy()
        yield
    finally:
        if not any(item.path.name == "test_restore.py" for item in request.session.items):
            disable_tls(shell)
            stack.update()
            shell.kubectl("delete", "secret", SECRET, "--namespace=rabbitmq", "--ignore-not-found")
            lab.wait_until_healthy()


def create_secret(shell: Shell, issued: Certificate) -> None:
    files = (f"--cert={issued.certificate}", f"--key={issued.key}")
    shell.kubectl("create", "secret", "tls", SECRET, "--namespace=rabbitmq", *files)


def disable_tls(shell: Shell) -> None:
    """Disables TLS as in docs/how-to/production.md. The operator co-owns these fields, so Pulumi cannot remove them."""
    patch = (
        "kubectl -n rabbitmq patch rabbitmqcluster eco2-rabbitmq --type=json"
        """ -p '[{"op":"remove","path":"/spec/tls"},{"op":"remove","path":"/spec/override/service"}]'"""
    )
    shell("bash", "-c", patch)


@pytest.mark.usefixtures("tls_enabled")
def test_scan_and_reward_complete_over_tls(scans: Scans, rows: RewardRows, model: ModelControl) -> None:
    """Covers every AMQP client: the API, the workers, Character and the two batch workers."""
    assert_granted(scans, submit(scans, rows, 1), 60)
    wait_for("the rows of the reward", rows.are_complete, 30)


@pytest.mark.usefixtures("tls_enabled")
def test_broker_accepts_only_tls_connections(broker: Broker) -> None:
    users = {service.name for service in topology.SERVICES} - SELDOM_CONNECTED

    def all_are_there() -> bool:
        return users <= {connection["user"] for connection in broker.everywhere("connections")}

    wait_for("a connection of each service", all_are_there, STATISTICS_SECONDS)
    plain = [connection["user"] for connection in broker.everywhere("connections") if not connection["ssl"]]
    assert not plain
    listeners = {
        listener["protocol"]: listener["port"] for listener in broker.http.get("/api/overview").json()["listeners"]
    }
    assert listeners["amqp/ssl"] == AMQPS
    assert "amqp" not in listeners


@pytest.mark.usefixtures("tls_enabled")
def test_network_policy_allows_only_tls_port(shell: Shell) -> None:
    pods = running_pods(shell.get("pods")["items"])
    (server,) = (pod for pod in pods if pod.kind == "rabbitmq/rabbitmq")
    clients = [
        pod for pod in pods if pod.kind in {f"{service.namespace}/{service.name}" for service in topology.SERVICES}
    ]
    assert len(clients) >= len(topology.SERVICES)
    for client in clients:
        assert client.reaches([(server.address, AMQPS), (server.address, AMQP)]) == [True, False], client.kind


@pytest.mark.usefixtures("tls_enabled")
def test_broker_metrics_are_scraped_with_tls(shell: Shell) -> None:
    address = shell.get_cluster_ip("monitoring", "prometheus")
    with httpx.Client(base_url=f"http://{address}:9090", timeout=30) as http:
        prometheus = Prometheus(http)
        both = [1.0, 1.0]
        wait_for("both pages", lambda: prometheus.values('up{job=~"rabbitmq(-queues)?"}') == both, SCRAPES_SECONDS)
