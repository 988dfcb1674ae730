"""Imports what ``infra`` needs from the application. When installed, it is ``eco2.app``: ``app`` may be a user's."""

# ruff: noqa: F401, I001
IN_CHECKOUT = __package__ == "infra"

if not IN_CHECKOUT:
    from ..app import topology
    from ..app.gateway.bootstrap import HEALTH_PORT, HEALTH_TLS_PORT, METRICS_PORT, Address, Certificate, Gateway
    from ..app.gateway.bootstrap import build_envoy_bootstrap
    from ..app.gateway.health import DRAIN_SECONDS, max_drain_seconds
    from ..app.gateway.hosts import ANY_HOST, Hosts, normalize_hosts
    from ..app.gateway.public import ANSWER_SECONDS, BODY_SECONDS, HTTP_PORT, HTTPS_PORT, IDLE_SECONDS
    from ..app.gateway.public import Tokens, normalize_origins
    from ..app.topology import model_timeout
else:
    from app import topology
    from app.gateway.bootstrap import HEALTH_PORT, HEALTH_TLS_PORT, METRICS_PORT, Address, Certificate, Gateway
    from app.gateway.bootstrap import build_envoy_bootstrap
    from app.gateway.health import DRAIN_SECONDS, max_drain_seconds
    from app.gateway.hosts import ANY_HOST, Hosts, normalize_hosts
    from app.gateway.public import ANSWER_SECONDS, BODY_SECONDS, HTTP_PORT, HTTPS_PORT, IDLE_SECONDS
    from app.gateway.public import Tokens, normalize_origins
    from app.topology import model_timeout
