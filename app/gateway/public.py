"""The public listeners: authentication, routes, size limits and timeouts."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from http import HTTPStatus

from . import cors, tls
from .fields import Address, Json, build_listener, build_typed_config
from .hosts import Hosts, build_refusal_routes
from .replies import JWT_FAILURE, SCAN_SUBMISSION_MATCHER, build_local_replies
from .telemetry import ACCESS_LOG, NOT_TRACED, build_tracing_config

HTTP_PORT = 8080
HTTPS_PORT = 8443

BODY_BYTES = 10 * 1024 * 1024 + 64 * 1024
"""The largest photo, plus room for the rest of the form."""
HEAD_KILOBYTES = 32
HEAD_SECONDS = 10
BODY_SECONDS = 60
ANSWER_SECONDS = 60
ACCEPT_SECONDS = 9
"""The response timeout for a scan submission, counted from the request's last byte. Many clients give up after 10 s."""
SILENCE_SECONDS = 60
"""An event stream sends data every 15 s. A client that reads nothing for this long is disconnected."""
IDLE_SECONDS = 75
DRAIN_SECONDS = 15
"""The time that clients get to move to another pod before the process exits."""
CLOCK_SKEW_SECONDS = 60
"""A token is still accepted for this long after it expires."""

_AUTHZ_SECONDS = 0.5
_JWKS_SECONDS = 300
_FRESH_JWKS_SECONDS = 1

PUBLIC_PATHS = (
    "classify",
    "task",
    "items",
    "rules",
    "features",
    "me",
    "web",
    "docs",
    "openapi.json",
    "livez",
    "readyz",
)
"""The first segments of the paths that clients may call, besides /. The API's other paths, such as /metrics, are
internal. A list of those could not cover all the spellings that the API accepts."""

_USER = "x-user-id"
_CLAIMS = "claims"
_BUFFER, _JWT, _RBAC, _AUTHZ = (f"envoy.filters.http.{name}" for name in ("buffer", "jwt_authn", "rbac", "ext_authz"))
_WITH_TOKEN = {
    _JWT: build_typed_config("extensions.filters.http.jwt_authn.v3.PerRouteConfig", requirement_name="token")
}
_WITHOUT_TOKEN = {
    _JWT: build_typed_config("extensions.filters.http.jwt_authn.v3.PerRouteConfig", disabled=True),
    _RBAC: build_typed_config("extensions.filters.http.rbac.v3.RBACPerRoute"),
    _AUTHZ: build_typed_config("extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute", disabled=True),
}
_MUTATING_METHOD_MATCHER = {
    "name": ":method",
    "string_match": {"safe_regex": {"regex": "GET|HEAD|OPTIONS"}},
    "invert_match": True,
}
_RETRIES = {
    "retry_on": "connect-failure,refused-stream,reset-before-request",
    "num_retries": 2,
    # DNS may still return the address of a terminated pod.
    "retry_host_predicate": [
        {
            "name": "envoy.retry_host_predicates.previous_hosts",
            "typed_config": build_typed_config("extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate"),
        }
    ],
    "host_selection_retry_max_attempts": 20,
}
"""Retries only requests that never reached the server."""


@dataclass(frozen=True, kw_only=True)
class Tokens:
    """The accepted tokens. Set either ``jwks_uri`` to the URL of the key set, or ``jwks`` to the key set itself."""

    issuer: str
    audience: str
    jwks_uri: str = ""
    jwks: str = ""
    audience_claim: str = "aud"


@dataclass(frozen=True, kw_only=True)
class Gateway:
    """The gateway's settings. Without ``tokens``, it trusts the X-User-ID header, and serves only ``hosts``."""

    api: Address
    authz: Address
    heap_bytes: int
    """The heap size above which requests are rejected."""
    tokens: Tokens | None = None
    hosts: Hosts = field(default_factory=Hosts)
    """Used only without ``tokens``."""
    otlp_endpoint: str = ""
    """The OTLP/HTTP endpoint for spans. Empty disables tracing."""
    cors_origins: Sequence[str] = ()
    """Origins in the form that ``normalize_origins`` returns."""
    certificate: tls.Certificate | None = None
    """If set, the gateway also serves HTTPS."""
    drain_seconds: int = DRAIN_SECONDS


