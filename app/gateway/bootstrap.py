"""Envoy's bootstrap configuration: its listeners and upstream clusters."""

from urllib.parse import urlsplit

from .fields import Address, Json, build_listener, build_typed_config
from .health import HEALTH_PORT, build_health_listener, tls_health_listener
from .public import Gateway, build_public_listeners
from .telemetry import KEYS_LOG, LOG_CONFIG, RUNTIME, build_stats_config
from .tls import build_client_tls_socket

METRICS_PORT = 9000

_ADMIN = {"pipe": {"path": "@eco2-gateway-admin"}}
_KEYS = {"pipe": {"path": "@eco2-gateway-keys"}}
"""Abstract Unix sockets, which need neither a port nor a file."""
_CONNECTIONS = 20_000
"""Each event stream uses one downstream and one upstream connection."""

_OUTLIERS = {
    "split_external_local_origin_errors": True,
    "consecutive_local_origin_failure": 3,
    "interval": "2s",
    "base_ejection_time": "10s",
    "max_ejection_time": "60s",
    "max_ejection_percent": 50,
    **{f"enforcing_{rule}": 0 for rule in ("consecutive_5xx", "success_rate", "local_origin_success_rate")},
}
"""Temporarily ejects an unreachable address. Error responses do not count, because all pods share their cause."""

_API_SILENCE_SECONDS = 6
"""This exceeds the time for which the API may delay reading an upload."""
_AUTHZ_SILENCE_SECONDS = 2
_IPPROTO_TCP, _TCP_USER_TIMEOUT = 6, 18
"""Linux's values, hard-coded because the configuration may be generated on another system."""

_LOOKUP = build_typed_config(
    "extensions.clusters.dns.v3.DnsCluster",
    dns_lookup_family="V4_PREFERRED",
    dns_refresh_rate="2s",
    # Envoy's default resolver drops all addresses if a second name server, which does not know the name, responds
    # first.
    typed_dns_resolver_config={
        "name": "envoy.network.dns_resolver.getaddrinfo",
        "typed_config": build_typed_config(
            "extensions.network.dns_resolver.getaddrinfo.v3.GetAddrInfoDnsResolverConfig"
        ),
    },
)


def build_envoy_bootstrap(gateway: Gateway) -> Json:
    return {
        "node": {"id": "gateway", "cluster": "gateway"},
        "admin": {"address": _ADMIN},
        "static_resources": {
            "listeners": _build_listeners(gateway),
            "clusters": _build_clusters(gateway),
        },
        "overload_manager": _build_overload_manager(gateway.heap_bytes),
        "stats_config": build_stats_config(),
        "application_log_config": LOG_CONFIG,
        "layered_runtime": RUNTIME,
    }


def _build_listeners(gateway: Gateway) -> list[Json]:
    listeners = [
        *build_public_listeners(gateway),
        _build_metrics_listener(),
        build_health_listener(gateway.drain_seconds),
    ]
    if gateway.certificate is not None:
        listeners.append(tls_health_listener(gateway.certificate))
    if gateway.tokens is not None and gateway.tokens.jwks_uri:
        listeners.append(_build_jwks_listener())
    return listeners


def _build_clusters(gateway: Gateway) -> list[Json]:
    api_options = _tcp_timeout_options(_API_SILENCE_SECONDS)
    clusters = [
        _build_dns_cluster("api", gateway.api, idle_seconds=60) | api_options,
        # A second cluster for the API, so that draining can tell event streams from the requests that it waits for.
        _build_dns_cluster("streams", gateway.api, idle_seconds=60) | api_options,
        _build_loopback_cluster("admin", _ADMIN),
        _build_loopback_cluster("health", {"socket_address": {"address": "127.0.0.1", "port_value": HEALTH_PORT}}),
    ]
    if gateway.tokens is not None:
        # The short timeout leaves a check enough time to try another address.
        authz = _build_dns_cluster("authz", gateway.authz, speaks_http2=True) | {"connect_timeout": "0.25s"}
        clusters.append(authz | _tcp_timeout_options(_AUTHZ_SILENCE_SECONDS))
        if gateway.tokens.jwks_uri:
            clusters += [_build_loopback_cluster("keys", _KEYS), _cluster_for_url("jwks", gateway.tokens.jwks_uri)]
    if gateway.otlp_endpoint:
        clusters.append(_cluster_for_url("traces", gateway.otlp_endpoint))
    return clusters


