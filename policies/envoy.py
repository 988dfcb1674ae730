"""Decides whether an Envoy configuration requires a token on a port.

https://www.envoyproxy.io/docs/envoy/latest/configuration/http/http_filters/jwt_authn_filter
"""

from collections.abc import Iterator, Mapping
from typing import Any

import yaml

from .resources import at, mapping, sequence

MANAGER = "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"
JWT = "envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication"


def asks_for_tokens(bootstrap: str, port: int) -> bool:
    """Whether a listener has this port, and each of its filter chains verifies tokens. JSON is read as YAML."""
    try:
        listeners = sequence(at(yaml.load(bootstrap, yaml.CSafeLoader), "static_resources.listeners"))
    except (yaml.YAMLError, ValueError):
        return False
    chains = [
        chain
        for listener in listeners
        if at(listener, "address.socket_address.port_value") == port
        for chain in (*sequence(at(listener, "filter_chains")), at(listener, "default_filter_chain"))
        if chain is not None
    ]
    return bool(chains) and all(any(map(_verifies, _filters(at(chain, "filters"), MANAGER))) for chain in chains)


def _filters(filters: Any, message: str) -> list[Any]:
    """Returns the enabled filters of one type. Envoy identifies a filter by its configuration type, not by its name."""
    return [
        one
        for one in sequence(filters)
        if str(at(one, "typed_config.@type")).endswith(f"/{message}") and not at(one, "disabled")
    ]


def _verifies(manager: Any) -> bool:
    """Returns whether a rule or route requires a token. The JWT filter alone requires none."""
    routes = at(manager, "typed_config.route_config")
    filters = _filters(at(manager, "typed_config.http_filters"), JWT)
    return any(_needs_token(requirement) for jwt in filters for requirement in _requirements(jwt, routes))


def _requirements(jwt: Mapping[str, Any], routes: Any) -> Iterator[Any]:
    by_name = mapping(at(jwt, "typed_config.requirement_map"))
    for entry in sequence(at(jwt, "typed_config.rules")):
        yield at(entry, "requires") or by_name.get(str(at(entry, "requirement_name")))
    for host in sequence(at(routes, "virtual_hosts")):
        for holder in (host, *sequence(at(host, "routes"))):
            own = mapping(at(holder, "typed_per_filter_config")).get(str(jwt.get("name")))
            yield by_name.get(str(at(own, "requirement_name")))


def _needs_token(requirement: Any) -> bool:
    """Returns False for ``allow_missing``, ``allow_missing_or_failed``, and any choice that includes one of them."""
    if choices := sequence(at(requirement, "requires_any.requirements")):
        return all(map(_needs_token, choices))
    if parts := sequence(at(requirement, "requires_all.requirements")):
        return any(map(_needs_token, parts))
    return bool(at(requirement, "provider_name") or at(requirement, "provider_and_audiences"))
