"""The gateway in internet-facing setups: identity providers, TLS, CORS and terminated pods."""

import json
import re
import shutil
import socket
import ssl
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx
import pytest
from playwright.sync_api import Browser

from app.gateway.bootstrap import build_envoy_bootstrap
from app.gateway.fields import Address
from app.gateway.public import HTTP_PORT, HTTPS_PORT, Gateway, Tokens
from app.gateway.tls import Certificate
from tests.certificates import Authority
from tests.common.clients import ROOT, Json, ModelControl, wait_for
from tests.common.issuer import AUDIENCE, Issuer, Key
from tests.common.rewards import CAN
from tests.common.servers import LocalServer
from tests.containers.support.application import API, AUTHZ, Application

pytestmark = pytest.mark.long

SECOND = "gateway-2"
FOLDER = "/gateway"
"""The mount point of ``application.second_gateway`` in the container."""
THIS_MACHINE = "host.containers.internal"

Serve = Callable[[Json], AbstractContextManager[httpx.Client]]


def configuration(**fields: Any) -> Json:
    services = {"api": Address(host=API, port=8000), "authz": Address(host=AUTHZ, port=50052)}
    return build_envoy_bootstrap(Gateway(**services, heap_bytes=2**29, **fields))


@pytest.fixture(scope="module")
def serve(application: Application) -> Iterator[Serve]:
    """Runs the second gateway with a configuration."""

    @contextmanager
    def serving(config: Json) -> Iterator[httpx.Client]:
        (application.second_gateway / "envoy.json").write_text(json.dumps(config))
        with application.running(SECOND), httpx.Client(base_url=application.url(SECOND, HTTP_PORT), timeout=30) as http:
            yield http

    with application.running(AUTHZ, DRAIN_SECONDS="0.1"):
        yield serving


@pytest.fixture
def issuer(application: Application) -> Iterator[Issuer]:
    with Issuer(application.host) as issuing:
        yield issuing


def get_me(gateway: httpx.Client, token: str) -> httpx.Response:
    return gateway.get("/me", headers={"Authorization": f"Bearer {token}"})


# Identity providers.

ACCESS_TOKENS: dict[str, Json] = {
    "Auth0": {
        "iss": "https://TENANT.auth0.com/",
        "sub": "auth0|6553da60",
        "aud": ["API_IDENTIFIER", "https://TENANT.auth0.com/userinfo"],
        "azp": "front-end",
        "jti": None,
    },
    "Microsoft Entra ID": {
        "iss": "https://login.microsoftonline.com/TENANT_ID/v2.0",
        "sub": "k3Jd-9sLx_2mQ7vB1nR5tY8wZ0aC4eF6gH2iK9oP3uS",
        "aud": "API_CLIENT_ID",
        "azp": "front-end",
        "ver": "2.0",
        "jti": None,
        "uti": "Qm3x_7Lk-EWc9d2RtY1sAA",
    },
    "Amazon Cognito": {
        "iss": "https://cognito-idp.REGION.amazonaws.com/POOL_ID",
        "sub": str(uuid.uuid4()),
        "aud": None,
        "client_id": "APP_CLIENT_ID",
        "token_use": "access",
    },
    "Keycloak": {
        "iss": "https://HOST/realms/REALM",
        "sub": str(uuid.uuid4()),
        "aud": ["eco2", "account"],
        "azp": "front-end",
        "typ": "Bearer",
    },
}
"""The claims that each provider documents, with the placeholders that our docs use for the user's own values."""


def settings_in_manual(provider: str) -> list[str]:
    """Reads a provider's issuer, JWKS URL, audience and audience claim from the docs."""
    page = (ROOT / "docs" / "how-to" / "authentication.md").read_text()
    [row] = re.findall(rf"(?m)^ *\| {provider} \| (`.*)$", page)
    return re.findall(r"`([^`]+)`", row)


@pytest.mark.parametrize("provider", ACCESS_TOKENS)
def test_documented_provider_settings_accept_tokens(serve: Serve, issuer: Issuer, provider: str) -> None:
    name, _, audience, claim = settings_in_manual(provider)
    claims = ACCESS_TOKENS[provider]
    # Entra ID's keys specify no algorithm, and Keycloak also publishes an encryption key.
    issuer.published = [Key(use="enc", alg="RSA-OAEP"), Key(use="sig", alg=None if "Entra" in provider else "RS256")]
    tokens = Tokens(issuer=name, audience=audience, audience_claim=claim, jwks_uri=issuer.url)
    with serve(configuration(tokens=tokens)) as gateway:
        assert get_me(gateway, issuer.token(**claims)).status_code == 200
        assert get_me(gateway, issuer.token(**claims | {"exp": 1})).status_code == 401
        other_claim = {"aud": "client_id", "client_id": "aud"}[claim]
        for wrong in ({claim: "another"}, {claim: None, other_claim: audience}):
            assert get_me(gateway, issuer.token(**claims | wrong)).json()["type"] == "urn:eco2:problem:forbidden"
        assert gateway.get("/").status_code == 200, "the page is not served without a token"


