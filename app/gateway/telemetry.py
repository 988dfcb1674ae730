"""The gateway's metrics, logs and traces."""

from http import HTTPStatus

from .fields import Json, build_typed_config, status_code_filter

_MEASURED = (
    r"http\.public\.downstream_(cx_active|rq_active|rq_time|rq_[1-5]xx)",
    r"http\.public\.(ext_authz\.(denied|error)|jwt_authn\.(denied|jwks_fetch_failed))",
    r"cluster\.\w+\.upstream_(cx_active|cx_connect_fail|cx_connect_timeout|rq_pending_overflow|rq_timeout)",
    r"cluster\.streams\.upstream_rq_active",
    r"overload\..+\.(active|pressure)",
    r"server\.(live|memory_allocated|memory_heap_size|uptime)",
)
"""The metrics to keep, out of Envoy's many hundreds."""

_PATH = "%PATH(NQ):18%"
"""A request's path without its query, which may contain user ids or tokens. It is long enough to tell the routes apart
and to find a scan in other logs, but cuts off the rest of a scan's id, which lets anyone read the result."""

_UTC = "%Y-%m-%dT%H:%M:%S"

LOG_CONFIG: Json = {
    "log_format": {"json_format": {"time": f"{_UTC}.%e%z", "level": "%l", "logger": "%n", "message": "%j"}}
}
"""Formats Envoy's own log with the keys of app/runtime/logs.py."""


def _build_access_log_config(logger: str, answers: Json, message: str) -> list[Json]:
    line = {"time": f"%START_TIME({_UTC}.%3f+00:00)%", "level": "error", "logger": logger, "message": message}
    config = build_typed_config("extensions.access_loggers.stream.v3.StderrAccessLog", log_format={"json_format": line})
    return [{"name": "envoy.access_loggers.stderr", "filter": answers, "typed_config": config}]


ACCESS_LOG = _build_access_log_config(
    "access",
    status_code_filter(HTTPStatus.INTERNAL_SERVER_ERROR, "GE"),
    f"%REQUEST_HEADER(:METHOD)% {_PATH}: %RESPONSE_CODE% %RESPONSE_CODE_DETAILS%",
)
"""Logs each request that fails with a 5xx status."""

KEYS_LOG = _build_access_log_config(
    "keys",
    status_code_filter(HTTPStatus.MULTIPLE_CHOICES, "GE"),
    "cannot fetch the issuer's keys from %REQUEST_HEADER(:AUTHORITY)%%PATH(NQ)%: "
    "%RESPONSE_CODE% %RESPONSE_CODE_DETAILS%",
)

RUNTIME: Json = {
    "layers": [
        {
            "name": "spans",
            "static_layer": {
                "tracing.opentelemetry.flush_interval_ms": 15_000,
                "tracing.opentelemetry.min_flush_spans": 512,
            },
        }
    ]
}
"""Exports larger batches of spans. Envoy logs a line for every failed batch, and the default batch has only five spans.
"""


def build_stats_config() -> Json:
    patterns = [{"safe_regex": {"regex": name}} for name in _MEASURED]
    return {"stats_matcher": {"inclusion_list": {"patterns": patterns}}}


def build_tracing_config(endpoint: str) -> Json:
    """Returns the OTLP/HTTP tracing configuration. Spans contain nothing that identifies the client."""
    collector = {"uri": f"{endpoint.rstrip('/')}/v1/traces", "cluster": "traces", "timeout": "5s"}
    config = build_typed_config(
        "config.trace.v3.OpenTelemetryConfig", service_name="gateway", http_service={"http_uri": collector}
    )
    return {
        "provider": {"name": "envoy.tracers.opentelemetry", "typed_config": config},
        "operation": f"%REQUEST_HEADER(:METHOD)% {_PATH}",
        "max_path_tag_length": 0,
        "custom_tags": [{"tag": tag, "literal": {"value": "-"}} for tag in ("peer.address", "user_agent")],
    }


NOT_TRACED: Json = {"overall_sampling": {"numerator": 0}}
"""Disables tracing for a route, because clients poll a scan's status many times."""
