"""Tests the generated Envoy configuration. tests/containers/test_gateway.py tests it with a real Envoy."""

import json
import random
from contextlib import suppress
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

import pytest

from app.gateway import __main__ as program
from app.gateway.fields import answered
from app.gateway.public import checked_origins

ISSUER = {"AUTH_ISSUER": "https://issuer.example.com/", "AUTH_AUDIENCE": "eco2"}
KEYS_AT = {"AUTH_JWKS_URI": "https://issuer.example.com/jwks.json"}
CHECK = "envoy.filters.http.jwt_authn"
KEYS = {"AUTH_JWKS": '{"keys": []}'}


@pytest.fixture
def written(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Any:
    """Returns a function that generates the configuration for the given environment variables."""

    def write(**variables: str) -> Any:
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        program.main()
        return json.loads(capsys.readouterr().out)

    return write


def public(configuration: Any) -> Any:
    [listener] = [one for one in configuration["static_resources"]["listeners"] if one["name"] == "public"]
    return listener["filter_chains"][0]["filters"][0]["typed_config"]


@pytest.mark.parametrize(
    "half",
    [
        ISSUER,
        KEYS_AT,
        {"AUTH_AUDIENCE": "eco2"},
        {"AUTH_ISSUER": "https://issuer.example.com/", **KEYS_AT},
        {**ISSUER, **KEYS_AT, **KEYS},
    ],
    ids=lambda half: "+".join(half),
)
def test_half_of_the_settings_for_tokens_is_an_error(written: Any, half: dict[str, str]) -> None:
    with pytest.raises(SystemExit, match="AUTH_ISSUER, AUTH_AUDIENCE"):
        written(**half)


@pytest.mark.parametrize("keys", [KEYS_AT, KEYS], ids=["at an address", "themselves"])
def test_only_what_reads_needs_no_token(written: Any, keys: dict[str, str]) -> None:
    [host] = public(written(**ISSUER, **keys))["route_config"]["virtual_hosts"]
    free = [route["typed_per_filter_config"][CHECK].get("disabled", False) for route in host["routes"]]
    assert free == [False, False, False, True, True], "an earlier route would let others in"
    changes, about_users = (route["match"] for route in host["routes"][1:3])
    [method] = changes["headers"]
    assert (method["string_match"]["safe_regex"]["regex"], method["invert_match"]) == ("GET|HEAD|OPTIONS", True)
    assert about_users == {"path_separated_prefix": "/me"}


def test_without_an_issuer_the_users_header_is_left_alone(written: Any) -> None:
    manager = public(written())
    assert "early_header_mutation_extensions" not in manager
    assert [one["name"] for one in manager["http_filters"]] == [
        "envoy.filters.http.buffer",
        "envoy.filters.http.router",
    ]


def test_services_are_called_by_their_own_names(written: Any) -> None:
    """A service mesh's sidecar routes by the Host header."""
    manager = public(written(**ISSUER, **KEYS, API_HOST="api.scan.svc", AUTHZ_HOST="authz.auth.svc"))
    [host] = manager["route_config"]["virtual_hosts"]
    assert {route["route"]["host_rewrite_literal"] for route in host["routes"]} == {"api.scan.svc:8000"}
    [authz] = [one["typed_config"] for one in manager["http_filters"] if one["name"].endswith("ext_authz")]
    assert authz["grpc_service"]["envoy_grpc"]["authority"] == "authz.auth.svc:50052"


def test_the_issuer_and_the_collector_may_speak_tls_1_3_alone(written: Any) -> None:
    configuration = written(**ISSUER, **KEYS_AT, OTEL_EXPORTER_OTLP_ENDPOINT="https://collector.example.com")
    highest = {
        one["name"]: socket["typed_config"]["common_tls_context"]["tls_params"]["tls_maximum_protocol_version"]
        for one in configuration["static_resources"]["clusters"]
        if (socket := one.get("transport_socket"))
    }
    assert highest == {"jwks": "TLSv1_3", "traces": "TLSv1_3"}


@pytest.mark.parametrize("status", [431, 503])
def test_a_page_can_read_what_envoy_answers_before_it_knows_the_origin(written: Any, status: int) -> None:
    mappers = public(written(CORS_ORIGINS="https://app.example"))["local_reply_config"]["mappers"]
    first = next(mapper for mapper in mappers if mapper["filter"] == answered(HTTPStatus(status)))
    assert {"key": "access-control-allow-origin", "value": "*"} in [one["header"] for one in first["headers_to_add"]]


def test_origins_are_written_as_browsers_send_them() -> None:
    given = [" HTTPS://App.example:443/", "https://app.example", "", "http://[::1]:80", "capacitor://localhost"]
    assert checked_origins(given) == ("https://app.example", "http://[::1]", "capacitor://localhost")


@pytest.mark.parametrize(
    "origin",
    ["*", "null", "app.example", "https://*.example", "https://a/app", "https://u@a", "http://a:65536", "https://é.kr"],
)
def test_what_is_no_origin_is_an_error(written: Any, origin: str) -> None:
    with pytest.raises(SystemExit, match=r"CORS_ORIGINS: .* is not an origin"):
        written(CORS_ORIGINS=f"https://app.example,{origin}")


def test_any_text_is_refused_or_becomes_an_origin_that_stays_as_it_is() -> None:
    chance = random.Random(1)
    pieces = ["a", "B", ".", ":", "80", "443", "0", "/", "*", "@", "[::1]", " ", "\n", "é", "?"]
    taken = 0
    for _ in range(2000):
        text = chance.choice(["http://", "https://", ""]) + "".join(chance.choices(pieces, k=chance.randint(1, 4)))
        with suppress(ValueError):
            for origin in checked_origins([text]):
                url = urlsplit(origin)
                assert (origin, url.username) == (f"{url.scheme}://{url.netloc}".lower(), None)
                assert url.hostname == urlsplit(text.strip()).hostname
                assert checked_origins([origin]) == (origin,)
                taken += 1
    assert taken > 100
