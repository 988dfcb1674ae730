"""Tests ``require-tokens``, which inspects the public port's filter chain, on our own gateway."""

import functools
import json
from collections.abc import Callable
from typing import Any

import pytest
import yaml

from policies.envoy import asks_for_tokens
from policies.resources import UNKNOWN, Resource
from tests.unit.policies.conftest import changed, messages, recorded

PUBLIC = {"apiServiceType": "LoadBalancer"}
WITH_TOKENS = PUBLIC | {
    "authIssuer": "https://id.example",
    "authAudience": "eco2",
    "authJwksUri": "https://id.example/k",
}
JWT = "envoy.filters.http.jwt_authn"
KEYS = {"provider_name": "keys"}

Json = dict[str, Any]


@functools.cache
def gateway() -> tuple[Resource, str]:
    """Returns the gateway's ConfigMap and the name of the configuration file in it."""
    [own] = (one for one in recorded("dev", **WITH_TOKENS).of("ConfigMap") if one.object_name == "gateway")
    [file] = own.get("data")
    return own, file


def against(data: Any) -> list[str]:
    own = gateway()[0]
    whole = recorded("dev", **WITH_TOKENS).resources
    return messages("require-tokens", *(changed(one, "data", data) if one is own else one for one in whole))


def bootstrap() -> Json:
    own, file = gateway()
    return dict(json.loads(own.get("data")[file]))


def listener(whole: Json) -> Json:
    return next(one for one in whole["static_resources"]["listeners"] if one["name"] == "public")


def manager(whole: Json) -> Any:
    return listener(whole)["filter_chains"][0]["filters"][0]["typed_config"]


def jwt(whole: Json) -> Any:
    return next(one for one in manager(whole)["http_filters"] if one["name"] == JWT)


def requiring(requirement: Json) -> Callable[[Json], None]:
    return lambda whole: jwt(whole)["typed_config"]["requirement_map"].update(token=requirement)


def without_routes_that_ask(whole: Json) -> None:
    for route in manager(whole)["route_config"]["virtual_hosts"][0]["routes"]:
        del route["typed_per_filter_config"]


def by_a_rule(whole: Json) -> None:
    without_routes_that_ask(whole)
    jwt(whole)["typed_config"]["rules"] = [{"match": {"prefix": "/"}, "requires": KEYS}]


BELIEVES: dict[str, Callable[[Json], object]] = {
    "the filter is gone, and routes still name it": lambda whole: manager(whole)["http_filters"].remove(jwt(whole)),
    "the filter is switched off": lambda whole: jwt(whole).update(disabled=True),
    "another filter has its name": lambda whole: jwt(whole)["typed_config"].update({"@type": "example/Buffer"}),
    "no route asks for a token": without_routes_that_ask,
    "a missing token will do": requiring({"requires_any": {"requirements": [KEYS, {"allow_missing": {}}]}}),
    "a bad token will do": requiring({"allow_missing_or_failed": {}}),
    "it checks on another port": lambda whole: listener(whole)["address"]["socket_address"].update(port_value=1),
    "a second chain does not check": lambda whole: listener(whole)["filter_chains"].append({"filters": []}),
    "the default chain does not check": lambda whole: listener(whole).update(default_filter_chain={"filters": []}),
}
ASKS: dict[str, Callable[[Json], object]] = {
    "as it is": lambda whole: None,
    "by a rule of the filter": by_a_rule,
    "for one of two tokens": requiring({"requires_all": {"requirements": [KEYS, {"allow_missing": {}}]}}),
}


@pytest.mark.parametrize("name", BELIEVES)
def test_a_gateway_that_only_names_the_filter_is_stopped(name: str) -> None:
    whole = bootstrap()
    BELIEVES[name](whole)
    assert JWT in json.dumps(whole)
    [message] = against({"envoy.json": json.dumps(whole)})
    assert "Deployment scan/gateway does not check tokens" in message


@pytest.mark.parametrize("write", [json.dumps, yaml.safe_dump])
@pytest.mark.parametrize("name", ASKS)
def test_a_gateway_that_asks_for_a_token_passes(name: str, write: Callable[[Json], str]) -> None:
    whole = bootstrap()
    ASKS[name](whole)
    assert not against({"envoy": write(whole)})


def test_a_configuration_that_is_not_known_yet_passes() -> None:
    assert not against(UNKNOWN)


@pytest.mark.parametrize("text", ["", JWT, "{", "\0", "[1]", "day: 2020-13-01", "static_resources: {listeners: [1]}"])
def test_a_file_that_is_no_configuration_of_envoy_asks_for_nothing(text: str) -> None:
    assert not asks_for_tokens(text, 8080)
