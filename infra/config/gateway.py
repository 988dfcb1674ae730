"""Settings of the gateway and of whose tokens it takes. See infra/config/settings.py, which reads them."""

import json
import re
from dataclasses import dataclass
from typing import Annotated
from urllib.parse import urlsplit

from .._app import checked_origins
from ..library.checks import SettingsError, one_of
from .keys import Key
from .network import SERVICE_HOST
from .services import Replicated

SECRET_PARTS = {"d", "k"}
"""What only private and symmetric keys have (RFC 7518, section 6)."""


def check_keys_address(name: str, address: str) -> None:
    """Whoever can change the keys on their way can sign tokens for anybody."""
    url = urlsplit(address)
    if not address or (url.scheme == "https" and url.hostname):
        return
    if url.scheme != "http" or not SERVICE_HOST.fullmatch(url.hostname or ""):
        raise SettingsError(
            f"{name} must start with https://, or be a Service of the cluster such as "
            f"http://NAME.NAMESPACE.svc:8080/keys (got {address!r})."
        )


def check_keys(name: str, document: str) -> None:
    """A JSON Web Key Set of public keys: what is checked here is not kept as a secret."""
    if not document:
        return
    try:
        parts = {part for key in json.loads(document)["keys"] for part in dict(key)}
    except (ValueError, TypeError, KeyError):
        parts = set()
    if "kty" not in parts:
        raise SettingsError(f"{name} is no JSON Web Key Set. Use: pulumi config set {name} < jwks.json")
    if parts & SECRET_PARTS:
        raise SettingsError(f"{name} has a private key in it, and everybody may read it. Keep the public keys alone.")


def _check_origins(name: str, origins: str) -> None:
    try:
        checked_origins(origins.split(","))
    except ValueError as error:
        raise SettingsError(f"{name}: {error}") from None


def _check_secret_name(name: str, secret: str) -> None:
    """The message leaves the value out: it may be a key that was taken for the setting's content."""
    if secret and not re.fullmatch(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?", secret):
        raise SettingsError(f"{name} must be the name of a Secret in the namespace scan, such as gateway-tls.")


@dataclass(frozen=True, kw_only=True)
class Gateway(Replicated):
    """Without an issuer it believes the user's id in each request."""

    component = "gateway"
    has_flat_keys = False
    issuer: Annotated[str, Key("authIssuer")]
    audience: Annotated[str, Key("authAudience")]
    jwks_uri: Annotated[str, Key("authJwksUri", check_keys_address)]
    jwks: Annotated[str, Key("authJwks", check_keys)]
    audience_claim: Annotated[str, Key("authAudienceClaim", one_of("aud", "client_id"))] = "aud"
    cors_origins: Annotated[str, Key("corsOrigins", _check_origins)] = ""
    """Separated by commas."""
    tls_secret: Annotated[str, Key("gatewayTlsSecret", _check_secret_name)] = ""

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
                "authIssuer needs authAudience, the audience of your tokens: those that the issuer makes for other "
                "applications would be good here as well."
            )
        if bool(self.jwks_uri) == bool(self.jwks):
            raise SettingsError(
                "authIssuer needs its keys in one place: authJwksUri, the `jwks_uri` that the issuer names below "
                "/.well-known/openid-configuration, or authJwks, the keys themselves."
            )