def build_public_listeners(gateway: Gateway) -> list[Json]:
    """Returns the HTTP listener and, with a certificate, the HTTPS listener. They share one statistics prefix."""
    served: Json = {
        "routes": _build_routes(gateway),
        "filters": _build_http_filters(gateway),
        "virtual_host": cors.build_cors_policy(gateway.cors_origins) if gateway.cors_origins else None,
        **_build_connection_manager(gateway),
    }
    listeners = [build_listener("public", HTTP_PORT, **served)]
    if gateway.certificate is not None:
        secured = tls.build_server_tls_socket(gateway.certificate)
        listeners.append(build_listener("public-tls", HTTPS_PORT, transport_socket=secured, **served))
    return listeners


def _build_connection_manager(gateway: Gateway) -> Json:
    manager: Json = {
        "stat_prefix": "public",
        "access_log": ACCESS_LOG,
        "local_reply_config": build_local_replies(
            checks_tokens=gateway.tokens is not None,
            cross_origin=bool(gateway.cors_origins),
            hosts_setting=gateway.hosts.setting,
        ),
        "server_header_transformation": "PASS_THROUGH",
        "use_remote_address": True,
        "strip_any_host_port": True,
        # Otherwise a sidecar behind the gateway could resolve /web/../metrics to an internal path.
        "normalize_path": True,
        "path_with_escaped_slashes_action": "UNESCAPE_AND_FORWARD",
        "http_protocol_options": {
            "accept_http_10": True,
            # Some health checks send no Host header. Browsers always send one.
            "default_host_for_http_10": "localhost",
            # Apache HttpClient offers a TLS upgrade with every request, and continues if it is ignored.
            "ignore_http_11_upgrade": [{"safe_regex": {"regex": ".*"}}],
        },
        "http2_protocol_options": {"max_concurrent_streams": 100, "initial_stream_window_size": 1024 * 1024},
        "common_http_protocol_options": {"idle_timeout": f"{IDLE_SECONDS}s"},
        "max_request_headers_kb": HEAD_KILOBYTES,
        "request_headers_timeout": f"{HEAD_SECONDS}s",
        "request_timeout": f"{BODY_SECONDS}s",
        "stream_idle_timeout": f"{SILENCE_SECONDS}s",
    }
    if gateway.tokens is not None:
        # Remove the header before any filter sees it. Only authz may set it.
        removal = build_typed_config(
            "extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation", mutations=[{"remove": _USER}]
        )
        manager["early_header_mutation_extensions"] = [{"name": "user", "typed_config": removal}]
    if gateway.otlp_endpoint:
        manager["tracing"] = build_tracing_config(gateway.otlp_endpoint)
    return manager


def _build_routes(gateway: Gateway) -> list[Json]:
    """Returns the routes. Requests that change data, and requests for /me, need a token.

    Reading a scan needs none, because its id cannot be guessed and a browser's EventSource cannot send headers.
    """

    def to_api(match: Json, *, needs_token: bool, cluster: str = "api", seconds: int = ANSWER_SECONDS) -> Json:
        filter_config = _WITH_TOKEN if needs_token else _WITHOUT_TOKEN
        return {
            "match": match,
            "route": {
                "cluster": cluster,
                "host_rewrite_literal": gateway.api.authority,
                "timeout": f"{seconds}s",
                "retry_policy": _RETRIES,
            },
            # All responses are small, so range requests are unnecessary.
            "request_headers_to_remove": ["authorization", "range"],
            "typed_per_filter_config": filter_config if gateway.tokens is not None else {},
            "tracing": {} if needs_token else NOT_TRACED,
        }

    return [
        *(build_refusal_routes(gateway.hosts) if gateway.tokens is None else ()),
        _build_not_found_route(gateway),
        to_api({"prefix": "/", "headers": [SCAN_SUBMISSION_MATCHER]}, needs_token=True, seconds=ACCEPT_SECONDS),
        to_api({"prefix": "/", "headers": [_MUTATING_METHOD_MATCHER]}, needs_token=True),
        to_api({"path_separated_prefix": "/me"}, needs_token=True),
        to_api({"safe_regex": {"regex": "/task/[^/]+/events"}}, needs_token=False, cluster="streams", seconds=0),
        to_api({"prefix": "/"}, needs_token=False),
    ]


def _build_not_found_route(gateway: Gateway) -> Json:
    """Returns the route of all paths that are not public. Envoy limits the size of a regex, so each path has one."""
    patterns = [rf"/{re.escape(segment)}([/?].*)?" for segment in PUBLIC_PATHS] + [r"/(\?.*)?"]
    is_none_of_them = [
        {"name": ":path", "string_match": {"safe_regex": {"regex": pattern}}, "invert_match": True}
        for pattern in patterns
    ]
    return {
        "match": {"prefix": "/", "headers": is_none_of_them},
        "direct_response": {"status": HTTPStatus.NOT_FOUND.value},
        "typed_per_filter_config": _WITHOUT_TOKEN if gateway.tokens is not None else {},
        "tracing": NOT_TRACED,
    }


