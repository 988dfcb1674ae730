"""Tests each gateway pod of a stack that has a token issuer, with authz and the whole application behind it."""

import json
import ssl
import statistics
import time
import uuid
from collections.abc import Iterator

import httpx
import jwt
import pytest

from lab.clients.health import BROKER_PROGRAM
from lab.clients.processes import kill_in
from lab.clients.rewards import RewardRows
from lab.clients.shell import Shell
from tests.cluster.clients import Stack
from tests.cluster.outages import Lab
from tests.common.clients import Scans, wait_for
from tests.common.issuer import AUDIENCE, Issuer, Key
from tests.common.rewards import CAN

pytestmark = [pytest.mark.prod, pytest.mark.long]

ISSUER = "issuer"
"""The name of the namespace, the pod and the Service."""
PORT = 8000
KEYS = f"http://{ISSUER}.{ISSUER}.svc:{PORT}/jwks.json"
GATEWAY_PORT = 8080
TRIES = 15
REFUSED_SECONDS = 0.1
BLOCKED_SECONDS = 1.0
UNUSED_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
"""Without a context, httpx loads all public CAs for each request, which would count as gateway latency."""


@pytest.fixture(scope="module")
def issuer(shell: Shell) -> Iterator[Issuer]:
    """Provides an issuer whose keys are served inside the cluster, where pods can reach them."""
    image = shell.get("deployments", "scan-api", namespace="scan")["spec"]["template"]["spec"]["containers"][0]["image"]
    shell.kubectl("create", "namespace", ISSUER)
    try:
        serve = ("python", "-m", "http.server", str(PORT), "--directory", "/tmp")
        shell.kubectl(
            *("run", ISSUER, f"--namespace={ISSUER}", f"--image={image}", "--image-pull-policy=IfNotPresent"),
            *(f"--port={PORT}", "--expose", "--command", "--", *serve),
        )
        shell.kubectl("wait", f"--namespace={ISSUER}", "--for=condition=Ready", f"pod/{ISSUER}", "--timeout=120s")
        with Issuer("127.0.0.1") as signing:
            publish(shell, signing)
            yield signing
    finally:
        shell.kubectl("delete", "namespace", ISSUER)


def publish(shell: Shell, issuer: Issuer) -> None:
    write = ("sh", "-c", "cat >/tmp/new && mv /tmp/new /tmp/jwks.json")
    shell.kubectl("exec", f"--namespace={ISSUER}", "--stdin", ISSUER, "--", *write, stdin=issuer.jwks)


