"""The exception that rejects a request. It needs only the standard library, because decoders raise it too."""

from dataclasses import dataclass
from http import HTTPStatus
from typing import Any


@dataclass(eq=False)
class Problem(Exception):
    """Ends a request with a problem document. ``name`` is the suffix of its type, and ``cause`` refines that type."""

    status: HTTPStatus
    name: str
    detail: str
    cause: str | None = None
    retry_after_seconds: int | None = None
    errors: list[Any] | None = None
    """The API's ``FieldError`` for each invalid part of the request."""