def test_gateway_returns_503_until_jwks_fetch_over_tls_1_3_succeeds(
    serve: Serve, application: Application, tmp_path: Path
) -> None:
    def show(authority: Authority) -> None:
        issued = authority.issue(THIS_MACHINE)
        context.load_cert_chain(issued.certificate, issued.key)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    show(Authority.create(tmp_path / "unknown"))
    issuer = Issuer(application.host)
    issuer.server.socket = context.wrap_socket(issuer.server.socket, server_side=True)
    tokens = Tokens(issuer=issuer.url, audience=AUDIENCE, jwks_uri=f"https://{THIS_MACHINE}:{issuer.port}/keys")
    shutil.copy(application.authority.certificate, application.second_gateway / "ca.crt")
    config = json.dumps(configuration(tokens=tokens)).replace("/etc/ssl/certs/ca-certificates.crt", f"{FOLDER}/ca.crt")

    with issuer, serve(json.loads(config)) as gateway:
        response = get_me(gateway, issuer.token())
        assert (response.status_code, response.json()["type"]) == (503, "urn:eco2:problem:keys-unavailable")
        assert int(response.headers["retry-after"]) > 0
        assert gateway.get("/me").status_code == 401, "rejecting a missing token must not require the keys"
        show(application.authority)
        wait_for("the keys", lambda: get_me(gateway, issuer.token()).status_code == 200)
    assert re.search("cannot fetch the issuer's keys .*CERTIFICATE_VERIFY_FAILED", application.logs(SECOND))


# HTTPS.


def write_secret_volume(folder: Path, authority: Authority, name: str) -> None:
    """Writes a Secret as kubelet does: the files are symlinks through ``..data``, which is replaced atomically."""
    issued = authority.issue(name, "localhost")
    version = folder / f"..{name}"
    version.mkdir(parents=True)
    for file, source in {"tls.crt": issued.certificate, "tls.key": issued.key}.items():
        shutil.copyfile(source, version / file)
        if not (folder / file).is_symlink():
            (folder / file).symlink_to(f"..data/{file}")
    (folder / "..data_tmp").symlink_to(version.name)
    (folder / "..data_tmp").rename(folder / "..data")


def test_gateway_serves_https_and_reloads_certificate(serve: Serve, application: Application) -> None:
    port = application.port(SECOND, HTTPS_PORT)
    authority = application.authority

    def handshake(version: ssl.TLSVersion, protocol: str) -> tuple[str | None, str | None, str]:
        context = ssl.create_default_context(cafile=authority.certificate)
        context.maximum_version = version
        context.set_alpn_protocols([protocol])
        with context.wrap_socket(socket.create_connection(("127.0.0.1", port), 30), server_hostname="localhost") as tls:
            shown: Any = tls.getpeercert()
            return tls.version(), tls.selected_alpn_protocol(), shown["subjectAltName"][0][1]

    certificate = Certificate(folder=f"{FOLDER}/tls", discovery_file=f"{FOLDER}/certificate.json")
    (application.second_gateway / "certificate.json").write_text(json.dumps(certificate.build_discovery_document()))
    write_secret_volume(application.second_gateway / "tls", authority, "first")
    trusting = ssl.create_default_context(cafile=authority.certificate)
    with (
        serve(configuration(certificate=certificate)),
        httpx.Client(base_url=f"https://localhost:{port}", verify=trusting, timeout=30) as client,
    ):
        assert handshake(ssl.TLSVersion.TLSv1_2, "http/1.1") == ("TLSv1.2", "http/1.1", "first")
        assert handshake(ssl.TLSVersion.TLSv1_3, "h2") == ("TLSv1.3", "h2", "first")
        accepted = client.post("/classify/async", json={"image_url": CAN}, headers={"X-User-ID": "minji"})
        assert accepted.status_code == 202

        write_secret_volume(application.second_gateway / "tls", authority, "second")
        wait_for("the new certificate", lambda: handshake(ssl.TLSVersion.TLSv1_3, "h2")[2] == "second")
        status = client.get(accepted.headers["location"])
        assert status.status_code == 200
        assert status.extensions["network_stream"] is accepted.extensions["network_stream"], (
            "the certificate reload closed the connection"
        )


# Terminated pods.