@pytest.fixture(scope="module", autouse=True)
def auth_enabled(stack: Stack, issuer: Issuer, lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Configures the stack with this issuer for the tests in this module."""
    settings = {"authIssuer": issuer.url, "authAudience": AUDIENCE, "authJwksUri": KEYS}
    try:
        stack.with_settings(tmp_path_factory.mktemp("gateway") / "Pulumi.yaml", **settings).update()
        lab.wait_until_healthy()
        yield
    finally:
        stack.update()
        lab.wait_until_healthy()


@pytest.fixture
def gateways(shell: Shell) -> list[str]:
    """Returns the address of each gateway pod."""
    pods = shell.ready_pods("scan", "gateway")
    assert len(pods) > 1
    return [f"http://{pod['status']['podIP']}:{GATEWAY_PORT}" for pod in pods]


def post(gateway: str, token: str | None, **headers: str) -> httpx.Response:
    """Posts a scan over a new connection, so that the gateway's threads take turns calling authz."""
    authorization = {} if token is None else {"Authorization": f"Bearer {token}"}
    return httpx.post(
        f"{gateway}/classify/async",
        json={"image_url": CAN},
        headers=authorization | headers,
        timeout=30,
        verify=UNUSED_TLS,
    )


def accepted_count(shell: Shell) -> float:
    """Sums the accepted scans of all API pods. It reads the metrics inside each pod, as network policies require."""
    read = "import urllib.request as r; print(r.urlopen('http://localhost:8000/metrics').read().decode())"
    names = [pod["metadata"]["name"] for pod in shell.ready_pods("scan", "scan-api")]
    pages = [shell.kubectl("exec", "--namespace=scan", name, "--", "python", "-c", read) for name in names]
    lines = [line for page in pages for line in page.splitlines() if line.startswith("scans_accepted_total ")]
    assert len(lines) == len(names) > 0
    return sum(float(line.split()[1]) for line in lines)


def test_gateway_rejects_bad_tokens_without_queueing(gateways: list[str], issuer: Issuer, shell: Shell) -> None:
    claims = jwt.decode(issuer.token(), options={"verify_signature": False})
    bad = {
        "none": None,
        "expired": issuer.token(exp=time.time() - 3600),
        "of another issuer": issuer.token(iss="https://other.example.com/"),
        "for another audience": issuer.token(aud="other"),
        "signed by another key": issuer.token(key=Key()),
        "not signed": jwt.encode(claims, None, algorithm="none"),
    }
    before = accepted_count(shell)
    for kind, token in bad.items():
        seconds = []
        for gateway in gateways * TRIES:
            start = time.monotonic()
            response = post(gateway, token, **{"X-User-ID": "minji"})
            seconds.append(time.monotonic() - start)
            assert response.status_code in (401, 403), f"{kind}: {response.text}"
            assert response.headers["content-type"] == "application/problem+json"
        assert statistics.median(seconds) < REFUSED_SECONDS, kind
    assert accepted_count(shell) == before


def test_scan_and_reward_belong_to_token_subject(issuer: Issuer, scans: Scans, rows: RewardRows) -> None:
    headers = {"Authorization": f"Bearer {issuer.token(rows.user_id_at(1))}", "X-User-ID": "somebody-else"}
    response = scans.http.post("/classify/async", json={"image_url": CAN}, headers=headers)
    assert response.status_code == 202, response.text
    assert scans.finish(response.json()["task_id"])["status"] == "completed"
    wait_for("the rows of the reward", rows.are_complete, 30)


def block(shell: Shell, name: str) -> None:
    until = str(int(time.time()) + 3600)
    command = ("python", "-m", "app.authz", "block", name, "--until", until)
    shell.kubectl("exec", "--namespace=auth", "deploy/authz", "--", *command)


def assert_blocked_soon(shell: Shell, gateways: list[str], issuer: Issuer) -> None:
    name = uuid.uuid4().hex
    token = issuer.token(name, jti=name)
    assert {post(gateway, token).status_code for gateway in gateways} == {202}
    block(shell, name)

    def is_refused() -> bool:
        return {post(gateway, token).status_code for gateway in gateways * 4} == {401}

    wait_for("every pod to refuse it", is_refused, BLOCKED_SECONDS, every_seconds=0.02)


def test_token_blocking_reaches_all_pods_after_broker_restart(
    shell: Shell, gateways: list[str], issuer: Issuer, lab: Lab
) -> None:
    assert_blocked_soon(shell, gateways, issuer)
    kill_in(shell.list_pods("rabbitmq", "rabbitmq"), BROKER_PROGRAM)
    lab.wait_until_healthy()
    assert_blocked_soon(shell, gateways, issuer)


def test_key_rotation_rejects_no_valid_token(shell: Shell, gateways: list[str], issuer: Issuer) -> None:
    issuer.published = [Key()]
    publish(shell, issuer)
    # One user would reach the limit of open scans.
    assert {post(gateway, issuer.token(uuid.uuid4().hex)).status_code for gateway in gateways * 4} == {202}


def test_gateway_denies_requests_when_authz_is_down(shell: Shell, gateways: list[str], issuer: Issuer) -> None:
    replicas = len(shell.list_pods("auth", "authz"))
    scale = ("scale", "--namespace=auth", "deployment/authz")
    try:
        shell.kubectl(*scale, "--replicas=0")
        wait_for("authz to be gone", lambda: not shell.list_all_pods("auth", "authz"))
        answers = [post(gateway, issuer.token()) for gateway in gateways]
        assert {response.status_code for response in answers} == {503}
        assert {json.loads(response.text)["type"] for response in answers} == {"urn:eco2:problem:unavailable"}
    finally:
        shell.kubectl(*scale, f"--replicas={replicas}")
        wait_for("authz to be back", lambda: len(shell.ready_pods("auth", "authz")) == replicas, 120)
