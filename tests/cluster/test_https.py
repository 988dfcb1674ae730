"""The gateway of a running stack serves HTTPS from a Secret, and picks up a renewed certificate."""

import socket
import ssl
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from lab.clients.shell import Shell
from lab.kubernetes.nodes import NODE_RANGE
from tests.certificates import Authority, Certificate
from tests.cluster.clients import Stack
from tests.cluster.outages import Lab
from tests.cluster.reachability import Pod, running_pods
from tests.common.clients import Scans, wait_for

pytestmark = pytest.mark.long

NAME = "scan-api.scan.svc"
SECRET = "gateway-tls"
RENEWAL_SECONDS = 180
"""kubelet updates a mounted Secret at the pod's next sync, about once a minute."""


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority.create(tmp_path / "ca")


@pytest.fixture
def outsider(shell: Shell) -> Pod:
    """A client outside the stack. This machine cannot be one, because the lab's NetworkPolicies never refuse it."""
    [pod] = running_pods(shell.get("pods", namespace="model")["items"])
    return pod


@pytest.fixture
def https_stack(
    stack: Stack, shell: Shell, lab: Lab, authority: Authority, outsider: Pod, tmp_path: Path
) -> Iterator[Stack]:
    try:
        store_certificate(shell, authority.issue(NAME))
        clients = f"{NODE_RANGE},{outsider.address}/32"
        configured = stack.with_settings(tmp_path / "Pulumi.yaml", gatewayTlsSecret=SECRET, clientCidrs=clients)
        configured.update()
        yield configured
    finally:
        stack.update()
        shell.kubectl("delete", "secret", SECRET, "--namespace=scan", "--ignore-not-found")
        lab.wait_until_healthy()


def store_certificate(shell: Shell, issued: Certificate) -> None:
    files = (f"--cert={issued.certificate}", f"--key={issued.key}")
    secret = shell.kubectl("create", "secret", "tls", SECRET, *files, "--dry-run=client", "--output=json")
    shell.kubectl("apply", "--server-side", "--namespace=scan", "--filename=-", stdin=secret)


def served_certificate(address: str, trust: ssl.SSLContext) -> bytes | None:
    """Returns the certificate of a new connection. It must be valid for the hostname."""
    with socket.create_connection((address, 443), 10) as plain, trust.wrap_socket(plain, server_hostname=NAME) as tls:
        return tls.getpeercert(binary_form=True)


def connects(address: str, port: int) -> bool:
    try:
        socket.create_connection((address, port), 3).close()
    except OSError:
        return False
    return True


def container_ids(shell: Shell) -> set[str]:
    pods = shell.list_pods("scan", "gateway")
    return {status["containerID"] for pod in pods for status in pod["status"]["containerStatuses"]}


def test_gateway_serves_only_https_and_reloads_certificate(
    https_stack: Stack, shell: Shell, scans: Scans, authority: Authority, outsider: Pod, photos: list[Path]
) -> None:
    address = scans.http.base_url.host
    assert https_stack.outputs["api_url"] == f"https://{address}", "the Service's address changed"
    trust = ssl.create_default_context(cafile=authority.certificate)
    wait_for("the nodes to know the Service's port", lambda: connects(address, 443))

    def name_the_server(request: httpx.Request) -> None:
        request.extensions["sni_hostname"] = NAME

    def assert_a_scan_completes() -> None:
        hooks = {"request": [name_the_server]}
        with httpx.Client(base_url=f"https://{address}", verify=trust, event_hooks=hooks, timeout=30) as http:
            by_https = Scans(http)
            assert by_https.finish(by_https.submit(photos[0]))["status"] == "completed"

    assert_a_scan_completes()
    gateway, api = (shell.ready_pods("scan", pods)[0]["status"]["podIP"] for pods in ("gateway", "scan-api"))
    assert outsider.reaches([(address, 443), (gateway, 8443)]) == [True, True]
    assert outsider.reaches([(address, 80), (gateway, 8080), (api, 8000)]) == [False, False, False]

    before = container_ids(shell)
    first = served_certificate(address, trust)
    renewed = authority.issue(NAME)
    expected = ssl.PEM_cert_to_DER_cert(renewed.certificate.read_text())
    assert expected != first
    store_certificate(shell, renewed)
    wait_for(
        "the new certificate", lambda: served_certificate(address, trust) == expected, RENEWAL_SECONDS, every_seconds=2
    )
    assert_a_scan_completes()
    assert container_ids(shell) == before
