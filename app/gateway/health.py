"""The listener for the kubelet's probes and the preStop hook."""

from .fields import Json, build_listener, build_typed_config
from .public import BODY_SECONDS
from .tls import Certificate, build_server_tls_socket

HEALTH_PORT = 9001
HEALTH_TLS_PORT = 9002


def max_drain_seconds(drain_seconds: int) -> int:
    """Allows time for an upload that starts at the last moment, plus a few seconds for the API's response."""
    return drain_seconds + BODY_SECONDS + 5


_READY = {"match": {"path": "/readyz"}, "route": {"cluster": "admin", "prefix_rewrite": "/ready"}}
_FAULT = "envoy.filters.http.fault"
_DRAIN = """
local function call(request, cluster, method, path)
  local headers = {{[":method"] = method, [":path"] = path, [":authority"] = cluster}}
  local _, body = request:httpCall(cluster, headers, "", 5000)
  return body or ""
end

local function has_open_requests(request)
  local gauges = call(request, "admin", "GET", "/stats?filter=_rq_active")
  local all = gauges:match("http%.public%.downstream_rq_active: (%d+)")
  local streams = gauges:match("cluster%.streams%.upstream_rq_active: (%d+)")
  return all == nil or tonumber(all) > tonumber(streams or 0)
end

function envoy_on_request(request)
  if request:headers():get(":path") ~= "/drain" then return end
  call(request, "admin", "POST", "/healthcheck/fail")
  for seconds = 1, {longest} do
    call(request, "health", "GET", "/second")
    if seconds >= {least} and not has_open_requests(request) then return end
  end
end
"""
"""The drain script. After /healthcheck/fail, every response closes its connection.

The script does not wait for event streams, because their clients reconnect. Envoy's Lua cannot sleep, so the script
requests a page that takes one second.
"""


def build_health_listener(drain_seconds: int) -> Json:
    """Returns the health listener.

    ``/drain`` responds once clients have had time to leave and no request is open. The preStop hook needs it because
    Envoy exits immediately on SIGTERM.
    """
    wait = build_typed_config(
        "extensions.filters.http.fault.v3.HTTPFault", delay={"fixed_delay": "1s", "percentage": {"numerator": 100}}
    )
    routes = [
        _READY,
        _build_ok_route("/livez"),
        _build_ok_route("/drain"),
        _build_ok_route("/second") | {"typed_per_filter_config": {_FAULT: wait}},
    ]
    script = _DRAIN.format(least=drain_seconds, longest=max_drain_seconds(drain_seconds))
    drain = build_typed_config("extensions.filters.http.lua.v3.Lua", default_source_code={"inline_string": script})
    filters = [
        {"name": "envoy.filters.http.lua", "typed_config": drain},
        {"name": _FAULT, "typed_config": build_typed_config("extensions.filters.http.fault.v3.HTTPFault")},
    ]
    return build_listener("health", HEALTH_PORT, routes=routes, filters=filters)


def tls_health_listener(certificate: Certificate) -> Json:
    """Returns a readiness listener that needs a working certificate. Envoy's own check accepts an unusable one."""
    return build_listener(
        "health-tls", HEALTH_TLS_PORT, routes=[_READY], transport_socket=build_server_tls_socket(certificate)
    )


def _build_ok_route(path: str) -> Json:
    return {"match": {"path": path}, "direct_response": {"status": 200}}
