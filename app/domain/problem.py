"""The exception that rejects a request. It needs no FastAPI, because the built-in model raises it too."""

from dataclasses import dataclass
from http import HTTPStatus

from pydantic import BaseModel, Field


class FieldError(BaseModel):
    """An error in one part of a request."""

    location: str = Field(description="The part, for example `body.image_url` or `header.X-User-ID`.")
    message: str = Field(description="What is wrong with it.")


@dataclass(eq=False)
class Problem(Exception):
    """Ends a request with a problem document. ``name`` is the suffix of its type, and ``cause`` refines that type."""

    status: HTTPStatus
    name: str
    detail: str
    cause: str | None = None
    retry_after_seconds: int | None = None
    errors: list[FieldError] | None = None
