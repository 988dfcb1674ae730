"""Prints Envoy's configuration for the settings in the environment: ``python -m app.gateway > envoy.json``."""

import json
import signal
import sys

from app.gateway.bootstrap import build_envoy_bootstrap
from app.gateway.cors import normalize_origins
from app.gateway.fields import Address
from app.gateway.hosts import Hosts, normalize_hosts
from app.gateway.public import Gateway, Tokens
from app.settings import GatewaySettings


def main() -> None:
    settings = GatewaySettings()
    gateway = Gateway(
        api=Address(host=settings.api_host, port=settings.api_port),
        authz=Address(host=settings.authz_host, port=settings.authz_port),
        heap_bytes=settings.gateway_heap_bytes,
        tokens=_token_settings(settings),
        hosts=_parse_hosts(settings),
        otlp_endpoint=settings.otel_exporter_otlp_endpoint,
        cors_origins=_parse_cors_origins(settings),
    )
    json.dump(build_envoy_bootstrap(gateway), sys.stdout, indent=1)


def _parse_hosts(settings: GatewaySettings) -> Hosts:
    try:
        return Hosts(names=normalize_hosts(settings.allowed_hosts.split(",")))
    except ValueError as error:
        sys.exit(f"ALLOWED_HOSTS: {error}")


def _parse_cors_origins(settings: GatewaySettings) -> tuple[str, ...]:
    try:
        return normalize_origins(settings.cors_origins.split(","))
    except ValueError as error:
        sys.exit(f"CORS_ORIGINS: {error}")


def _token_settings(settings: GatewaySettings) -> Tokens | None:
    """Returns the token settings, or None if none is set.

    Exits if they are incomplete, because the gateway would then reject or trust every client.
    """
    issuer = settings.auth_issuer
    audience = settings.auth_audience
    jwks_uri = settings.auth_jwks_uri
    jwks = settings.auth_jwks
    if not (issuer or audience or jwks_uri or jwks):
        return None
    if not (issuer and audience and bool(jwks_uri) != bool(jwks)):
        sys.exit("To check tokens, set AUTH_ISSUER, AUTH_AUDIENCE, and either AUTH_JWKS_URI or AUTH_JWKS.")
    claim = settings.auth_audience_claim
    return Tokens(issuer=issuer, audience=audience, jwks_uri=jwks_uri, jwks=jwks, audience_claim=claim)


if __name__ == "__main__":
    if sys.platform != "win32":
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # End silently if the reader closes the pipe.
    main()