def _build_dns_cluster(name: str, address: Address, *, idle_seconds: int = 0, speaks_http2: bool = False) -> Json:
    """Returns a cluster that balances over all addresses of a hostname, and finds new ones within seconds."""
    protocol: Json = {"http2_protocol_options": {}} if speaks_http2 else {"http_protocol_options": {}}
    options: Json = {"explicit_http_config": protocol}
    if idle_seconds:
        # Shorter than the server's idle timeout, so that the server never closes a connection that is about to be used.
        options["common_http_protocol_options"] = {"idle_timeout": f"{idle_seconds}s"}
    limits = {f"max_{limit}": _CONNECTIONS for limit in ("connections", "pending_requests", "requests", "retries")}
    lookup = _LOOKUP | {"all_addresses_in_single_endpoint": address.is_fixed}
    socket_address = {"address": address.short_name or address.host, "port_value": address.port}
    return {
        "name": name,
        "cluster_type": {"name": "envoy.cluster.dns", "typed_config": lookup},
        "connect_timeout": "1s",
        "lb_policy": "LEAST_REQUEST",
        "load_assignment": _build_endpoints(name, {"socket_address": socket_address}),
        "circuit_breakers": {"thresholds": [limits]},
        "outlier_detection": _OUTLIERS,
        "typed_extension_protocol_options": {
            "envoy.extensions.upstreams.http.v3.HttpProtocolOptions": build_typed_config(
                "extensions.upstreams.http.v3.HttpProtocolOptions", **options
            )
        },
    }


def _tcp_timeout_options(seconds: int) -> Json:
    """Returns options that close an active or idle connection after ``seconds`` without a TCP acknowledgement.

    A pod on a dead node never closes its connections. The kernel of a pod that is only busy still acknowledges packets.
    """
    user_timeout = {"level": _IPPROTO_TCP, "name": _TCP_USER_TIMEOUT, "int_value": 1000 * seconds}
    return {
        "upstream_bind_config": {"socket_options": [user_timeout]},
        "upstream_connection_options": {"tcp_keepalive": {"keepalive_time": seconds - 1, "keepalive_interval": 1}},
    }


def _cluster_for_url(name: str, address: str) -> Json:
    url = urlsplit(address)
    host = url.hostname or ""
    is_secure = url.scheme == "https"
    cluster = _build_dns_cluster(name, Address(host=host, port=url.port or (443 if is_secure else 80)))
    if is_secure:
        cluster["transport_socket"] = build_client_tls_socket(host)
    return cluster


def _build_loopback_cluster(name: str, address: Json) -> Json:
    """Returns a cluster that points to one of Envoy's own listeners."""
    return {"name": name, "load_assignment": _build_endpoints(name, address)}


def _build_endpoints(name: str, address: Json) -> Json:
    return {"cluster_name": name, "endpoints": [{"lb_endpoints": [{"endpoint": {"address": address}}]}]}


def _build_metrics_listener() -> Json:
    metrics = {
        "match": {"path": "/metrics"},
        "route": {"cluster": "admin", "prefix_rewrite": "/stats/prometheus"},
    }
    return build_listener("metrics", METRICS_PORT, routes=[metrics])


def _build_jwks_listener() -> Json:
    """Returns the listener through which the JWT filter fetches keys. Unlike the filter, it logs why a fetch fails."""
    to_issuer = {
        "match": {"prefix": "/"},
        "route": {"cluster": "jwks", "timeout": "4s"},
        # These headers describe the internal hop. An issuer that saw "http" would respond with a redirect.
        "request_headers_to_remove": ["x-forwarded-for", "x-forwarded-proto"],
    }
    return build_listener("keys", _KEYS, routes=[to_issuer], access_log=KEYS_LOG)


def _build_overload_manager(heap_bytes: int) -> Json:
    """Limits the memory of buffered uploads. Under pressure, Envoy resets the largest requests and then rejects all."""
    heap = "envoy.resource_monitors.fixed_heap"
    connections = "envoy.resource_monitors.global_downstream_max_connections"

    def build_overload_action(name: str, trigger: Json) -> Json:
        return {"name": f"envoy.overload_actions.{name}", "triggers": [{"name": heap, **trigger}]}

    return {
        "refresh_interval": "0.25s",
        "resource_monitors": [
            {
                "name": heap,
                "typed_config": build_typed_config(
                    "extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig", max_heap_size_bytes=heap_bytes
                ),
            },
            {
                "name": connections,
                "typed_config": build_typed_config(
                    "extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig",
                    max_active_downstream_connections=_CONNECTIONS,
                ),
            },
        ],
        "actions": [
            build_overload_action("shrink_heap", {"threshold": {"value": 0.8}}),
            build_overload_action(
                "reset_high_memory_stream", {"scaled": {"scaling_threshold": 0.85, "saturation_threshold": 0.95}}
            ),
            build_overload_action("stop_accepting_requests", {"threshold": {"value": 0.95}}),
        ],
        "buffer_factory_config": {"minimum_account_to_track_power_of_two": 20},
    }
