"""Runs doctor's test of the NetworkPolicies against servers on this machine."""

import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field

import pytest

from eco2._cli.doctor import command
from eco2._cli.doctor.isolation import check_isolation
from eco2._cli.findings import Finding, Severity, warning_finding
from eco2._cli.preflight.network import ENFORCEMENT
from eco2._engine.kubectl import Object
from infra.services.flows import PODS
from tests.common.cli.deployed_cluster import DeployedCluster
from tests.common.servers import ScriptedApi

CLIENT, API = "celery-beat", "scan-api"
BROKER = "broker"
PRODUCTION = {"eco2:production": True}


@dataclass
class ProbedCluster(DeployedCluster):
    """Runs the probe on this machine. ``ports`` says where each pod's connection to scan-api ends, and the broker's."""

    ports: dict[str, int] = field(default_factory=dict)

    def __post_init__(self) -> None:
        super().__post_init__()
        self.deployment(CLIENT, {})
        for name in (CLIENT, API):
            pod = self.find("Pod", name)
            pod["metadata"]["labels"] |= dict(PODS[name].labels)
            pod["status"]["podIP"] = "127.0.0.1"

    @property
    def pods(self) -> list[Object]:
        return [obj for obj in self.objects if obj["kind"] == "Pod"]

    def run(self, *arguments: str) -> str:
        if "python" not in arguments or not self.may_exec:
            return super().run(*arguments)
        port = self.ports[CLIENT if arguments[2].startswith(CLIENT) else API]
        words = [sys.executable, *arguments[arguments.index("python") + 1 : -1], str(port)]
        broker = {"RABBITMQ_HOST": "127.0.0.1", "RABBITMQ_PORT": str(self.ports[BROKER])}
        return subprocess.run(words, env=broker, capture_output=True, text=True, check=True).stdout


@pytest.fixture(scope="module")
def ports() -> Iterator[dict[str, int]]:
    with ExitStack() as stack:
        api = stack.enter_context(ScriptedApi(lambda _: (200, {})))
        sidecar = stack.enter_context(ScriptedApi(lambda _: (503, {})))
        closed = stack.enter_context(socket.socket())
        closed.bind(("127.0.0.1", 0))
        yield {"open": api.server.server_port, "sidecar": sidecar.server.server_port, "closed": closed.getsockname()[1]}


def create_cluster(ports: dict[str, int], client: str, api: str = "open", broker: str = "open") -> ProbedCluster:
    return ProbedCluster(ports={CLIENT: ports[client], API: ports[api], BROKER: ports[broker]})


def assert_cannot_tell(cluster: ProbedCluster, reason: str) -> None:
    finding = check_isolation(cluster, cluster.pods)
    assert finding.state is Severity.WARNING
    assert "cannot tell" in finding.text
    assert reason in finding.text


@pytest.mark.parametrize(("client", "state"), [("closed", Severity.OK), ("open", Severity.FAILED)])
def test_forbidden_connection_must_fail(ports: dict[str, int], client: str, state: Severity) -> None:
    cluster = create_cluster(ports, client)
    assert check_isolation(cluster, cluster.pods).state is state


@pytest.mark.parametrize(
    ("ends", "reason"),
    [
        ({"client": "closed", "api": "closed"}, "does not answer at its own address"),
        ({"client": "closed", "broker": "closed"}, "ConnectionRefusedError"),
        ({"client": "sidecar"}, "status 503"),
    ],
    ids=["api is down", "client has no network", "sidecar answers"],
)
def test_failure_with_another_cause_is_no_evidence(ports: dict[str, int], ends: dict[str, str], reason: str) -> None:
    assert_cannot_tell(create_cluster(ports, **ends), reason)


def test_forbidden_exec_is_no_evidence() -> None:
    assert_cannot_tell(ProbedCluster(may_exec=False), "forbidden")


@pytest.mark.parametrize("name", [CLIENT, API])
def test_unready_pod_is_no_evidence(name: str) -> None:
    cluster = ProbedCluster()
    cluster.stop(name)
    assert_cannot_tell(cluster, f"No pod of {name} is ready")


def test_in_production_the_test_replaces_the_warning_about_the_plugin(
    ports: dict[str, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    def select(findings: list[Finding]) -> list[Severity]:
        return [finding.state for finding in findings if finding.subject == ENFORCEMENT]

    monkeypatch.setattr(command, "check_all", lambda stack, cluster: [warning_finding(ENFORCEMENT, "Unknown.")])
    cluster = create_cluster(ports, "open")
    assert select(cluster.findings(config=PRODUCTION)) == [Severity.FAILED]
    assert select(cluster.findings()) == [Severity.WARNING]
