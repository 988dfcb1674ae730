"""Imports what ``infra`` needs from the application. When installed, it is ``eco2.app``: ``app`` may be a user's."""

# ruff: noqa: F401, I001
IN_CHECKOUT = __package__ == "infra"

if not IN_CHECKOUT:
    from ..app import topology
    from ..app.gateway.bootstrap import METRICS_PORT, build_envoy_bootstrap
    from ..app.gateway.cors import normalize_origins
    from ..app.gateway.fields import Address
    from ..app.gateway.health import HEALTH_PORT, HEALTH_TLS_PORT, max_drain_seconds
    from ..app.gateway.hosts import ANY_HOST, Hosts, normalize_hosts
    from ..app.gateway.public import ANSWER_SECONDS, BODY_SECONDS, DRAIN_SECONDS, HTTP_PORT, HTTPS_PORT, IDLE_SECONDS
    from ..app.gateway.public import Gateway, Tokens
    from ..app.gateway.tls import Certificate
    from ..app.topology import model_timeout
else:
    from app import topology
    from app.gateway.bootstrap import METRICS_PORT, build_envoy_bootstrap
    from app.gateway.cors import normalize_origins
    from app.gateway.fields import Address
    from app.gateway.health import HEALTH_PORT, HEALTH_TLS_PORT, max_drain_seconds
    from app.gateway.hosts import ANY_HOST, Hosts, normalize_hosts
    from app.gateway.public import ANSWER_SECONDS, BODY_SECONDS, DRAIN_SECONDS, HTTP_PORT, HTTPS_PORT, IDLE_SECONDS
    from app.gateway.public import Gateway, Tokens
    from app.gateway.tls import Certificate
    from app.topology import model_timeout