@contextmanager
def unresponsive_port(host: str) -> Iterator[int]:
    """Opens a port whose accept queue is full, so the kernel drops the packets of new connections."""
    with socket.create_server((host, 0), backlog=0) as server, socket.create_connection(server.getsockname()):
        yield server.getsockname()[1]


def test_unresponsive_api_endpoint_fails_no_request(serve: Serve, application: Application) -> None:
    config = configuration()
    [api] = [cluster for cluster in config["static_resources"]["clusters"] if cluster["name"] == "api"]
    with unresponsive_port(application.host) as port:
        silent = {"socket_address": {"address": application.host, "port_value": port}}
        api["load_assignment"]["endpoints"][0]["lb_endpoints"].append({"endpoint": {"address": silent}})
        with serve(config) as gateway:

            def burst() -> set[int]:
                """Opens the connections first, so that all requests are in flight at once even on a busy machine."""
                clients = [HTTPConnection(gateway.base_url.host, gateway.base_url.port, timeout=30) for _ in range(60)]
                with ExitStack() as opened:
                    for client in clients:
                        opened.enter_context(closing(client)).connect()
                    for client in clients:
                        client.request("GET", "/")
                    return {client.getresponse().status for client in clients}

            def timeouts() -> float:
                return application.metric(SECOND, "envoy_cluster_upstream_cx_connect_timeout", '"api"')

            assert burst() == {200}
            time.sleep(1)  # let the last connection attempts time out
            before = timeouts()
            assert before > 3, "the burst did not exceed Envoy's default limit of concurrent retries"
            assert burst() == {200}
            assert timeouts() == before, "the unresponsive endpoint was not ejected"


# Cross-origin requests.

FETCH = """([url, options]) => fetch(url, options).then(
  async answer => ({status: answer.status, headers: Object.fromEntries(answer.headers), body: await answer.json()}),
  () => "blocked")"""
LISTEN = """url => new Promise(resolve => {
  const source = new EventSource(url);
  const end = result => { source.close(); resolve(result); };
  source.addEventListener("progress", event => JSON.parse(event.data).status === "completed" && end("completed"));
  source.onerror = () => end("blocked");
})"""


class FrontEnd(LocalServer):
    """Serves an empty page on its own port."""

    def __init__(self, folder: Path) -> None:
        (folder / "index.html").write_text("<!doctype html><title>Front end</title>")
        self.server = ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(folder)))


def test_cors_allows_only_listed_origins(
    serve: Serve, issuer: Issuer, browser: Browser, model: ModelControl, tmp_path: Path
) -> None:
    front_end = FrontEnd(tmp_path)
    listed, other = (f"http://{host}:{front_end.server.server_port}" for host in ("localhost", "127.0.0.1"))
    tokens = Tokens(issuer=issuer.url, audience=AUDIENCE, jwks_uri=issuer.url)
    signed_in = {"Authorization": f"Bearer {issuer.token()}"}
    with front_end, serve(configuration(tokens=tokens, cors_origins=[listed])) as gateway, browser.new_page() as tab:

        def fetch(path: str, headers: dict[str, str], **options: str) -> Any:
            return tab.evaluate(FETCH, [str(gateway.base_url.join(path)), {"headers": headers, **options}])

        def post() -> Any:
            headers = {"Content-Type": "application/json", "Idempotency-Key": uuid.uuid4().hex, "X-User-ID": "minji"}
            return fetch("/classify/async", signed_in | headers, method="POST", body=json.dumps({"image_url": CAN}))

        tab.goto(listed)
        status = post()["headers"]["location"]
        events = str(gateway.base_url.join(status.replace("/status", "/events")))
        assert tab.evaluate(LISTEN, events) == "completed"
        assert fetch(status, {"Last-Event-ID": "1"})["body"]["status"] == "completed"
        assert fetch("/me", signed_in)["status"] == 200

        assert fetch(f"/task/{uuid.uuid4()}/status", {})["status"] == 404
        assert fetch("/me", {}, method="DELETE")["status"] == 401
        assert fetch("/me", {"Authorization": f"Bearer {'x' * 33_000}"})["status"] == 431
        issuer.published = []
        time.sleep(1)  # keys fetched because of a bad token are cached for this long
        without_keys = fetch("/me", {"Authorization": f"Bearer {issuer.token(key=Key())}"})
        assert (without_keys["status"], without_keys["headers"]["retry-after"]) == (503, "2")

        tab.goto(other)
        assert {post(), fetch("/me", signed_in), fetch(status, {}), tab.evaluate(LISTEN, events)} == {"blocked"}
        assert gateway.get(status).headers["vary"] == "Origin"
