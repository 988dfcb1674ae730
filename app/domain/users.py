"""User ids, which are the subjects of an identity provider, such as ``auth0|5f7c`` or an email address."""

from typing import Annotated

from pydantic import BeforeValidator, Field

_PATTERN = r"^[^\s\x00-\x1f\x7f-\x9f]{1,255}$"
"""OpenID Connect limits a subject to 255 characters. Headers cannot carry spaces or control characters unchanged."""

UserId = Annotated[str, Field(pattern=_PATTERN)]


def _from_header(value: object) -> object:
    """Decodes a header value as UTF-8. Gateways write it as UTF-8, but servers read headers as Latin-1."""
    try:
        return value.encode("latin-1").decode() if isinstance(value, str) else value
    except UnicodeError:
        return value


UserIdOfHeader = Annotated[str, BeforeValidator(_from_header), Field(pattern=_PATTERN)]