def _build_http_filters(gateway: Gateway) -> list[Json]:
    """Returns the filters. They authenticate a request before reading its body, and buffer the body for the API."""
    filters = [cors.FILTER] if gateway.cors_origins else []
    if (tokens := gateway.tokens) is not None:
        filters.append({"name": _JWT, "typed_config": _build_jwt_filter(tokens)})
        if tokens.audience_claim != "aud":
            filters.append({"name": _RBAC, "typed_config": _audience_claim_filter(tokens)})
        filters.append({"name": _AUTHZ, "typed_config": _build_ext_authz_filter(gateway.authz)})
    buffer = build_typed_config("extensions.filters.http.buffer.v3.Buffer", max_request_bytes=BODY_BYTES)
    return [*filters, {"name": _BUFFER, "typed_config": buffer}]


def _build_jwt_filter(tokens: Tokens) -> Json:
    """Returns the JWT filter's configuration.

    Envoy refreshes keys only on a timer, but an issuer may sign with a new key as soon as it publishes it. A token that
    fails with the cached keys is therefore checked again with freshly fetched ones. While the issuer is unavailable,
    the cached keys stay valid, and a token that they do not match gets a 503.
    """
    audience = {"audiences": [tokens.audience]} if tokens.audience_claim == "aud" else {"payload_in_metadata": _CLAIMS}
    provider: Json = {
        "issuer": tokens.issuer,
        **audience,
        "clock_skew_seconds": CLOCK_SKEW_SECONDS,
        "require_expiration": True,
        # Accept tokens only from the header that authz reads. By default, Envoy also accepts a token in the query, so
        # it could verify that one while authz trusts the one in the header.
        "from_headers": [{"name": "authorization", "value_prefix": f"{scheme} "} for scheme in ("Bearer", "bearer")],
        "forward": True,
    }
    if not tokens.jwks_uri:
        providers = {"keys": provider | {"local_jwks": {"inline_string": tokens.jwks}}}
        requirement: Json = {"provider_name": "keys"}
    else:
        fetch = {"http_uri": {"uri": tokens.jwks_uri, "cluster": "keys", "timeout": "5s"}}
        cached = fetch | {"cache_duration": f"{_JWKS_SECONDS}s", "async_fetch": {"fast_listener": True}}
        fresh = fetch | {"cache_duration": f"{_FRESH_JWKS_SECONDS}s"}
        providers = {
            "keys": provider | {"remote_jwks": cached},
            "new-keys": provider | {"remote_jwks": fresh, "failed_status_in_metadata": JWT_FAILURE},
        }
        requirement = {"requires_any": {"requirements": [{"provider_name": name} for name in providers]}}
    return build_typed_config(
        "extensions.filters.http.jwt_authn.v3.JwtAuthentication",
        providers=providers,
        requirement_map={"token": requirement},
    )


def _audience_claim_filter(tokens: Tokens) -> Json:
    """Returns an RBAC filter that checks the audience in another claim. The JWT filter can check only ``aud``."""
    claim = {
        "filter": _JWT,
        "path": [{"key": _CLAIMS}, {"key": tokens.audience_claim}],
        "value": {"string_match": {"exact": tokens.audience}},
    }
    policy = {"permissions": [{"any": True}], "principals": [{"sourced_metadata": {"metadata_matcher": claim}}]}
    return build_typed_config(
        "extensions.filters.http.rbac.v3.RBAC", rules={"action": "ALLOW", "policies": {"audience": policy}}
    )


def _build_ext_authz_filter(authz: Address) -> Json:
    """Returns the ext_authz filter's configuration. If authz does not respond, the request is rejected."""
    timeout = f"{_AUTHZ_SECONDS}s"
    # Envoy also uses max_interval as the timeout of each try. Its default is only ten times base_interval.
    back_off = {"base_interval": "0.01s", "max_interval": timeout}
    service = {
        "envoy_grpc": {"cluster_name": "authz", "authority": authz.authority},
        "timeout": timeout,
        "retry_policy": _RETRIES | {"num_retries": 5, "retry_back_off": back_off},
    }
    return build_typed_config(
        "extensions.filters.http.ext_authz.v3.ExtAuthz",
        transport_api_version="V3",
        grpc_service=service,
        allowed_headers={"patterns": [{"exact": "authorization"}]},
        failure_mode_allow=False,
        status_on_error={"code": "ServiceUnavailable"},
    )
