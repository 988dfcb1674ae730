"""Without a token issuer, the gateway serves only loopback hosts. It never serves the API's internal paths."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

import httpx
import pytest

from app.gateway.bootstrap import build_envoy_bootstrap
from app.gateway.fields import Address
from app.gateway.hosts import Hosts
from app.gateway.public import HTTP_PORT, Gateway
from tests.common.clients import Scans
from tests.common.raw_http import raw_connection
from tests.containers.support.application import API, AUTHZ, Application
from tests.containers.support.gateway import configuration

SECOND = "gateway-2"
FOREIGN = "rebound.example:8000"
SPELLINGS_OF_METRICS = [
    "/metrics",
    "/metrics/",
    "/metrics?x=/me",
    "//metrics",
    "/%6detrics",
    "/metrics%0A",
    "/./metrics",
    "/web/../metrics",
    "/web/%2e%2e/metrics",
    "/web/..%2fmetrics",
    "http://localhost/metrics",
]


@contextmanager
def second_gateway(application: Application, config: str) -> Iterator[httpx.Client]:
    (application.second_gateway / "envoy.json").write_text(config)
    with application.running(SECOND), httpx.Client(base_url=application.url(SECOND, HTTP_PORT), timeout=30) as http:
        yield http


def served(http: httpx.Client, *hosts: str) -> list[str]:
    statuses = {host: http.get("/features", headers={"Host": host}).status_code for host in hosts}
    assert set(statuses.values()) <= {200, 421}, statuses
    return [host for host, status in statuses.items() if status == 200]


@pytest.mark.parametrize(("method", "path"), [("GET", "/"), ("GET", "/me/webhook-secret"), ("DELETE", "/me")])
def test_foreign_host_is_refused_with_the_name_of_the_setting(scans: Scans, method: str, path: str) -> None:
    response = scans.http.request(method, path, headers={"Host": FOREIGN, "X-User-ID": "minji"})
    assert (response.status_code, response.headers["content-type"]) == (421, "application/problem+json")
    assert response.json()["type"] == "urn:eco2:problem:unknown-host"
    assert "rebound.example. Use localhost, or add the host to ALLOWED_HOSTS." in response.json()["detail"]


def test_only_loopback_hosts_are_served(scans: Scans) -> None:
    local = ["localhost", "LOCALHOST:8000", "eco2.localhost:80", "127.0.0.1:9", "127.1.2.3", "[::1]", "[::1]:8000"]
    similar = ["localhost.example", "notlocalhost", "127.0.0.1.example", "127.example", "0.0.0.0", "192.0.2.7", "[::2]"]
    assert served(scans.http, *local, *similar) == local


def test_health_check_without_a_host_header_is_served(scans: Scans) -> None:
    with raw_connection(scans.http.base_url) as opened:
        opened.send(b"GET /readyz HTTP/1.0\r\n\r\n")
        assert opened.answer().status == 200


def test_allowed_hosts_are_served(application: Application) -> None:
    named = ["scan.example", "Scan.Example:8443", "a.b.lan.example", "192.0.2.7:8000", "localhost"]
    others = [FOREIGN, "a.scan.example", "lan.example", "plan.example", "192.0.2.8"]
    with second_gateway(application, configuration(ALLOWED_HOSTS="scan.example, *.lan.example,192.0.2.7")) as http:
        assert served(http, *named, *others) == named


def test_gateway_for_other_clients_serves_addresses_but_no_foreign_names(application: Application) -> None:
    services = {"api": Address(host=API, port=8000), "authz": Address(host=AUTHZ, port=50052)}
    config = build_envoy_bootstrap(Gateway(**services, heap_bytes=2**29, hosts=Hosts(any_address=True)))
    addresses = ["192.0.2.7:8080", "[2001:db8::1]:8080", "127.0.0.1"]
    with second_gateway(application, json.dumps(config)) as http:
        assert served(http, *addresses, FOREIGN, "192.0.2.7.example") == addresses


def assert_metrics_are_hidden(http: httpx.Client) -> None:
    for target in SPELLINGS_OF_METRICS:
        with raw_connection(http.base_url) as opened:
            opened.send(f"GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            response = opened.answer()
        # The API's own 404 has another text, and would mean that the gateway has forwarded the request.
        assert (response.status, response.document["detail"][:25]) == (404, "The API has no such route"), target


def test_metrics_are_served_only_by_the_api_itself(scans: Scans, application: Application) -> None:
    assert_metrics_are_hidden(scans.http)
    assert "scans_accepted_total" in application.metrics(API)


def test_gateway_with_an_issuer_serves_any_host_but_no_metrics(application: Application) -> None:
    keys = json.dumps({"keys": [{"kty": "oct", "alg": "HS256", "k": "a" * 43}]})
    with second_gateway(application, configuration(AUTH_ISSUER="me", AUTH_AUDIENCE="eco2", AUTH_JWKS=keys)) as http:
        assert served(http, FOREIGN) == [FOREIGN]
        assert_metrics_are_hidden(http)
