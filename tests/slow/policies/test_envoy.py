"""Tests ``require-tokens``, which inspects the public port's filter chain, on our own gateway."""

import functools
import json
from collections.abc import Callable
from typing import Any

import pytest
import yaml

from policies.envoy import listener_requires_tokens
from policies.resources import UNKNOWN, Resource
from tests.common.infra import variants
from tests.common.policies.pack import changed, messages, recorded_stack

JWT = "envoy.filters.http.jwt_authn"
PUBLIC = variants.WITH_TOKENS | {"apiServiceType": "LoadBalancer", "apiAllowPlainHttp": "true"}
KEYS = {"provider_name": "keys"}

Json = dict[str, Any]


@functools.cache
def gateway() -> tuple[Resource, str]:
    """Returns the gateway's ConfigMap and the name of the configuration file in it."""
    [config_map] = (
        config_map
        for config_map in recorded_stack("prod", **PUBLIC).resources_of_kind("ConfigMap")
        if config_map.object_name == "gateway"
    )
    [file] = config_map.get("data")
    return config_map, file


def token_violations(data: Any) -> list[str]:
    config_map = gateway()[0]
    resources = recorded_stack("prod", **PUBLIC).resources
    return messages(
        "require-tokens",
        *(changed(resource, "data", data) if resource is config_map else resource for resource in resources),
    )


def bootstrap() -> Json:
    config_map, file = gateway()
    return dict(json.loads(config_map.get("data")[file]))


def listener(config: Json) -> Json:
    return next(listener for listener in config["static_resources"]["listeners"] if listener["name"] == "public")


def manager(config: Json) -> Any:
    return listener(config)["filter_chains"][0]["filters"][0]["typed_config"]


def jwt(config: Json) -> Any:
    return next(http_filter for http_filter in manager(config)["http_filters"] if http_filter["name"] == JWT)


def requiring(requirement: Json) -> Callable[[Json], None]:
    return lambda config: jwt(config)["typed_config"]["requirement_map"].update(token=requirement)


def remove_route_requirements(config: Json) -> None:
    for route in manager(config)["route_config"]["virtual_hosts"][0]["routes"]:
        del route["typed_per_filter_config"]


def require_by_rule(config: Json) -> None:
    remove_route_requirements(config)
    jwt(config)["typed_config"]["rules"] = [{"match": {"prefix": "/"}, "requires": KEYS}]


INEFFECTIVE_FILTERS: dict[str, Callable[[Json], object]] = {
    "the filter is gone, and routes still name it": lambda config: manager(config)["http_filters"].remove(jwt(config)),
    "the filter is switched off": lambda config: jwt(config).update(disabled=True),
    "another filter has its name": lambda config: jwt(config)["typed_config"].update({"@type": "example/Buffer"}),
    "no route asks for a token": remove_route_requirements,
    "a missing token will do": requiring({"requires_any": {"requirements": [KEYS, {"allow_missing": {}}]}}),
    "a bad token will do": requiring({"allow_missing_or_failed": {}}),
    "it checks on another port": lambda config: listener(config)["address"]["socket_address"].update(port_value=1),
    "a second chain does not check": lambda config: listener(config)["filter_chains"].append({"filters": []}),
    "the default chain does not check": lambda config: listener(config).update(default_filter_chain={"filters": []}),
}
ASKS: dict[str, Callable[[Json], object]] = {
    "as it is": lambda config: None,
    "by a rule of the filter": require_by_rule,
    "for one of two tokens": requiring({"requires_all": {"requirements": [KEYS, {"allow_missing": {}}]}}),
}


@pytest.mark.parametrize("name", INEFFECTIVE_FILTERS)
def test_gateway_with_ineffective_jwt_filter_is_blocked(name: str) -> None:
    config = bootstrap()
    INEFFECTIVE_FILTERS[name](config)
    assert JWT in json.dumps(config)
    [message] = token_violations({"envoy.json": json.dumps(config)})
    assert "Deployment scan/gateway does not check tokens" in message


@pytest.mark.parametrize("write", [json.dumps, yaml.safe_dump])
@pytest.mark.parametrize("name", ASKS)
def test_gateway_requiring_tokens_passes(name: str, write: Callable[[Json], str]) -> None:
    config = bootstrap()
    ASKS[name](config)
    assert not token_violations({"envoy": write(config)})


def test_unknown_envoy_config_passes() -> None:
    assert not token_violations(UNKNOWN)


@pytest.mark.parametrize("text", ["", JWT, "{", "\0", "[1]", "day: 2020-13-01", "static_resources: {listeners: [1]}"])
def test_invalid_envoy_config_requires_no_tokens(text: str) -> None:
    assert not listener_requires_tokens(text, 8080)
