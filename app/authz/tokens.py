"""Reads the claims of a token. The gateway verifies the signature."""

import hashlib
from base64 import urlsafe_b64decode
from dataclasses import dataclass

from pydantic import BaseModel, ConfigDict, JsonValue, ValidationError

from app.authz.blocklist import JTI_CHARACTERS
from app.domain.users import UserId

_CONTAINERS_MAX = 4000
"""Arrays and objects are the most expensive values to parse. Real claims of 32 KB have far fewer."""


class BadToken(ValueError):
    """The token does not identify a user. The message is sent to the client and contains no part of the token."""


@dataclass(frozen=True, kw_only=True)
class Token:
    id: str
    """The key of the token in the block list."""
    user: str
    expires: float | None
    """Seconds since the epoch."""


class _Claims(BaseModel):
    model_config = ConfigDict(strict=True, allow_inf_nan=False)

    sub: UserId
    exp: float | None = None
    jti: JsonValue = None
    uti: JsonValue = None
    """Entra ID's name for ``jti``."""


def extract_jwt_payload(jwt: str) -> str:
    """Returns the second of the JWT's three parts. Raises ``BadToken``."""
    parts = jwt.split(".")
    if len(parts) != 3:
        raise BadToken("the token is not a JWT")
    return parts[1]


def read_payload(payload: str) -> Token:
    """Decodes a base64url JWT payload. Raises ``BadToken``."""
    try:
        signed = urlsafe_b64decode(payload + "=" * (-len(payload) % 4))
        claims = _parse_claims(signed)
    except ValueError as error:
        is_about_user = isinstance(error, ValidationError) and error.errors()[0]["loc"] == ("sub",)
        raise BadToken("the token's sub names no user" if is_about_user else "the token cannot be read") from None
    return Token(id=_token_id(claims, signed), user=claims.sub, expires=claims.exp)


def _parse_claims(signed: bytes) -> _Claims:
    if signed.count(b"[") + signed.count(b"{") > _CONTAINERS_MAX:
        raise ValueError("too many arrays and objects")
    return _Claims.model_validate_json(signed)


def _token_id(claims: _Claims, signed: bytes) -> str:
    """Returns ``jti``, ``uti`` or a hash of the claims.

    The hash excludes the signature, because a token's holder can rewrite the signature in another valid form.
    """
    for name in (claims.jti, claims.uti):
        if isinstance(name, str) and 1 <= len(name) <= JTI_CHARACTERS:
            return name
    return f"sha256:{hashlib.sha256(signed).hexdigest()}"
