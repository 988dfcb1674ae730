"""Tests the generated Envoy configuration. tests/containers/test_gateway.py tests it with a real Envoy."""

import json
import random
from contextlib import suppress
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

import pytest

from app.gateway import __main__ as program
from app.gateway.cors import normalize_origins
from app.gateway.fields import status_code_filter
from app.gateway.hosts import normalize_hosts

ISSUER = {"AUTH_ISSUER": "https://issuer.example.com/", "AUTH_AUDIENCE": "eco2"}
JWKS_URI = {"AUTH_JWKS_URI": "https://issuer.example.com/jwks.json"}
CHECK = "envoy.filters.http.jwt_authn"
KEYS = {"AUTH_JWKS": '{"keys": []}'}


@pytest.fixture
def generate_config(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Any:
    """Returns a function that generates the configuration for the given environment variables."""

    def write(**variables: str) -> Any:
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        program.main()
        return json.loads(capsys.readouterr().out)

    return write


def public_listener(configuration: Any) -> Any:
    [listener] = [
        listener for listener in configuration["static_resources"]["listeners"] if listener["name"] == "public"
    ]
    return listener["filter_chains"][0]["filters"][0]["typed_config"]


@pytest.mark.parametrize(
    "half",
    [
        ISSUER,
        JWKS_URI,
        {"AUTH_AUDIENCE": "eco2"},
        {"AUTH_ISSUER": "https://issuer.example.com/", **JWKS_URI},
        {**ISSUER, **JWKS_URI, **KEYS},
    ],
    ids=lambda half: "+".join(half),
)
def test_partial_auth_settings_are_rejected(generate_config: Any, half: dict[str, str]) -> None:
    with pytest.raises(SystemExit, match="AUTH_ISSUER, AUTH_AUDIENCE"):
        generate_config(**half)


@pytest.mark.parametrize("keys", [JWKS_URI, KEYS], ids=["at an address", "themselves"])
def test_only_public_read_routes_skip_authentication(generate_config: Any, keys: dict[str, str]) -> None:
    [host] = public_listener(generate_config(**ISSUER, **keys))["route_config"]["virtual_hosts"]
    free = [route["typed_per_filter_config"][CHECK].get("disabled", False) for route in host["routes"]]
    assert free == [True, False, False, False, True, True], "the wrong routes skip authentication"
    changes, about_users = (route["match"] for route in host["routes"][2:4])
    [method] = changes["headers"]
    assert (method["string_match"]["safe_regex"]["regex"], method["invert_match"]) == ("GET|HEAD|OPTIONS", True)
    assert about_users == {"path_separated_prefix": "/me"}


def test_user_header_is_kept_without_issuer(generate_config: Any) -> None:
    manager = public_listener(generate_config())
    assert "early_header_mutation_extensions" not in manager
    assert [http_filter["name"] for http_filter in manager["http_filters"]] == [
        "envoy.filters.http.buffer",
        "envoy.filters.http.router",
    ]


def test_host_header_is_rewritten_to_service_name(generate_config: Any) -> None:
    """A service mesh's sidecar routes by the Host header."""
    manager = public_listener(generate_config(**ISSUER, **KEYS, API_HOST="api.scan.svc", AUTHZ_HOST="authz.auth.svc"))
    [host] = manager["route_config"]["virtual_hosts"]
    assert {route["route"]["host_rewrite_literal"] for route in host["routes"][1:]} == {"api.scan.svc:8000"}
    [authz] = [
        http_filter["typed_config"]
        for http_filter in manager["http_filters"]
        if http_filter["name"].endswith("ext_authz")
    ]
    assert authz["grpc_service"]["envoy_grpc"]["authority"] == "authz.auth.svc:50052"


def test_issuer_and_collector_connections_allow_tls_1_3(generate_config: Any) -> None:
    configuration = generate_config(**ISSUER, **JWKS_URI, OTEL_EXPORTER_OTLP_ENDPOINT="https://collector.example.com")
    highest = {
        cluster["name"]: socket["typed_config"]["common_tls_context"]["tls_params"]["tls_maximum_protocol_version"]
        for cluster in configuration["static_resources"]["clusters"]
        if (socket := cluster.get("transport_socket"))
    }
    assert highest == {"jwks": "TLSv1_3", "traces": "TLSv1_3"}


@pytest.mark.parametrize("status", [431, 503])
def test_early_local_replies_have_cors_header(generate_config: Any, status: int) -> None:
    mappers = public_listener(generate_config(CORS_ORIGINS="https://app.example"))["local_reply_config"]["mappers"]
    first = next(mapper for mapper in mappers if mapper["filter"] == status_code_filter(HTTPStatus(status)))
    assert {"key": "access-control-allow-origin", "value": "*"} in [
        header["header"] for header in first["headers_to_add"]
    ]


def test_allowed_hosts_are_normalised() -> None:
    hosts = [" Scan.Example ", "scan.example", "", "*.example.com", "192.0.2.7", "[2001:DB8::1]"]
    assert normalize_hosts(hosts) == ("scan.example", "*.example.com", "192.0.2.7", "[2001:db8::1]")


@pytest.mark.parametrize("host", ["http://a.example", "a.example:8000", "*example.com", "a.*", "10.0.0.0/8", "é.kr"])
def test_invalid_allowed_host_is_rejected(generate_config: Any, host: str) -> None:
    with pytest.raises(SystemExit, match=r"ALLOWED_HOSTS: .* is not a hostname"):
        generate_config(ALLOWED_HOSTS=f"scan.example,{host}")


def test_cors_origins_are_normalised() -> None:
    origins = [" HTTPS://App.example:443/", "https://app.example", "", "http://[::1]:80", "capacitor://localhost"]
    assert normalize_origins(origins) == ("https://app.example", "http://[::1]", "capacitor://localhost")


@pytest.mark.parametrize(
    "origin",
    ["*", "null", "app.example", "https://*.example", "https://a/app", "https://u@a", "http://a:65536", "https://é.kr"],
)
def test_invalid_cors_origin_is_rejected(generate_config: Any, origin: str) -> None:
    with pytest.raises(SystemExit, match=r"CORS_ORIGINS: .* is not an origin"):
        generate_config(CORS_ORIGINS=f"https://app.example,{origin}")


def test_origin_normalisation_is_idempotent() -> None:
    rng = random.Random(1)
    pieces = ["a", "B", ".", ":", "80", "443", "0", "/", "*", "@", "[::1]", " ", "\n", "é", "?"]
    taken = 0
    for _ in range(2000):
        text = rng.choice(["http://", "https://", ""]) + "".join(rng.choices(pieces, k=rng.randint(1, 4)))
        with suppress(ValueError):
            for origin in normalize_origins([text]):
                url = urlsplit(origin)
                assert (origin, url.username) == (f"{url.scheme}://{url.netloc}".lower(), None)
                assert url.hostname == urlsplit(text.strip()).hostname
                assert normalize_origins([origin]) == (origin,)
                taken += 1
    assert taken > 100
