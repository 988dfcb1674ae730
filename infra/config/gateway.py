"""Settings of the gateway and of token authentication."""

import json
import re
from dataclasses import dataclass
from typing import Annotated
from urllib.parse import urlsplit

from ..application import ANY_HOST, Hosts, normalize_hosts, normalize_origins
from ..library.engine.checks import one_of
from ..library.engine.errors import SettingsError
from ..library.kubernetes.flows import SERVICE_HOST
from ..library.kubernetes.load_balancers import AWS_ANNOTATION, INTERNAL_ANNOTATIONS
from ..library.settings.addresses import check_optional_cidrs
from ..library.settings.keys import Key
from .network import LOAD_BALANCER, client_ranges
from .services import AWS_CONTROLLER, ApiSettings, Replicated

SECRET_PARTS = {"d", "k"}
"""The parameters that only private and symmetric keys have (RFC 7518, section 6)."""

_AWS_CLASSES = (AWS_CONTROLLER, "eks.amazonaws.com/nlb")
_AWS_HOSTS = ("*.amazonaws.com", "*.amazonaws.com.cn")
"""A load balancer's hostname is unknown until it exists. Only AWS controls the addresses of these names."""


def has_internal_load_balancer(api: ApiSettings, *, on_aws: bool) -> bool:
    """Returns whether the settings request an internal load balancer. The policy require-tokens must agree.

    Other clouds ignore the AWS annotations, and the controller of Classic Load Balancers ignores ``scheme``.
    """
    if api.service_type != LOAD_BALANCER:
        return False
    scheme = api.annotations.get(f"{AWS_ANNOTATION}scheme", api.scheme)
    is_marked = api.annotations.get(f"{AWS_ANNOTATION}internal", json.dumps(api.scheme == "internal")) == "true"
    if api.load_balancer_class in _AWS_CLASSES:
        return scheme == "internal" if scheme else is_marked
    if on_aws:
        return is_marked and scheme != "internet-facing"
    return any(api.annotations.get(name) == value for name, value in INTERNAL_ANNOTATIONS.items())


def check_keys_address(name: str, address: str) -> None:
    """Requires HTTPS outside the cluster, because anyone who alters the keys in transit can forge tokens."""
    url = urlsplit(address)
    if not address or (url.scheme == "https" and url.hostname):
        return
    if url.scheme != "http" or not SERVICE_HOST.fullmatch(url.hostname or ""):
        raise SettingsError(
            f"{name} must start with https://, or be a Service of the cluster such as "
            f"http://NAME.NAMESPACE.svc:8080/keys (got {address!r})."
        )


def check_keys(name: str, document: str) -> None:
    """Requires a JSON Web Key Set with only public keys, because the setting is not stored as a secret."""
    if not document:
        return
    try:
        parts = {part for key in json.loads(document)["keys"] for part in dict(key)}
    except (ValueError, TypeError, KeyError):
        parts = set()
    if "kty" not in parts:
        raise SettingsError(f"{name} is not a JSON Web Key Set. Use: pulumi config set {name} < jwks.json")
    if parts & SECRET_PARTS:
        raise SettingsError(f"{name} contains a private key, and the setting is not secret. Keep only the public keys.")


def _check_origins(name: str, origins: str) -> None:
    try:
        normalize_origins(origins.split(","))
    except ValueError as error:
        raise SettingsError(f"{name}: {error}") from None


def _check_hosts(name: str, hosts: str) -> None:
    try:
        normalize_hosts(hosts.split(","))
    except ValueError as error:
        raise SettingsError(f"{name}: {error}") from None


def _check_secret_name(name: str, secret: str) -> None:
    """The error omits the value, which could be a private key pasted by mistake."""
    if secret and not re.fullmatch(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?", secret):
        raise SettingsError(f"{name} must be the name of a Secret in the namespace scan, such as gateway-tls.")


@dataclass(frozen=True, kw_only=True)
class GatewaySettings(Replicated):
    """Without an issuer, the gateway trusts the user ID in each request."""

    component = "gateway"
    has_flat_keys = False
    issuer: Annotated[str, Key("authIssuer")]
    audience: Annotated[str, Key("authAudience")]
    jwks_uri: Annotated[str, Key("authJwksUri", check_keys_address)]
    jwks: Annotated[str, Key("authJwks", check_keys)]
    audience_claim: Annotated[str, Key("authAudienceClaim", one_of("aud", "client_id"))]
    cors_origins: Annotated[str, Key("corsOrigins", _check_origins)]
    """A comma-separated list."""
    tls_secret: Annotated[str, Key("gatewayTlsSecret", _check_secret_name)]
    allowed_hosts: Annotated[str, Key("allowedHosts", _check_hosts)]
    """A comma-separated list."""
    client_cidrs: Annotated[str, Key("clientCidrs", check_optional_cidrs)]
    service_type: Annotated[str, Key("apiServiceType")]
    api_url: Annotated[str, Key("apiUrl")]

    @property
    def client_ranges(self) -> tuple[str, ...]:
        return client_ranges(self.client_cidrs, self.service_type, has_issuer=bool(self.issuer))

    def list_hosts(self, service: str, namespace: str) -> Hosts:
        """Returns the hosts to serve without an issuer: the user's own, and those that admitted clients need."""
        names = [*self.allowed_hosts.split(","), urlsplit(self.api_url).hostname or ""]
        if self.client_ranges:
            names += [service, *(f"{service}.{namespace}{end}" for end in ("", ".svc", ".svc.cluster.local"))]
        if self.service_type == LOAD_BALANCER:
            # An API that is open to everybody gains nothing from a defence against DNS rebinding.
            names += [ANY_HOST] if not self.client_cidrs else _AWS_HOSTS
        return Hosts(names=normalize_hosts(names), any_address=bool(self.client_ranges), setting="eco2:allowedHosts")

    def __post_init__(self) -> None:
        super().__post_init__()
        if not self.issuer:
            if self.audience or self.jwks_uri or self.jwks:
                raise SettingsError(
                    "authAudience, authJwksUri and authJwks need authIssuer: without it no token is checked."
                )
            return
        if not self.audience:
            raise SettingsError(
                "authIssuer needs authAudience, the audience of your tokens. Without it, tokens issued for other "
                "applications would be accepted too."
            )
        if bool(self.jwks_uri) == bool(self.jwks):
            raise SettingsError(
                "authIssuer needs exactly one of authJwksUri (the `jwks_uri` in the issuer's "
                "/.well-known/openid-configuration) and authJwks (the keys themselves)."
            )
