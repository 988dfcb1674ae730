"""Decides whether an Envoy configuration requires a token on a port.

https://www.envoyproxy.io/docs/envoy/latest/configuration/http/http_filters/jwt_authn_filter
"""

from collections.abc import Iterator, Mapping
from typing import Any

import yaml

from .resources import as_mapping, as_sequence, get_value_at_path

MANAGER = "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"
JWT = "envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication"


def listener_requires_tokens(bootstrap: str, port: int) -> bool:
    """Whether a listener has this port, and each of its filter chains verifies tokens. JSON is read as YAML."""
    try:
        # PyYAML refuses JSON that is indented with tabs.
        content = yaml.safe_load(bootstrap.expandtabs())
        listeners = as_sequence(get_value_at_path(content, "static_resources.listeners"))
    except (yaml.YAMLError, ValueError):
        return False
    chains = [
        chain
        for listener in listeners
        if get_value_at_path(listener, "address.socket_address.port_value") == port
        for chain in (
            *as_sequence(get_value_at_path(listener, "filter_chains")),
            get_value_at_path(listener, "default_filter_chain"),
        )
        if chain is not None
    ]
    return bool(chains) and all(
        any(map(_requires_token, _list_enabled_filters(get_value_at_path(chain, "filters"), MANAGER)))
        for chain in chains
    )


def _list_enabled_filters(filters: Any, message: str) -> list[Any]:
    """Returns the enabled filters of one type. Envoy identifies a filter by its configuration type, not by its name."""
    return [
        entry
        for entry in as_sequence(filters)
        if str(get_value_at_path(entry, "typed_config.@type")).endswith(f"/{message}")
        and not get_value_at_path(entry, "disabled")
    ]


def _requires_token(manager: Any) -> bool:
    """Returns whether a rule or route requires a token. The JWT filter alone requires none."""
    routes = get_value_at_path(manager, "typed_config.route_config")
    filters = _list_enabled_filters(get_value_at_path(manager, "typed_config.http_filters"), JWT)
    return any(_needs_token(requirement) for jwt in filters for requirement in _list_jwt_requirements(jwt, routes))


def _list_jwt_requirements(jwt: Mapping[str, Any], routes: Any) -> Iterator[Any]:
    by_name = as_mapping(get_value_at_path(jwt, "typed_config.requirement_map"))
    for entry in as_sequence(get_value_at_path(jwt, "typed_config.rules")):
        yield get_value_at_path(entry, "requires") or by_name.get(str(get_value_at_path(entry, "requirement_name")))
    for host in as_sequence(get_value_at_path(routes, "virtual_hosts")):
        for holder in (host, *as_sequence(get_value_at_path(host, "routes"))):
            own = as_mapping(get_value_at_path(holder, "typed_per_filter_config")).get(str(jwt.get("name")))
            yield by_name.get(str(get_value_at_path(own, "requirement_name")))


def _needs_token(requirement: Any) -> bool:
    """Returns False for ``allow_missing``, ``allow_missing_or_failed``, and any choice that includes one of them."""
    if choices := as_sequence(get_value_at_path(requirement, "requires_any.requirements")):
        return all(map(_needs_token, choices))
    if parts := as_sequence(get_value_at_path(requirement, "requires_all.requirements")):
        return any(map(_needs_token, parts))
    return bool(
        get_value_at_path(requirement, "provider_name") or get_value_at_path(requirement, "provider_and_audiences")
    )
